// The scheduler's device inventory: classes, pools indexed by node, claims, and the devices in use. Devices that were
// chosen but not yet written to a claim count as used. No I/O.

import API

package struct DeviceBook: Sendable {
    package private(set) var claims: [String: DeviceClaim] = [:]
    package var classes: [String: SchedulingDeviceClass] = [:]
    private var slices: [String: DeviceSlice] = [:]
    /// Slices by pool.
    private var members: [PoolID: [String: DeviceSlice]] = [:]
    /// Pools to rebuild before the next decision. Rebuilding is deferred because slices arrive in bursts.
    private var stale: Set<PoolID> = []
    private var pools: [PoolID: DevicePool] = [:]
    /// The pools that have slices local to a node, by node name.
    private var local: [String: Set<PoolID>] = [:]
    /// The pools that are not only node-local, and are therefore tried for every node.
    private var shared: Set<PoolID> = []
    /// The number of claims that use each device exclusively.
    private var users: [DeviceID: Int] = [:]
    /// The consumed capacity of each shared device, by capacity name.
    private var amounts: [DeviceID: [String: Quantity]] = [:]
    /// The number of allocations that have a share of each device.
    private var sharers: [DeviceID: Int] = [:]
    /// The allocations that are decided but not written yet, by claim key.
    private var held: [String: Held] = [:]
    let selectors = SelectorCache()

    private struct Held: Sendable {
        var podUID: String
        var allocation: DeviceAllocation
    }

    package init() {}

    /// Whether the device is allocated exclusively.
    func isTaken(_ id: DeviceID) -> Bool { users[id] != nil }
    func isShared(_ id: DeviceID) -> Bool { sharers[id] != nil }
    func isUsed(_ id: DeviceID) -> Bool { users[id] != nil || sharers[id] != nil }
    func amounts(_ id: DeviceID) -> [String: Quantity] { amounts[id] ?? [:] }
    /// Whether an allocation for this claim has been decided but not yet written.
    func isHeld(_ claim: String) -> Bool { held[claim] != nil }

    /// The pools that can have devices for a node, in the order in which they are tried.
    func pools(for node: String) -> [DevicePool] {
        (local[node] ?? []).union(shared).compactMap { pools[$0] }.sorted {
            $0.isSlow != $1.isSlow ? $1.isSlow : $0.id < $1.id
        }
    }
}

// Claims.
extension DeviceBook {
    /// Stores a claim's new state. Returns false and changes nothing if a newer revision is known, which happens
    /// because the responses to the scheduler's own writes can arrive before the informer's events.
    mutating func set(_ claim: DeviceClaim) -> Bool {
        let old = claims[claim.key]
        if let old, old.revision > claim.revision { return false }
        claims[claim.key] = claim
        if let old { count(old.allocation, by: -1) }
        count(claim.allocation, by: 1)
        if claim.allocation != nil { release(claim: claim.key) }
        return true
    }

    /// Removes a claim and returns its last known state. Returns nil if the claim is unknown or has been replaced by
    /// one with another UID.
    mutating func remove(_ key: String, uid: String) -> DeviceClaim? {
        guard let old = claims[key], old.uid == uid else { return nil }
        claims[key] = nil
        count(old.allocation, by: -1)
        release(claim: key)
        return old
    }

    /// Reserves a claim's devices until the allocation is written. `allocation` is nil if the claim already has its
    /// devices.
    mutating func hold(_ claim: String, _ allocation: DeviceAllocation?, for podUID: String) {
        guard let allocation else { return }
        release(claim: claim)
        held[claim] = Held(podUID: podUID, allocation: allocation)
        count(allocation, by: 1)
    }

    private mutating func release(claim: String) {
        if let old = held.removeValue(forKey: claim) { count(old.allocation, by: -1) }
    }

    /// Releases the devices that are held for a pod. Returns whether there were any.
    mutating func release(podUID: String) -> Bool {
        let keys = held.filter { $0.value.podUID == podUID }.keys
        for key in keys { release(claim: key) }
        return !keys.isEmpty
    }

    mutating func releaseAll() { for key in held.keys { release(claim: key) } }

    private mutating func count(_ allocation: DeviceAllocation?, by sign: Int) {
        for device in allocation?.devices ?? [] where !device.isAdmin {
            if !device.isShared {
                users.count(device.id, by: sign)
                continue
            }
            sharers.count(device.id, by: sign)
            var sum = amounts[device.id] ?? [:]
            for (name, amount) in device.amounts {
                let known = sum[name] ?? .zero
                sum[name] = sign > 0 ? known + amount : known - amount
            }
            amounts[device.id] = sharers[device.id] == nil ? nil : sum
        }
    }
}

// Slices.
extension DeviceBook {
    /// Adds, replaces or removes a slice. Returns whether anything changed.
    mutating func set(slice name: String, _ slice: DeviceSlice?) -> Bool {
        let old = slices[name]
        if let old, let slice, old.uid == slice.uid, old.revision == slice.revision { return false }
        slices[name] = slice
        if let old {
            members[old.pool]?[name] = nil
            stale.insert(old.pool)
        }
        if let slice {
            members[slice.pool, default: [:]][name] = slice
            stale.insert(slice.pool)
        }
        return true
    }

    /// Rebuilds the pools whose slices have changed.
    mutating func settle() {
        for id in stale { rebuild(id) }
        stale = []
    }

    private mutating func rebuild(_ id: PoolID) {
        for node in Self.nodes(of: pools[id]) { local.remove(id, from: node) }
        shared.remove(id)
        guard let found = members[id], !found.isEmpty else {
            members[id] = nil
            pools[id] = nil
            return
        }
        let pool = DevicePool(id, Array(found.values))
        pools[id] = pool
        let nodes = Self.nodes(of: pool)
        for node in nodes { local[node, default: []].insert(id) }
        let isLocal = pool.slices.allSatisfy { slice in
            if case .node = slice.place { true } else { !slice.counters.isEmpty }
        }
        if !isLocal || nodes.isEmpty { shared.insert(id) }
    }

    private static func nodes(of pool: DevicePool?) -> Set<String> {
        Set((pool?.slices ?? []).compactMap { if case .node(let name) = $0.place { name } else { nil } })
    }
}

extension Dictionary where Value == Int {
    fileprivate mutating func count(_ key: Key, by change: Int) {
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
