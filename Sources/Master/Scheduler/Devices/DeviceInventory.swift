// The scheduler's device inventory: classes, pools indexed by node, claims, and the devices in use. Devices that were
// chosen but not yet written to a claim count as used. No I/O.

import API

package struct DeviceInventory: Sendable {
    /// The ResourceClaims by `namespace/name`.
    package private(set) var claims: [String: DeviceClaim] = [:]
    package var classes: [String: SchedulingDeviceClass] = [:]
    private var slices: [String: DeviceSlice] = [:]
    /// Slices by pool.
    private var slicesByPool: [PoolID: [String: DeviceSlice]] = [:]
    /// Pools to rebuild before the next decision. Rebuilding is deferred because slices arrive in bursts.
    private var stalePools: Set<PoolID> = []
    private var pools: [PoolID: DevicePool] = [:]
    /// The pools that have slices local to a node, by node name.
    private var localPools: [String: Set<PoolID>] = [:]
    /// The pools that are not only node-local, and are therefore tried for every node.
    private var nonLocalPools: Set<PoolID> = []
    /// The number of claims that use each device exclusively.
    private var exclusiveUserCounts: [DeviceID: Int] = [:]
    /// The consumed capacity of each shared device, by capacity name.
    private var consumedByDevice: [DeviceID: [String: Quantity]] = [:]
    /// The number of allocations that have a share of each device.
    private var shareCounts: [DeviceID: Int] = [:]
    /// The allocations that are decided but not written yet, by claim key.
    private var assumed: [String: AssumedAllocation] = [:]
    /// The compiled CEL selectors of classes and claims.
    let selectors = SelectorCache()

    private struct AssumedAllocation: Sendable {
        var podUID: String
        var allocation: DeviceAllocation
    }

    package init() {}

    /// Whether the device is allocated exclusively.
    func isAllocatedExclusively(_ id: DeviceID) -> Bool { exclusiveUserCounts[id] != nil }
    /// Whether any claim has a share of the device.
    func isShared(_ id: DeviceID) -> Bool { shareCounts[id] != nil }
    func isUsed(_ id: DeviceID) -> Bool { exclusiveUserCounts[id] != nil || shareCounts[id] != nil }
    func consumedCapacity(of id: DeviceID) -> [String: Quantity] { consumedByDevice[id] ?? [:] }
    /// Whether an allocation for this claim has been decided but not yet written.
    func isAssumed(_ claim: String) -> Bool { assumed[claim] != nil }

    /// The pools that can have devices for a node, in the order in which they are tried.
    func pools(for node: String) -> [DevicePool] {
        (localPools[node] ?? []).union(nonLocalPools).compactMap { pools[$0] }.sorted {
            // Pools with binding conditions come last.
            $0.hasBindingConditions != $1.hasBindingConditions ? $1.hasBindingConditions : $0.id < $1.id
        }
    }
}

// Claims.
extension DeviceInventory {
    /// Stores a claim's new state. Returns false and changes nothing if a newer revision is known, which happens
    /// because the responses to the scheduler's own writes can arrive before the informer's events.
    mutating func set(_ claim: DeviceClaim) -> Bool {
        let old = claims[claim.key]
        if let old, old.revision > claim.revision { return false }
        claims[claim.key] = claim
        if let old { adjustCount(old.allocation, by: -1) }
        adjustCount(claim.allocation, by: 1)
        // The stored allocation replaces the assumed one, so that the devices do not count twice.
        if claim.allocation != nil { release(claim: claim.key) }
        return true
    }

    /// Removes a claim and returns its last known state. Returns nil if the claim is unknown or has been replaced by
    /// one with another UID.
    mutating func remove(_ key: String, uid: String) -> DeviceClaim? {
        guard let old = claims[key], old.uid == uid else { return nil }
        claims[key] = nil
        adjustCount(old.allocation, by: -1)
        release(claim: key)
        return old
    }

