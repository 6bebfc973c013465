// Repairs IPAddress objects: every cluster IP must have an IPAddress that refers to its Service, and leaked IPAddresses
// are deleted. This also creates the IPAddresses for Services from releases that had none. The events match
// Kubernetes'. No I/O.

import API

enum ServiceAddressPlan {
    /// The minimum age at which an object is repaired. A Service and its IPAddress are written together, but one cache
    /// may show its object before the other does.
    static let minimumAgeMilliseconds: Int64 = 2000

    /// The cached objects that the plan reads, and the time in milliseconds since 1970.
    struct Snapshot {
        /// The ranges of all ServiceCIDRs.
        var ranges: [CIDR]
        /// Looks up an IPAddress by its name, which is the address.
        var address: (String) -> AddressView?
        /// Looks up a Service by `namespace/name`.
        var service: (String) -> JSON?
        var now: Int64

        func isOldEnough(_ createdAt: Int64) -> Bool { now - createdAt >= minimumAgeMilliseconds }
    }

    /// Checks that each cluster IP of a Service is in range and has an IPAddress that refers to the Service.
    static func changes(of service: JSON, _ snapshot: Snapshot) -> [Change] {
        // Do nothing until a ServiceCIDR exists, because every address would seem to be out of range.
        if service.isBeingDeleted || snapshot.ranges.isEmpty { return [] }
        return ServiceAddress.all(of: service).flatMap { text -> [Change] in
            guard let address = IPAddress(text) else { return [] }
            let family = address.isV4 ? "IPv4" : "IPv6"
            func warning(_ reason: String, _ message: String) -> Change {
                .event(service, warning: true, reason, message)
            }
            guard snapshot.ranges.contains(where: { $0.contains(address) }) else {
                return [
                    warning(
                        "ClusterIPOutOfRange",
                        "Cluster IP [\(family)]: \(address) is not within any configured Service CIDR; "
                            + "please recreate service")
                ]
            }
            let name = address.description
            guard let ipAddress = snapshot.address(name) else {
                guard snapshot.isOldEnough(service.createdAt) else {
                    return [.requeue(milliseconds: minimumAgeMilliseconds)]
                }
                // The caches may be stale. Each `.require` asks the API server, and skips the changes after it unless
                // the IPAddress is really missing and the Service still exists. The empty UID matches any object of
                // that name.
                let target = Target(namespace: "", name: name, uid: "")
                return [
                    .require(.missing(.ipAddresses, target)), .require(.alive(.services, Target(service))),
                    warning(
                        "ClusterIPNotAllocated", "Cluster IP [\(family)]: \(address) is not allocated; repairing"),
                    create(name, service)
                ]
            }
            return repair(ipAddress, family, service, snapshot, warning)
        }
    }

    private static func create(_ name: String, _ service: JSON) -> Change {
        .create(.ipAddresses, ServiceAddress.object(name, namespace: service.namespace, service: service.name))
    }

    /// Replaces an existing IPAddress that has wrong labels or does not refer to `service`. If it refers to another
    /// Service that has this address too, only warns.
    private static func repair(
        _ ipAddress: AddressView, _ family: String, _ service: JSON, _ snapshot: Snapshot,
        _ warning: (String, String) -> Change
    ) -> [Change] {
        let name = ipAddress.target.name
        let replace: [Change] = [
            .delete(.ipAddresses, ipAddress.target, DeleteOptions(uid: ipAddress.target.uid)), create(name, service)
        ]
        // `service` is the `namespace/name` to which the IPAddress refers. If that is right, only the labels can be
        // wrong: `hasLabels` means that it has the allocator's `managed-by` label and the correct IP family label.
        guard ipAddress.service != service.key else { return ipAddress.hasLabels ? [] : replace }
        if let other = ipAddress.service.flatMap(snapshot.service), ServiceAddress.all(of: other).contains(name) {
            let text = "Cluster IP [\(family)]:\(name) was assigned to multiple services; please recreate service"
            return [warning("ClusterIPAlreadyAllocated", text)]
        }
        let text =
            "the ClusterIP [\(family)]: \(name) for Service \(service.key) has a wrong reference; repairing"
        return [warning("ClusterIPNotAllocated", text)] + replace
    }

    /// Deletes an IPAddress that its Service does not use.
    static func changes(of address: AddressView, _ snapshot: Snapshot) -> [Change] {
        // `isAllocated` means that the `managed-by` label names the API server's Service IP allocator. Any other
        // IPAddress belongs to another allocator and is left alone.
        guard address.isAllocated else { return [] }
        let name = address.target.name
        func cleanUp(_ reason: String, _ text: String, after requirement: Requirement? = nil) -> [Change] {
            [requirement.map { .require($0) }].compactMap { $0 } + [
                .event(NewEvent(address.reference, warning: true, reason, text)),
                .delete(.ipAddresses, address.target, DeleteOptions(uid: address.target.uid))
            ]
        }
        guard let key = address.service else {
            return cleanUp(
                "IPAddressNotAllocated",
                "IPAddress \(name) appears to have been modified, not referencing a Service: cleaning up")
        }
        if let service = snapshot.service(key), ServiceAddress.all(of: service).contains(name) { return [] }
        guard snapshot.isOldEnough(address.createdAt) else { return [.requeue(milliseconds: minimumAgeMilliseconds)] }
        guard snapshot.service(key) == nil else {
            return cleanUp(
                "IPAddressWrongReference", "IPAddress: \(name) for Service \(key) has a wrong reference; cleaning up")
        }
        let parts = key.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
        let target = Target(namespace: parts[0], name: parts[1], uid: "")
        return cleanUp(
            "IPAddressNotAllocated", "IPAddress: \(name) for Service \(key) appears to have leaked: cleaning up",
            after: .missing(.services, target))
    }
}
