// The load balancer's logic, without I/O: which backend gets the next connection, and which backends lose theirs.
//
// A backend is active until it refuses a connection or fails several probes in a row. It is then failed until a probe
// succeeds, and recovering until several have succeeded. Its connections are closed only while another backend is
// healthy; if none is, the balancer or the network is probably just slow. A backend that is cut off from its leader
// gets new connections only if no better one exists.

/// A server behind a balancer.
package struct Backend: Hashable, Comparable, Sendable, CustomStringConvertible {
    package var host: String
    package var port: Int

    package init(host: String, port: Int) {
        self.host = host
        self.port = port
    }

    /// Reads `host:port`, `[fd00::1]:port`; nil when it is malformed.
    package init?(_ text: String) {
        guard let colon = text.lastIndex(of: ":"), let port = Int(text[text.index(after: colon)...]),
            (1...65535).contains(port)
        else { return nil }
        var host = text[..<colon]
        if host.hasPrefix("[") {
            guard host.hasSuffix("]"), host.contains(":") else { return nil }
            host = host.dropFirst().dropLast()
        } else if host.isEmpty || host.contains(":") {
            return nil
        }
        self.init(host: String(host), port: port)
    }

    package static func < (left: Self, right: Self) -> Bool { (left.host, left.port) < (right.host, right.port) }
    package var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

package enum BackendState: String, Hashable, Sendable { case active, recovering, failed }

/// The result of a probe.
package enum BackendHealth: Hashable, Sendable {
    case healthy
    /// The backend responds but cannot serve, for example a master without a leader. It disconnects its clients itself.
    case cutOff
    /// No response in time, or a bad one.
    case failed
    /// It has failed, and the other backends have given it up too. No second probe is needed.
    case replaced

    var hasAnswered: Bool { self == .healthy || self == .cutOff }
}

package struct BackendTable: Sendable {
    /// Probes in a row that must succeed before a failed backend is active again.
    package static let recoveryProbes = 2
    /// A stopping server refuses new connections but still answers the requests in flight. It keeps its connections
    /// for so many failed probes, about 3 s, after its last refusal.
    package static let drainingProbes = 10
    /// A backend that goes on refusing loses its connections after so many probes, which outlast a planned stop.
    package static let drainingProbesMax: Int = 500

    /// So many probes follow each other quickly when a backend is cut off. They outlast an election.
    package static let urgentProbes: Int = 25

    private struct Row: Sendable {
        var state = BackendState.active
        /// The number of successful probes in a row since the backend failed.
        var successes = 0
        /// The number of failed probes and refused connections since the last successful probe.
        var failures = 0
        var connections = 0
        /// The number of recently closed connections. They count as load too; otherwise a backend that fails fast would
        /// look like the least loaded.
        var recentlyClosed = 0
        /// The probes in a row that found the backend cut off.
        var cutOffProbes: Int = 0
        var isCutOff: Bool { cutOffProbes > 0 }
        /// Whether the balancer has closed this backend's connections since the backend failed.
        var isDisconnected = false
        /// The failed probes since the backend's first and last refused connection; nil if it has not refused one.
        var probesSinceRefusal: (first: Int, last: Int)?

        /// Whether the backend's machine is alive, and its server may still be finishing requests.
        var isDraining: Bool {
            probesSinceRefusal.map {
                $0.last < BackendTable.drainingProbes && $0.first < BackendTable.drainingProbesMax
            }
                ?? false
        }

        /// Whether the backend has not failed and passed its last probe.
        var isHealthy: Bool { state != .failed && failures == 0 }
    }
    private var rows: [Backend: Row] = [:]
    /// Advances with each connection, to break ties round-robin.
    private var rotation = 0
    private let probeFailuresMax: Int

    /// `probeFailuresMax` is the number of consecutive failed probes after which a backend counts as failed.
    package init(_ backends: [Backend], probeFailuresMax: Int = 2) {
        self.probeFailuresMax = probeFailuresMax
        replace(backends)
    }

    package var backends: [Backend] { rows.keys.sorted() }
    var failed: Set<Backend> { Set(rows.lazy.filter { $0.value.state == .failed }.map(\.key)) }
    package func state(of backend: Backend) -> BackendState? { rows[backend]?.state }
    package func connections(to backend: Backend) -> Int { rows[backend]?.connections ?? 0 }

    /// Whether a backend that is not marked as failed has failed its last probe. The next probe should then come soon.
    package var hasSuspectBackend: Bool { rows.values.contains { $0.state != .failed && $0.failures > 0 } }

    /// Whether clients may be waiting at a backend that has just been cut off.
    package var hasStrandedClients: Bool {
        rows.values.contains { $0.isHealthy && $0.connections > 0 && (1...Self.urgentProbes).contains($0.cutOffProbes) }
    }

    var hasHealthyBackend: Bool { rows.values.contains(where: \.isHealthy) }

    /// Whether every backend is active and none is cut off.
    package var isSettled: Bool { rows.values.allSatisfy { $0.state == .active && !$0.isCutOff } }

    /// The backends whose last response said that they are cut off from their leader.
    package var cutOff: [Backend] { backends.filter { rows[$0]?.isCutOff == true } }

    /// Replaces the list; known backends keep their state. Returns the removed backends.
    @discardableResult
    package mutating func replace(_ backends: [Backend]) -> [Backend] {
        let removed = rows.keys.filter { !backends.contains($0) }.sorted()
        for backend in removed { rows[backend] = nil }
        for backend in backends where rows[backend] == nil { rows[backend] = Row() }
        return removed
    }

    /// Returns the backends in the order in which to try them. Active backends come first, the least loaded first, with
    /// ties broken round-robin. Suspect and recovering backends follow, then those that are cut off, then failed ones.
    package mutating func order() -> [Backend] {
        rotation &+= 1
        let sorted = backends
        guard !sorted.isEmpty else { return [] }
        let start = abs(rotation % sorted.count)
        let rotated = Array(sorted[start...] + sorted[..<start])
        func rank(_ backend: Backend) -> (tier: Int, failures: Int, load: Int) {
            let row = rows[backend] ?? Row()
            if row.state == .failed { return (tier: 3, failures: row.failures, load: row.connections) }
            let load = row.connections + row.recentlyClosed
            if row.isCutOff { return (tier: 2, failures: 0, load: load) }
            let isFullyHealthy = row.state == .active && row.failures == 0
            return (tier: isFullyHealthy ? 0 : 1, failures: 0, load: load)
        }
        return rotated.enumerated().sorted { left, right in
            let (a, b) = (rank(left.element), rank(right.element))
            return (a.tier, a.failures, a.load, left.offset) < (b.tier, b.failures, b.load, right.offset)
        }.map(\.element)
    }

    package mutating func opened(_ backend: Backend) { rows[backend]?.connections += 1 }

    package mutating func closed(_ backend: Backend) {
        guard let count = rows[backend]?.connections, count > 0 else { return }
        rows[backend]?.connections = count - 1
        rows[backend]?.recentlyClosed += 1
    }

    /// Records that a backend refused a connection. It gets no new ones, but keeps its existing ones for now. Returns
    /// whether this is the first refusal since it last answered.
    @discardableResult package mutating func refused(_ backend: Backend) -> Bool {
        let earlier = rows[backend]?.probesSinceRefusal
        rows[backend]?.state = .failed
        rows[backend]?.successes = 0
        rows[backend]?.failures += 1
        rows[backend]?.probesSinceRefusal = (earlier?.first ?? 0, 0)
        return earlier == nil
    }

    /// Records a failed connection attempt other than a refusal. The next probe decides whether the backend has failed.
    package mutating func markSuspect(_ backend: Backend) {
        if rows[backend]?.failures == 0 { rows[backend]?.failures = 1 }
    }

    /// Records the results of one round of probes. Returns the backends whose connections must be closed.
    package mutating func recordProbes(_ healthByBackend: [Backend: BackendHealth]) -> [Backend] {
        for (backend, health) in healthByBackend {
            // The count of closed connections is halved each round, and reset for a backend that is not active.
            let recentlyClosed = rows[backend]?.state == .active ? (rows[backend]?.recentlyClosed ?? 0) / 2 : 0
            rows[backend]?.recentlyClosed = recentlyClosed
            if health.hasAnswered {
                if health == .cutOff { rows[backend]?.cutOffProbes += 1 } else { rows[backend]?.cutOffProbes = 0 }
                recordSuccess(backend)
            } else {
                rows[backend]?.failures += health == .replaced ? probeFailuresMax : 1
                if (rows[backend]?.failures ?? 0) >= probeFailuresMax { rows[backend]?.state = .failed }
                rows[backend]?.successes = 0
                rows[backend]?.probesSinceRefusal?.first += 1
                rows[backend]?.probesSinceRefusal?.last += 1
            }
        }
        return selectBackendsToDisconnect()
    }

    private mutating func recordSuccess(_ backend: Backend) {
        guard let row = rows[backend] else { return }
        rows[backend]?.failures = 0
        rows[backend]?.probesSinceRefusal = nil
        guard row.state != .active else { return }
        rows[backend]?.successes += 1
        rows[backend]?.state = row.successes + 1 >= Self.recoveryProbes ? .active : .recovering
        rows[backend]?.isDisconnected = false
    }

    /// Returns the failed backends whose connections must be closed now. Each is returned once per failure, and only
    /// while another backend is healthy.
    private mutating func selectBackendsToDisconnect() -> [Backend] {
        guard hasHealthyBackend else { return [] }
        let failedRows = rows.filter { $0.value.state == .failed && !$0.value.isDisconnected && !$0.value.isDraining }
        let selected = failedRows.keys.sorted()
        for backend in selected { rows[backend]?.isDisconnected = true }
        return selected
    }
}
