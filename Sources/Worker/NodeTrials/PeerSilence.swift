// Decides from pings which other machines have fallen silent (decision 0084). A machine can be silent only if it has
// answered pings until then, because many networks drop them. Time passes only by the pauses between rounds, so a worker
// that is starved of CPU becomes more patient. No I/O.
import API
import KernelNetwork
import Polling

/// Another node, as a worker pings it.
package struct WatchedPeer: Hashable, Sendable {
    /// A worker watches so many nodes. It avoids the pods of another one only when the masters have found it lost.
    package static let countMax: Int = 64

    package let name: String
    /// The node's own address, and then that of its end of the tunnel, whose pings the network cannot see.
    package let addresses: [IPAddress]
    package let kubeletPort: UInt16
    /// Connections to the trial pod take the path of Services, whatever the machine's own firewall drops.
    package private(set) var trialPod: IPAddress?

    package init(name: String, addresses: [IPAddress], kubeletPort: UInt16) {
        precondition(!addresses.isEmpty, "the node \(name) has no address")
        (self.name, self.addresses, self.kubeletPort) = (name, addresses, kubeletPort)
    }

    package init(_ node: JSON, _ peer: OverlayPeer, overlay: OverlayBackend) {
        self.init(
            name: peer.node, addresses: [peer.addresses[0]] + (overlay == .vxlan ? [peer.podNetworks[0].address] : []),
            kubeletPort: UInt16(clamping: node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int ?? 10250))
        trialPod = overlay == .foreign ? nil : TrialPod.address(in: peer.podNetworks[0])
    }

    /// The nodes that follow `own` in the ring of all names.
    package static func choose(from all: [WatchedPeer], for own: String) -> [WatchedPeer] {
        let sorted: [WatchedPeer] = all.sorted { $0.name < $1.name }
        return Array((sorted.filter { $0.name > own } + sorted.filter { $0.name < own }).prefix(countMax))
    }
}

package struct PeerSilence: Sendable {
    /// The caller sends the pings, begins TCP connections to the kubelet and the trial pod of each of these nodes,
    /// and pauses.
    package struct Round: Sendable {
        package var pings: [IPAddress] = []
        package var connections: [WatchedPeer] = []
        package var pauseMilliseconds: Int64 = FailoverTimes.Ping.interval
    }

    /// A machine that answers again may have rebooted, and only the masters can tell which of its pods are left.
    private enum Comeback: Sendable {
        case awaitsLeader(since: Int64)
        /// A leader has appeared later, and needs time to judge the node.
        case awaitsJudgement(until: Int64)
    }

    /// All times are in milliseconds of `clock`.
    private struct Track: Sendable {
        /// When the last answered ping was sent; nil while pings prove nothing about this machine.
        var answeredAt: Int64?
        var answering: IPAddress?
        var pingedAt: Int64?
        var connectedAt: Int64?
        var flappedAt: Int64?
        /// All machines were silent with this one, so the fault is taken to be this worker's own link.
        var isExcused: Bool = false
        var comeback: Comeback?
    }

    private typealias Ping = FailoverTimes.Ping
    private static let connectionInterval: Int64 = 1000

    /// The masters' flags decide which silence is a flap.
    package var times: FailoverTimes = FailoverTimes()
    private var clock: Int64 = 0
    private var tracks: [String: Track] = [:]

    /// `silent` are the nodes that an earlier process of this worker has found silent.
    package init(silent: Set<String> = []) {
        for name in silent { tracks[name] = Track(answeredAt: -Ping.reportedMax - 1) }
    }

    /// The nodes whose pods this node should avoid.
    package var silent: Set<String> {
        Set(tracks.filter { age($0.value) >= Ping.silent || $0.value.comeback != nil }.keys)
    }

    /// Those of `silent` that answer again. Their pods are better than those of the others.
    package var returned: Set<String> {
        Set(tracks.filter { age($0.value) < Ping.silent && $0.value.comeback != nil }.keys)
    }

    /// Whether the caller should send a report although it may be empty, to learn whether there is a leader.
    package var awaitsLeader: Bool {
        tracks.values.contains { if case .awaitsLeader = $0.comeback { true } else { false } }
    }

    /// The milliseconds of the silences that the leader should hear of.
    package var reported: [String: Int64] {
        tracks.compactMapValues { track in
            let isSteady: Bool = track.flappedAt.map { clock - $0 > Ping.flapMemory } ?? true
            let shortest: Int64 = isSteady ? Ping.silent : times.flap.upperBound
            return age(track) >= shortest && age(track) <= Ping.reportedMax ? age(track) : nil
        }
    }

    /// Lets the pause of a round pass, and takes what has arrived meanwhile. `connected` are the nodes whose machines have
    /// accepted or refused a connection: they are alive, and something drops the pings. `hasLeader` says that a leader has
    /// answered a report.
    package mutating func pass(
        _ milliseconds: Int64, _ peers: [WatchedPeer], answers: Set<IPAddress>, connected: Set<String>, hasLeader: Bool
    ) {
        let proven: [Track] = tracks.values.filter { $0.answeredAt != nil }
        let isAlone: Bool = proven.count > 1 && proven.allSatisfy { age($0) >= Ping.silent }
        var next: [String: Track] = [:]
        for peer in peers {
            var track: Track = tracks[peer.name] ?? Track()
            track.isExcused = track.isExcused || isAlone
            track.comeback = track.comeback.flatMap { advance($0, hasLeader: hasLeader) }
            let address: IPAddress? = peer.addresses.first(where: answers.contains)
            if address != nil || (connected.contains(peer.name) && age(track) >= Ping.missed) {
                if !track.isExcused, age(track) >= times.flap.lowerBound {
                    track.comeback = .awaitsLeader(since: clock)
                    if times.flap.contains(age(track)) { track.flappedAt = clock }
                }
                (track.answeredAt, track.answering, track.isExcused) = (address.map { _ in clock }, address, false)
            }
            next[peer.name] = track
        }
        (tracks, clock) = (next, clock + milliseconds)
    }

    private func advance(_ comeback: Comeback, hasLeader: Bool) -> Comeback? {
        switch comeback {
        case .awaitsLeader(let since) where hasLeader:
            clock - since <= Ping.leaderWait ? nil : .awaitsJudgement(until: clock + Ping.judgementWait)
        case .awaitsJudgement(let until) where clock >= until: nil
        default: comeback
        }
    }

    package mutating func round(_ peers: [WatchedPeer]) -> Round {
        var round = Round()
        for peer in peers {
            var track: Track = tracks[peer.name] ?? Track()
            let hasMissed: Bool = age(track) >= Ping.missed
            let isDoubted: Bool = hasMissed && age(track) < Ping.silent
            let interval: Int64 =
                isDoubted ? Ping.doubtInterval : track.answeredAt == nil ? Ping.unprovenInterval : Ping.interval
            if isDue(track.pingedAt, every: interval) {
                let known: [IPAddress] = peer.addresses.filter { $0 == track.answering }
                round.pings += hasMissed || track.answeredAt == nil || known.isEmpty ? peer.addresses : known
                track.pingedAt = clock
            }
            if hasMissed, isDue(track.connectedAt, every: Self.connectionInterval) {
                round.connections.append(peer)
                track.connectedAt = clock
            }
            if isDoubted { round.pauseMilliseconds = Ping.doubtInterval }
            tracks[peer.name] = track
        }
        return round
    }

    private func age(_ track: Track) -> Int64 { track.answeredAt.map { clock - $0 } ?? 0 }

    private func isDue(_ last: Int64?, every interval: Int64) -> Bool { last.map { clock - $0 >= interval } ?? true }
}