    /// Counts a claim's devices as used until the allocation is written. `allocation` is nil if the claim already has
    /// its devices.
    mutating func assume(_ claim: String, _ allocation: DeviceAllocation?, for podUID: String) {
        guard let allocation else { return }
        release(claim: claim)
        assumed[claim] = AssumedAllocation(podUID: podUID, allocation: allocation)
        adjustCount(allocation, by: 1)
    }

    /// Drops the claim's assumed allocation, if it has one. A stored allocation still counts.
    private mutating func release(claim: String) {
        if let old = assumed.removeValue(forKey: claim) { adjustCount(old.allocation, by: -1) }
    }

    /// Releases the devices that are assumed for a pod. Returns whether there were any.
    mutating func release(podUID: String) -> Bool {
        let keys = assumed.filter { $0.value.podUID == podUID }.keys
        for key in keys { release(claim: key) }
        return !keys.isEmpty
    }

    /// Drops all assumed allocations.
    mutating func releaseAll() { for key in assumed.keys { release(claim: key) } }

    /// Adds the allocation's devices to the usage counts (`sign` is 1) or removes them (`sign` is -1).
    private mutating func adjustCount(_ allocation: DeviceAllocation?, by sign: Int) {
        // Admin access does not occupy a device.
        for device in allocation?.devices ?? [] where !device.isAdminAccess {
            if !device.isShared {
                exclusiveUserCounts.adjustCount(device.id, by: sign)
                continue
            }
            shareCounts.adjustCount(device.id, by: sign)
            var sum = consumedByDevice[device.id] ?? [:]
            for (name, amount) in device.amounts {
                let current = sum[name] ?? .zero
                sum[name] = sign > 0 ? current + amount : current - amount
            }
            consumedByDevice[device.id] = shareCounts[device.id] == nil ? nil : sum
        }
    }
}

// Slices.
extension DeviceInventory {
    /// Adds, replaces or removes a slice. Returns whether anything changed.
    mutating func set(slice name: String, _ slice: DeviceSlice?) -> Bool {
        let old = slices[name]
        if let old, let slice, old.uid == slice.uid, old.revision == slice.revision { return false }
        slices[name] = slice
        if let old {
            slicesByPool[old.pool]?[name] = nil
            stalePools.insert(old.pool)
        }
        if let slice {
            slicesByPool[slice.pool, default: [:]][name] = slice
            stalePools.insert(slice.pool)
        }
        return true
    }

    /// Rebuilds the pools whose slices have changed.
    mutating func rebuildStalePools() {
        for id in stalePools { rebuild(id) }
        stalePools = []
    }

    private mutating func rebuild(_ id: PoolID) {
        for node in Self.nodes(of: pools[id]) { localPools.remove(id, from: node) }
        nonLocalPools.remove(id)
        guard let poolSlices = slicesByPool[id], !poolSlices.isEmpty else {
            slicesByPool[id] = nil
            pools[id] = nil
            return
        }
        let pool = DevicePool(id, Array(poolSlices.values))
        pools[id] = pool
        let nodes = Self.nodes(of: pool)
        for node in nodes { localPools[node, default: []].insert(id) }
        // A slice that defines shared counters has no devices, so it does not make the pool non-local.
        let isLocal = pool.slices.allSatisfy { slice in
            if case .node = slice.nodeSelection { true } else { !slice.counters.isEmpty }
        }
        if !isLocal || nodes.isEmpty { nonLocalPools.insert(id) }
    }

    /// The nodes that the pool's slices name in `nodeName`.
    private static func nodes(of pool: DevicePool?) -> Set<String> {
        Set((pool?.slices ?? []).compactMap { if case .node(let name) = $0.nodeSelection { name } else { nil } })
    }
}

extension Dictionary where Value == Int {
    /// Adds `change` to a count, and removes the entry when it reaches 0.
    fileprivate mutating func adjustCount(_ key: Key, by change: Int) {
        let sum = (self[key] ?? 0) + change
        self[key] = sum == 0 ? nil : sum
    }
}

extension Dictionary where Value == Set<PoolID> {
    fileprivate mutating func remove(_ id: PoolID, from key: Key) {
        self[key]?.remove(id)
        if self[key]?.isEmpty == true { self[key] = nil }
    }
}
