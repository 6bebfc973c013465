// Makes Events expire by attaching them to store leases (etcd-style TTLs). Many Events share one lease, and a new lease
// is granted periodically. If no lease is available, for example without a leader, the Event is written without one and
// stays until it is deleted.
import API
import KVCore
import Objects
import Synchronization

final class EventLease: Sendable {
    private let timeToLiveSeconds: Int64
    /// The time for which new events share one lease.
    private var shareSeconds: Double { min(600, Double(timeToLiveSeconds) / 6) }

    private let current = Mutex<(lease: LeaseID, since: Double)?>(nil)

    init(timeToLiveSeconds: Int64) { self.timeToLiveSeconds = timeToLiveSeconds }

    /// The lease to write an event under.
    /// It is `.none` if the store grants none.
    func lease(_ store: any ReplicatedStore, now: Double) async -> LeaseID {
        let sharedLease = current.withLock { current in
            current.flatMap { now - $0.since < shareSeconds && now >= $0.since ? $0.lease : nil }
        }
        if let sharedLease { return sharedLease }
        do {
            // The lease lasts longer by the sharing time, so that its last Event also gets the full time to live.
            let granted = try await store.grantLease(ttlSeconds: timeToLiveSeconds + Int64(shareSeconds))
            current.withLock { $0 = (granted, now) }
            return granted
        } catch {
            return .none
        }
    }

    /// Drops the shared lease, because it may have expired. The next Event gets a new one.
    func forget() { current.withLock { $0 = nil } }
}
