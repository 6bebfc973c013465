// The scheduler's parsed forms of ResourceClaims and DeviceClasses. An object is parsed once, when it changes.

import API

/// A device's address: its name is unique within a pool of its driver.
package struct DeviceID: Sendable, Hashable {
    package var driver: String
    package var pool: String
    package var device: String

    var poolID: PoolID { PoolID(driver: driver, pool: pool) }
}

/// A pod's entry in `resourceClaims`.
package struct PodDeviceClaim: Sendable, Hashable {
    /// The claim's `namespace/name`; nil until the claim has been created from its template.
    package var key: String?
    /// Whether the claim was created for the pod and is deleted with it.
    package var isOwnedByPod: Bool

    /// Reads the entries of the pod `json`.
    static func all(of json: JSON) -> [PodDeviceClaim] {
        guard let entries = json["spec", "resourceClaims"]?.elements, !entries.isEmpty else { return [] }
        let statuses = json["status", "resourceClaimStatuses"]?.elements ?? []
        return entries.compactMap { entry in
            if let name = entry["resourceClaimName"]?.string {
                return PodDeviceClaim(key: "\(json.namespace)/\(name)", isOwnedByPod: false)
            }
            guard let status = statuses.first(where: { $0["name"] == entry["name"] }) else {
                return PodDeviceClaim(key: nil, isOwnedByPod: true)
            }
            // A status entry without `resourceClaimName` means that no claim is needed.
            return status["resourceClaimName"]?.string.map {
                PodDeviceClaim(key: "\(json.namespace)/\($0)", isOwnedByPod: true)
            }
        }
    }
}

/// A request's `exactly`, or one subrequest of its `firstAvailable`: devices of a class that match every selector.
struct DeviceSubRequest: Sendable {
    /// `request`, or `request/alternative`.
    var name: String
    var className: String
    /// The selectors' CEL expressions.
    var selectors: [String]
    /// The number of devices; nil for all devices that match.
    var count: Int?
    /// Whether this is admin access, which may use devices that others use and leaves them free for others.
    var isAdminAccess: Bool
    /// The tolerations as JSON, for copying into the allocation.
    var tolerations: [JSON]
    var parsedTolerations: [Toleration]
    /// The requested amounts of a device's capacity.
    var amounts: [String: Quantity]

    init(_ json: JSON, name: String) {
        self.name = name
        className = json["deviceClassName"]?.string ?? ""
        selectors = (json["selectors"]?.elements ?? []).map { $0["cel", "expression"]?.string ?? "" }
        // The API allows any positive 64-bit count. Limit it to 32 bits, so that sums of counts cannot overflow.
        count = json["allocationMode"] == "All" ? nil : Int(Int32(clamping: json["count"]?.int ?? 1))
        isAdminAccess = json["adminAccess"]?.bool ?? false
        tolerations = json["tolerations"]?.elements ?? []
        parsedTolerations = tolerations.map(Toleration.init)
        amounts = DeviceCapacity.amounts(json["capacity", "requests"])
    }
}

/// A device request of a claim. The first alternative that can be satisfied is allocated.
struct DeviceRequest: Sendable {
    var name: String
    /// The subrequests of `firstAvailable`, or `exactly` as the only element.
    var alternatives: [DeviceSubRequest]
    /// Whether the request is a list of alternatives, in order of preference.
    var hasAlternatives: Bool

    init(_ json: JSON) {
        let name = json["name"]?.string ?? ""
        self.name = name
        let firstAvailable = json["firstAvailable"]?.elements ?? []
        hasAlternatives = !firstAvailable.isEmpty
        alternatives =
            hasAlternatives
            ? firstAvailable.map { DeviceSubRequest($0, name: "\(name)/\($0["name"]?.string ?? "")") }
            : [DeviceSubRequest(json["exactly"] ?? .null, name: name)]
    }
}

/// A `matchAttribute` or `distinctAttribute` constraint: the devices of some requests must all have the same value of
/// an attribute, or all different values.
struct DeviceConstraint: Sendable {
    /// The requests that the constraint applies to; empty for all requests of the claim.
    var requests: Set<String>
    var attribute: String
    var isDistinct: Bool

