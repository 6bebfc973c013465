// The controller loops for ServiceCIDRs and IPAddresses. The API server, not a controller, allocates the addresses.

import API

struct ServiceAddressLoops: ControllerArea {
    private let caches: Caches
    /// Maintains the finalizer and the Ready condition of each ServiceCIDR.
    private let ranges: Loop
    /// Gives each cluster IP of a Service its IPAddress.
    private let services: Loop
    /// Deletes an IPAddress that no Service uses.
    private let addresses: Loop

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        ranges = Loop("service-cidr-controller", setup, width: 1, seed: { caches.serviceRanges.keys }) { key, leader in
            guard let object = caches.serviceRanges.get(key) else { return ReconcileResult() }
            let addresses = object.isBeingDeleted ? await Self.addressesInUse(caches) : []
            return await leader.perform(
                ServiceRangePlan.changes(
                    object, others: caches.serviceRanges.all, addresses: addresses, now: leader.now()))
        }
        services = Loop("ipallocator-repair-controller", setup, seed: { caches.services.keys }) { key, leader in
            guard let service = caches.services.get(key) else { return ReconcileResult() }
            return await leader.perform(ServiceAddressPlan.changes(of: service, Self.snapshot(caches, leader)))
        }
        addresses = Loop("ipaddress-repair-controller", setup, seed: { caches.serviceAddresses.keys }) { key, leader in
            guard let address = caches.serviceAddresses.get(key) else { return ReconcileResult() }
            return await leader.perform(ServiceAddressPlan.changes(of: address, Self.snapshot(caches, leader)))
        }
    }

    /// Returns the addresses of all Services, after bringing the caches up to date: an address may have been allocated
    /// just before the ServiceCIDR's deletion began.
    private static func addressesInUse(_ caches: Caches) async -> [IPAddress] {
        await caches.gates.catchUp()
        let objects = caches.serviceAddresses.all.filter(\.isAllocated).map(\.target.name)
        return (objects + caches.services.all.flatMap { ServiceAddress.all(of: $0) }).compactMap { IPAddress($0) }
    }

    private static func snapshot(_ caches: Caches, _ leader: ActingLeader) -> ServiceAddressPlan.Snapshot {
        let ranges = caches.serviceRanges.all.flatMap { $0["spec", "cidrs"]?.elements ?? [] }
        return ServiceAddressPlan.Snapshot(
            ranges: ranges.compactMap { CIDR($0.string ?? "") }, address: { caches.serviceAddresses.get($0) },
            service: { caches.services.get($0) }, now: leader.now())
    }

    func registerHandlers() {
        caches.serviceRanges.onChange { [ranges, services, caches] key, old, new in
            ranges.enqueue(key)
            guard old?["spec"] != new?["spec"] else { return }
            // The addresses in these ranges may now be covered, or no longer. Without any range, none was checked.
            let changed: [CIDR] = [old, new].compactMap { $0 }.flatMap(ServiceRangePlan.ranges)
            let isFirst: Bool = old == nil && caches.serviceRanges.count <= 1
            let affected: [JSON] = caches.services.all { service in
                isFirst
                    || ServiceAddress.all(of: service).compactMap { IPAddress($0) }.contains { address in
                        changed.contains { $0.contains(address) }
                    }
            }
            for service in affected { services.enqueue(service.key) }
        }
        caches.services.onChange { [services] key, old, new in
            // `ServiceAddress.all` returns a Service's cluster IPs.
            if new != nil && ServiceAddress.all(of: old ?? [:]) != ServiceAddress.all(of: new ?? [:]) {
                services.enqueue(key)
            }
        }
        caches.serviceAddresses.onChange { [services, addresses, caches] key, old, new in
            if new != nil { addresses.enqueue(key) }
            // An IPAddress that is deleted while its Service exists is recreated.
            if let service = old?.service, new?.service != service, caches.services.get(service) != nil {
                services.enqueue(service)
            }
        }
    }
}
