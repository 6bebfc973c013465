// The scheduler's filter for ResourceClaims (DynamicResources in kube-scheduler). The node must reach the devices of
// allocated claims, and must have free devices for the other claims.

import API

extension Refusal {
    static let devicesUnreachable = Refusal("resourceclaim not available on the node", isUnresolvable: true)
    static let noDevices = Refusal("cannot allocate all claims", isUnresolvable: true)
}

/// A claim that the scheduler reserves for a pod, with the devices that it chose.
package struct ClaimedDevices: Sendable {
    /// The claim's `namespace/name`.
    package var key: String
    package var uid: String
    /// `status.allocation`; nil when the claim has its devices already.
    package var allocation: JSON?

    var name: String { String(key.split(separator: "/").last ?? "") }
}

struct DeviceFilter: Sendable {
    /// The maximum number of requests and devices of a pod, which bounds the depth of the search.
    static let depthMax = 512
    /// The API's limit on the alternatives of a request. The first alternative scores this many points, and each later
    /// one a point less.
    private static let alternativesMax = 8

    /// The reason why the pod is unschedulable on every node; nil if the claims have no such problem.
    private(set) var problem: String?
    /// Whether a claim has yet to be created from its template. The pod then waits, and no failure is reported.
    private(set) var awaitsClaim = false
    private var claims: [DeviceClaim] = []
    /// The claims that have no devices yet.
    private var unallocatedClaims: [DeviceClaim] = []
    private let podUID: String
    private let inventory: DeviceInventory
    /// The search's step budget, and the devices that it found on each node.
    private let context: DeviceSearchContext

    /// Returns nil for a pod without claims. `nodes` is the number of nodes that may be searched.
    init?(_ pod: SchedulingPod, _ inventory: DeviceInventory, nodes: Int) {
        if pod.deviceClaims.isEmpty { return nil }
        context = DeviceSearchContext(nodes: nodes)
        podUID = pod.uid
        self.inventory = inventory
        for podClaim in pod.deviceClaims where problem == nil && !awaitsClaim { add(podClaim, pod) }
        let depth = unallocatedClaims.reduce(0) { $0 + Self.searchDepth(of: $1) }
        if depth > Self.depthMax { problem = "the pod's resourceclaims have more than \(Self.depthMax) requests" }
    }

    /// The greatest depth that the search can reach for a claim: one level for each request and each device.
    private static func searchDepth(of claim: DeviceClaim) -> Int {
        let limit = DeviceSearch.devicesMax
        // A nil count means `allocationMode: All`, which may take as many devices as a claim can have.
        let counts = claim.requests.map { request in
            request.alternatives.map { min($0.count ?? limit, limit) }.max() ?? 0
        }
        // The search also recurses once for a claim without requests.
        return max(1, claim.requests.count) + min(counts.reduce(0, +), limit)
    }

    /// Looks up one of the pod's claims and adds it to `claims`. Sets `problem` or `awaitsClaim` if it is not usable.
    private mutating func add(_ podClaim: PodDeviceClaim, _ pod: SchedulingPod) {
        // The key is nil until the claim has been created from its template.
        guard let key = podClaim.key else {
            awaitsClaim = true
            return
        }
        guard let claim = inventory.claims[key] else {
            // The cache may show the pod's status before the claim that it names.
            if podClaim.isOwnedByPod { awaitsClaim = true } else { problem = "resourceclaim \(key) not found" }
            return
        }
        claims.append(claim)
        if claim.isBeingDeleted {
            problem = "resourceclaim \(Go.quote(claim.name)) is being deleted"
        } else if podClaim.isOwnedByPod && claim.ownerUID != pod.uid {
            problem = "ResourceClaim \(key) was not created for Pod \(pod.key) (Pod is not owner)"
        } else if claim.allocation == nil {
            unallocatedClaims.append(claim)
            // Devices were chosen for this claim in an earlier decision, and are still being written.
            if inventory.isAssumed(key) { problem = "resource claim \(key) is in the process of being allocated" }
            for subRequest in claim.requests.flatMap(\.alternatives)
            where inventory.classes[subRequest.className] == nil {
                problem = "request \(subRequest.name): device class \(subRequest.className) does not exist"
            }
        }
    }

    /// Searches devices on the node, and keeps them in `context` for `scores(of:)` and `reservations(on:using:)`.
    func refusal(of node: SchedulingNode) -> Refusal? {
        guard claims.allSatisfy({ $0.allocation?.isReachable(from: node) ?? true }) else { return .devicesUnreachable }
        if unallocatedClaims.isEmpty || context.choices(on: node.name) != nil { return nil }
        do throws(DeviceSearchError) {
            guard let choices = try DeviceSearch.run(unallocatedClaims, on: node, inventory, context) else {
                return .noDevices
            }
            context.remember(choices, on: node.name)
            return nil
        } catch {
            // Any other error is in the request itself, and ends the filtering of all nodes.
            guard error.isNodeSpecific || error.isTimedOut else {
                return Refusal(error: "running \"DynamicResources\" filter plugin: \(error.message)")
            }
            var refusal = Refusal(error.message, isUnresolvable: true)
            refusal.isTimedOut = error.isTimedOut
            return refusal
        }
    }

    /// Scores each node higher the earlier the alternatives that it satisfies. Returns nil if no request has
    /// alternatives. The nodes must have passed `refusal(of:)`.
    func scores(of nodes: [String]) -> [Int64]? {
        guard unallocatedClaims.contains(where: { $0.requests.contains(where: \.hasAlternatives) }) else { return nil }
        return nodes.map { node in
            zip(unallocatedClaims, context.choices(on: node) ?? []).reduce(0) { sum, pair in
                let (claim, choices) = pair
                let allocatedRequests = Set(choices.map(\.subRequest.name))
                return claim.requests.filter(\.hasAlternatives).reduce(sum) { sum, request in
                    let rank = request.alternatives.firstIndex { allocatedRequests.contains($0.name) }
                    return sum + Int64(rank.map { Self.alternativesMax - $0 } ?? 0)
                }
            }
        }
    }

    /// A claim that can be deallocated to make the pod schedulable: its devices are restricted to some nodes, and no
    /// other pod has reserved it.
    var claimToDeallocate: ClaimedDevices? {
        claims.first { claim in
            claim.allocation?.nodeTerms != nil && claim.reservedFor.subtracting([podUID]).isEmpty
        }.map { ClaimedDevices(key: $0.key, uid: $0.uid, allocation: nil) }
    }

    /// All claims that must be reserved for the pod, with the devices that `refusal(of:)` found on the node.
    /// `assumed` is the new allocation, which counts as used until it is written; nil if the claim already has one.
    func reservations(
        on node: String, using random: inout some RandomNumberGenerator
    ) -> [(claim: ClaimedDevices, assumed: DeviceAllocation?)] {
        let choices = context.choices(on: node) ?? []
        return claims.compactMap { claim in
            if let index = unallocatedClaims.firstIndex(where: { $0 === claim }), choices.indices.contains(index) {
                let result = AllocationResult(claim, choices[index], inventory.classes, node, using: &random)
                return (ClaimedDevices(key: claim.key, uid: claim.uid, allocation: result.json), result.devices)
            }
            // Skip a claim that is already reserved for the pod, unless it has binding conditions: a previous leader
            // may have reserved it and still have been waiting for them.
            if claim.reservedFor.contains(podUID) && claim.allocation?.hasBindingConditions != true { return nil }
            return (ClaimedDevices(key: claim.key, uid: claim.uid, allocation: nil), nil)
        }
    }
}