    init(_ json: JSON) {
        requests = Set((json["requests"]?.elements ?? []).compactMap(\.string))
        isDistinct = json["matchAttribute"] == nil
        attribute = (json["matchAttribute"] ?? json["distinctAttribute"])?.string ?? ""
    }

    /// Whether the constraint applies to a request. `name` is `request` or `request/alternative`.
    func applies(_ name: String) -> Bool {
        requests.isEmpty || requests.contains(name)
            || requests.contains(String(name.prefix { $0 != "/" }))
    }
}

/// The parsed `status.allocation` of a claim.
package struct DeviceAllocation: Sendable {
    struct Device: Sendable {
        var id: DeviceID
        var isAdminAccess: Bool
        /// Whether other claims may have a share of the device too.
        var isShared: Bool
        var amounts: [String: Quantity]
    }

    var devices: [Device]
    /// The nodes that can reach the devices; nil for all nodes.
    var nodeTerms: [NodeTerm]?
    /// Whether drivers must prepare some of the devices before a pod is bound.
    var hasBindingConditions = false

    init(_ json: JSON) {
        nodeTerms = json["nodeSelector", "nodeSelectorTerms"]?.array.map { $0.map(NodeTerm.init) }
        let results = json["devices", "results"]?.elements ?? []
        hasBindingConditions = results.contains { !($0["bindingConditions"]?.elements ?? []).isEmpty }
        devices = results.map { result in
            Device(
                id: DeviceID(
                    driver: result["driver"]?.string ?? "", pool: result["pool"]?.string ?? "",
                    device: result["device"]?.string ?? ""),
                isAdminAccess: result["adminAccess"]?.bool ?? false, isShared: result["shareID"] != nil,
                amounts: DeviceCapacity.amounts(result["consumedCapacity"]))
        }
    }

    func isReachable(from node: SchedulingNode) -> Bool {
        nodeTerms?.contains { $0.matches(name: node.name, labels: node.labels) } ?? true
    }
}

/// A ResourceClaim. It is an immutable class, so that a decision can keep using it while the cache is updated.
package final class DeviceClaim: Sendable {
    /// `namespace/name`.
    let key: String
    let uid: String
    /// The claim's `resourceVersion`.
    let revision: UInt64
    let isBeingDeleted: Bool
    /// The UID of the claim's controller, which is the pod for a claim from a template; "" if there is none.
    let ownerUID: String
    let requests: [DeviceRequest]
    let constraints: [DeviceConstraint]
    let configurations: [JSON]
    /// The claim's devices; nil while it is unallocated.
    let allocation: DeviceAllocation?
    /// The UIDs of the pods that may use the claim.
    let reservedFor: Set<String>

    package init(_ json: JSON) {
        key = "\(json.namespace)/\(json.name)"
        uid = json.uid
        revision = UInt64(json.resourceVersion) ?? 0
        isBeingDeleted = json.isBeingDeleted
        ownerUID = json.controllerReference?["uid"]?.string ?? ""
        let devices = json["spec", "devices"]
        requests = (devices?["requests"]?.elements ?? []).map(DeviceRequest.init)
        constraints = (devices?["constraints"]?.elements ?? []).map(DeviceConstraint.init)
        configurations = devices?["config"]?.elements ?? []
        allocation = json["status", "allocation"].flatMap { $0.isNull ? nil : DeviceAllocation($0) }
        reservedFor = Set((json["status", "reservedFor"]?.elements ?? []).compactMap { $0["uid"]?.string })
    }

    var name: String { String(key.split(separator: "/").last ?? "") }
}

/// A DeviceClass.
package struct SchedulingDeviceClass: Sendable, Hashable {
    /// The selectors' CEL expressions.
    var selectors: [String]
    var configurations: [JSON]

    package init(_ json: JSON) {
        selectors = (json["spec", "selectors"]?.elements ?? []).map { $0["cel", "expression"]?.string ?? "" }
        configurations = json["spec", "config"]?.elements ?? []
    }
}
