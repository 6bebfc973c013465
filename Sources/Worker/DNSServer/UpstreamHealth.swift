// Remembers which upstream DNS servers do not answer. Such a server is asked last until it answers again, however long
// that takes. It gets copies of some queries, for which no client waits. No I/O: the time is an argument.
import NIOCore

package struct UpstreamHealth: Sendable {
    /// A firewall may block one transport of a server and not the other.
    private struct Path: Hashable {
        var server: SocketAddress
        var overTCP: Bool
    }

    /// A silent server gets at most one copy in this time.
    package static let trialInterval: TimeAmount = .seconds(1)

    /// The silent servers, each with the earliest time of its next trial.
    private var nextTrials: [Path: NIODeadline] = [:]
    private var answeredAt: [Path: NIODeadline] = [:]

    package init() {}

    /// Returns the order in which to ask the servers for one query, and the silent ones that get a copy of it. Among
    /// silent servers, the one that has answered last comes first: a name that no server resolves silences them all.
    package mutating func plan(
        _ servers: [SocketAddress], overTCP: Bool, now: NIODeadline
    ) -> (order: [SocketAddress], trials: [SocketAddress]) {
        let paths = servers.map { Path(server: $0, overTCP: overTCP) }
        let silent = paths.filter { nextTrials[$0] != nil }.sorted {
            answeredAt[$0, default: .distantPast] > answeredAt[$1, default: .distantPast]
        }
        let order = paths.filter { nextTrials[$0] == nil } + silent
        let trials = order.dropFirst().filter { path in nextTrials[path].map { $0 <= now } ?? false }
        for path in trials { nextTrials[path] = now + Self.trialInterval }
        return (order.map(\.server), trials.map(\.server))
    }

    /// Records the end of a query or a trial. An answer with an error code counts as an answer.
    package mutating func record(_ server: SocketAddress, overTCP: Bool, hasAnswered: Bool, now: NIODeadline) {
        let path = Path(server: server, overTCP: overTCP)
        nextTrials[path] = hasAnswered ? nil : nextTrials[path] ?? now
        if hasAnswered { answeredAt[path] = now }
    }

    /// Forgets all servers but these.
    package mutating func keep(_ servers: Set<SocketAddress>) {
        nextTrials = nextTrials.filter { servers.contains($0.key.server) }
        answeredAt = answeredAt.filter { servers.contains($0.key.server) }
    }
}
