// Makes `Replica` conform to `ReplicatedStore`, the API server's interface to the store.
import KVCore
import KVReplica

extension Replica: ReplicatedStore {
    package func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID {
        // With the ID `.none`, the store chooses one.
        try await grantLease(.none, ttlSeconds: ttlSeconds).id
    }

    package var isBehind: Bool { status.isBehind }
    package var refusesGrowth: Bool { status.refusesGrowth }
}
