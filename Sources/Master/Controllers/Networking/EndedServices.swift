// Tracks which Endpoints belonged to a deleted Service and must be deleted too. Endpoints that never had a Service,
// such as leader-election locks, must stay. Every master records the deletions that it sees, so that a new leader can
// finish its predecessor's work. No I/O.

import API

package struct EndedServices: Sendable {
    /// Deletions whose Endpoints were not visible yet; beyond this number they are forgotten, and the Endpoints stay.
    static let unseenMax = 1000

    /// The uid of the Endpoints that a Service left, by key.
    private var left: [String: String] = [:]
    /// The revision at which a Service ended whose Endpoints were unknown, by key.
    private var unseen: [String: UInt64] = [:]

    package init() {}

    /// `endpoints`: those of the same name, if the caches show any.
    package mutating func ended(_ key: String, at revision: UInt64, endpoints: JSON?) {
        if let endpoints {
            left[key] = endpoints.uid
            return
        }
        if unseen.count >= Self.unseenMax { unseen = [:] }
        unseen[key] = revision
    }

    /// A Service of that name exists again.
    package mutating func began(_ key: String) {
        left[key] = nil
        unseen[key] = nil
    }

    package mutating func removed(_ endpoints: JSON) {
        if left[endpoints.key] == endpoints.uid { left[endpoints.key] = nil }
    }

    /// Whether these Endpoints are as old as a Service that is gone.
    package func left(_ endpoints: JSON) -> Bool {
        if let uid = left[endpoints.key] { return uid == endpoints.uid }
        guard let revision = unseen[endpoints.key], let own = UInt64(endpoints.resourceVersion) else { return false }
        return own <= revision
    }
}
