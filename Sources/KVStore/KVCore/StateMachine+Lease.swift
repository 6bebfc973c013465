// Applies lease commands. Deadlines use only log time, the store's replicated clock. An expiry command checks each
// lease again when it is applied, so a keep-alive that was committed first wins. A `Change` collects the events of one
// command; its revision becomes the store's only if there are any.

extension StateMachine {
    /// etcd's `MaxLeaseTTL`: 9,000,000,000 seconds.
    package static let ttlMillisecondsMax: Int64 = 9_000_000_000 * 1000

    /// Grants a lease. If `requestedID` is `.none`, an unused ID is derived from `seed`, so that all members pick the
    /// same.
    mutating func grant(_ requestedID: LeaseID, _ ttl: Int64, seed: UInt64) -> Outcome {
        guard leases.leases.count < LeaseTable.leasesMax else { return .refused(.tooManyLeases) }
        var id = requestedID
        if id == .none {
            var random = mix64(seed)
            while id == .none || leases[id] != nil {
                id = LeaseID(rawValue: Int64(bitPattern: random & UInt64(Int64.max)))
                random = mix64(random)
            }
        }
        guard leases[id] == nil else { return .refused(.leaseExists) }
        let clampedTTL = min(max(ttl, 1), Self.ttlMillisecondsMax)
        leases.set(Lease(id: id, ttlMilliseconds: clampedTTL, deadline: logTime &+ clampedTTL))
        return .lease(id, ttlMilliseconds: clampedTTL)
    }

    mutating func revoke(_ id: LeaseID, _ change: inout Change) -> Outcome {
        guard removeLeaseAndKeys(id, &change) else { return .refused(.leaseNotFound) }
        return .done(change.events.isEmpty ? revision : change.revision)
    }

    /// Renews the leases. The outcome has the lifetime of each in milliseconds, or 0 for an unknown lease.
    mutating func keepAlive(_ ids: [LeaseID]) -> Outcome {
        .kept(
            ids.map { id in
                guard var lease = leases[id] else { return 0 }
                lease.deadline = max(lease.deadline, logTime &+ lease.ttlMilliseconds)
                leases.set(lease)
                return lease.ttlMilliseconds
            })
    }

    mutating func expire(_ ids: [LeaseID], _ change: inout Change) -> Outcome {
        for id in ids {
            guard let lease = leases[id], lease.deadline <= logTime else { continue }
            _ = removeLeaseAndKeys(id, &change)
        }
        return .done(change.events.isEmpty ? revision : change.revision)
    }

    private mutating func removeLeaseAndKeys(_ id: LeaseID, _ change: inout Change) -> Bool {
        guard let lease = leases.remove(id) else { return false }
        for key in lease.keys.sorted() { _ = remove(key, &change) }
        return true
    }
}
