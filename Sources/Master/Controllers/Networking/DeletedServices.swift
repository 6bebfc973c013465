// Tracks which Endpoints belonged to a deleted Service and must be deleted too. Endpoints that never had a Service,
// such as leader-election locks, must stay. Every master records the deletions that it sees, so that a new leader can
// finish its predecessor's work. No I/O.

import API

package struct DeletedServices: Sendable {
    /// The maximum size of `deletionRevisions`. When it is reached, all entries are forgotten and their Endpoints are
    /// not deleted.
    static let deletionRevisionsMax = 1000

    /// The UID of the Endpoints that each deleted Service left behind, by key.
    private var leftoverUIDs: [String: String] = [:]
    /// The revision at which a Service was deleted, by key, for Services whose Endpoints were not in the cache at that
    /// time.
    private var deletionRevisions: [String: UInt64] = [:]

    package init() {}

    /// Records the deletion of a Service. `endpoints` is the cached Endpoints object of the same name, if there is one.
    package mutating func serviceDeleted(_ key: String, at revision: UInt64, endpoints: JSON?) {
        if let endpoints {
            leftoverUIDs[key] = endpoints.uid
            return
        }
        if deletionRevisions.count >= Self.deletionRevisionsMax { deletionRevisions = [:] }
        deletionRevisions[key] = revision
    }

    /// Forgets a deletion, because a Service with this key exists again.
    package mutating func serviceCreated(_ key: String) {
        leftoverUIDs[key] = nil
        deletionRevisions[key] = nil
    }

    package mutating func endpointsDeleted(_ endpoints: JSON) {
        if leftoverUIDs[endpoints.key] == endpoints.uid { leftoverUIDs[endpoints.key] = nil }
    }

    /// Whether these Endpoints were left behind by a deleted Service.
    package func isLeftover(_ endpoints: JSON) -> Bool {
        if let uid = leftoverUIDs[endpoints.key] { return uid == endpoints.uid }
        guard let revision = deletionRevisions[endpoints.key], let endpointsRevision = UInt64(endpoints.resourceVersion)
        else { return false }
        // Endpoints that were written after the Service's deletion are not leftovers.
        return endpointsRevision <= revision
    }
}
