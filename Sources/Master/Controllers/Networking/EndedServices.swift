// Tracks which Endpoints belonged to a deleted Service and must be deleted too. Endpoints that never had a Service,
// such as leader-election locks, must stay. Every master records the deletions that it sees, so that a new leader can
// finish its predecessor's work. No I/O.

import API

package struct EndedServices: Sendable {
    /// The maximum size of `unseen`. When it is reached, all entries are forgotten and their Endpoints are not deleted.
    static let unseenMax = 1000

    /// The UID of the Endpoints that each deleted Service left behind, by key.
    private var left: [String: String] = [:]
    /// The revision at which a Service was deleted, by key, for Services whose Endpoints were not in the cache at that
    /// time.
    private var unseen: [String: UInt64] = [:]

    package init() {}

    /// Records the deletion of a Service. `endpoints` is the cached Endpoints object of the same name, if there is one.
    package mutating func ended(_ key: String, at revision: UInt64, endpoints: JSON?) {
        if let endpoints {
            left[key] = endpoints.uid
            return
        }
        if unseen.count >= Self.unseenMax { unseen = [:] }
        unseen[key] = revision
    }

    /// Forgets a deletion, because a Service with this key exists again.
    package mutating func began(_ key: String) {
        left[key] = nil
        unseen[key] = nil
    }

    package mutating func removed(_ endpoints: JSON) {
        if left[endpoints.key] == endpoints.uid { left[endpoints.key] = nil }
    }

    /// Whether these Endpoints were left behind by a deleted Service.
    package func left(_ endpoints: JSON) -> Bool {
        if let uid = left[endpoints.key] { return uid == endpoints.uid }
        guard let revision = unseen[endpoints.key], let own = UInt64(endpoints.resourceVersion) else { return false }
        return own <= revision
    }
}
