// Makes `Replica` conform to `ReplicatedStore`, the API server's interface to the store.
import KVCore
import KVReplica

extension Replica: ReplicatedStore {
    /// Whether there has been no leader for longer than `holdMilliseconds`, the time that requests wait for one.
    package var isLeaderless: Bool {
        guard let since = status.leaderlessSince else { return false }
        return ContinuousClock.now - since > .milliseconds(configuration.holdMilliseconds)
    }

    package func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID {
        // With the ID `.none`, the store chooses one.
        try await grantLease(.none, ttlSeconds: ttlSeconds).id
    }

    package var isBehind: Bool { status.isBehind }
    package var refusesGrowth: Bool { status.refusesGrowth }
}
