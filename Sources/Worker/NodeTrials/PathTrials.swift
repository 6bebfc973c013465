// Tries the paths of applications: from the trial pod DNS, the API, a Service and the pod network, and from the node
// the node ports of another one and doubted masters. Each round starts one attempt for each target, and several for one
// in doubt, and waits for all together. Attempts stay open for some rounds, so a late answer ends an outage.
import API
import Health
import KernelNetwork
import Logging
import NetBalancer
import NetDNS
import NodeHost

/// What to try in a round.
package struct TrialPlan: Sendable {
    /// The pod CIDRs for which the pod network is set up; empty until then. With nil, another program wires the pods,
    /// and DNS is tried from the node itself.
    package var ranges: [CIDR]?
    /// The MTU of the pods' interfaces.
    package var mtu: UInt32 = 1500
    package var peers: [TrialPeer] = []
    /// The addresses of the cluster's DNS; nil until the worker knows the Services.
    package var nameServers: [IPAddress]?
    /// The address of the Service that leads to the trial pod; nil until its rules are written.
    package var service: IPAddress?
    /// The address of the Service `kubernetes`; nil until then too.
    package var api: IPAddress?
    /// A port next to the node ports that no Service has; nil if there are no node ports.
    package var spareNodePort: UInt16?
    /// Services get along without these nodes, so a failed path to their pods is only a risk.
    package var bypassedNodes: [String] = []
    /// See `MasterPaths`. The trials grade the loss on the way to those that are doubted and not missed.
    package var doubtedMasters: [Backend] = []
    package var missedMasters: [Backend] = []
    package var missesAllMasters: Bool = false
    /// See `NodeProxyReport.connectFailure`.
    package var connectFailure: String?

    package init(ranges: [CIDR]?) { self.ranges = ranges }
}

/// Blocks, and is not thread-safe.
package final class PathTrials {
    private struct Track {
        var streak = TrialStreak()
        var grade = PathGrade()
        /// The attempts without an answer, the oldest first.
        var attempts: [PathAttempt] = []
        /// This round's further attempts for the grade.
        var samples: [PathAttempt] = []
        /// Those of the last round. A program answers a datagram, so on a busy machine it needs another round.
        var lateSamples: [PathAttempt] = []
        var speed: PathSpeed = PathSpeed()
        var burst: PathAttempt?
        /// The interface through which the target has last begun to answer.
        var route: String?

        /// Samples are useless once nothing arrives.
        var isSampled: Bool { grade.isDoubted && streak.misses < 3 }
    }

    private static let openAttemptsMax = 6

    package private(set) var pod: TrialPod?
    private var tracks: [TrialTarget: Track] = [:]
    private var nodePorts = NodePortChoice()
    private let abilities: NodeAbilities
    private var lastError: NetlinkError?
    private let question: DNSQuestion
    private let silentNodeRepeats: Int
    private let answerWait: Duration
    private let logger: Logger

    /// A node that does not answer at all is blamed only after `silentNodeRepeats` rounds. By then the masters have
    /// taken a dead one out of the peers.
    package init(name: DNSName, silentNodeRepeats: Int, answerWait: Duration, abilities: NodeAbilities, logger: Logger)
    {
        self.abilities = abilities
        for node in abilities.names(.nodePorts) { nodePorts.recordAnswer(of: node) }
        question = DNSQuestion(name: name, type: DNSType.a)
        (self.silentNodeRepeats, self.answerWait, self.logger) = (silentNodeRepeats, answerWait, logger)
    }

    /// Whether the next rounds may change an outcome.
    package var isWavering: Bool {
        tracks.isEmpty || tracks.values.contains { $0.streak.isWavering || ($0.isSampled && !$0.streak.isFailed) }
    }

    /// Whether there are peers, and none of them is reached.
    package var reachesNoPeer: Bool {
        let peers = tracks.filter { $0.key.trial == .podNetwork }
        return !peers.isEmpty && peers.values.allSatisfy { $0.streak.isFailed }
    }

    /// Makes one attempt for each target. Returns the trials that it has tried, each with `TrialStreak.outcome`.
    package func round(_ plan: TrialPlan) -> [NodeTrial: TrialOutcome?] {
        let hasBegun: Bool = beginRound(plan)
        if hasBegun { finishRound() }
        func graded(_ level: PathGrade.Level, _ isWanted: (TrialTarget) -> Bool) -> [TrialFailure] {
            tracks.filter { isWanted($0.key) && $0.value.grade.level == level && !$0.value.streak.isFailed }.keys.map {
                level == .lossy
                    ? $0.failure("packets are often lost", .lossy)
                    : $0.failure("so many packets are lost that requests fail")
            }
        }
        let missed: [TrialFailure] = plan.missedMasters.map {
            TrialFailure("the master at \($0): no answer to a full request", path: .master, peer: $0.host)
        }
        var outcomes: [NodeTrial: TrialOutcome?] = [:]
        outcomes[.masters] = TrialOutcome(missed + [.lossy, .failing].flatMap { graded($0) { $0.trial == .masters } })
        guard hasBegun else { return outcomes }
        var streaks: [NodeTrial: [TrialStreak]] = pod == nil ? [:] : [.podNetwork: [], .nodePorts: []]
        var risks: [TrialFailure] = graded(.lossy) { $0.trial != .masters }
        for (target, track) in tracks where target.trial != .masters {
            if track.speed.isSlow, !track.streak.isFailed {
                risks.append(target.failure("the path has been fast, and now carries less than 2 Mbit/s", .lossy))
            }
            if case .pods(let peer) = target.path, plan.bypassedNodes.contains(peer.name),
                var failure = track.streak.outcome?.failures.first
            {
                failure.text += ", but Services use other pods"
                risks.append(failure)
            } else {
                streaks[target.trial, default: []].append(track.streak)
            }
        }
        // A handshake with the API may succeed where no request does.
        let cause: String? =
            plan.missesAllMasters
            ? "no master answers" : plan.connectFailure.map { "the node proxy gets no connection to a master: \($0)" }
        let api: [TrialFailure] = tracks.keys.filter { $0.path == .api }.compactMap { target in
            cause.map { target.failure($0) }
        }
        for (trial, own) in streaks {
            let failing: [TrialFailure] = graded(.failing) { $0.trial == trial } + (trial == .service ? api : [])
            outcomes[trial] = TrialStreak.outcome(of: own, failing: failing)
        }
        if pod != nil { outcomes[.loss] = TrialOutcome(risks) }
        return outcomes
    }

    /// Returns false while the trial pod is missing.
    private func beginRound(_ plan: TrialPlan) -> Bool {
        do throws(NetlinkError) {
            if let ranges = plan.ranges { try wire(ranges, mtu: plan.mtu) }
            guard pod != nil || plan.ranges == nil else { return false }
            let (inner, outer) = (podTargets(plan), nodePortTargets(plan) + masterTargets(plan))
            tracks = tracks.filter { inner.contains($0.key) || outer.contains($0.key) }
            if let pod { try pod.inside { inner.forEach(begin) } } else { inner.forEach(begin) }
            outer.forEach(begin)
            lastError = nil
            return true
        } catch {
            if error != lastError { logger.error("the probe pod does not work: \(error)") }
            (lastError, pod, tracks) = (error, nil, [:])
            return false
        }
    }

    /// Creates the trial pod, and replaces it if misses may stem from its own link.
    private func wire(_ ranges: [CIDR], mtu: UInt32) throws(NetlinkError) {
        if let pod, pod.ranges == ranges, pod.mtu == mtu,
            tracks.values.allSatisfy({ $0.streak.misses == 0 }) || pod.isWired
        {
            return
        }
        if pod != nil { logger.notice("the probe pod is wired again") }
        for target in tracks.keys { tracks[target]?.attempts = [] }
        pod = nil
        if !ranges.isEmpty { pod = try TrialPod(ranges: ranges, mtu: mtu) }
    }

    private func podTargets(_ plan: TrialPlan) -> [TrialTarget] {
        var all = (plan.nameServers ?? []).flatMap { [TrialTarget(.dns, $0), TrialTarget(.largeDNS, $0)] }
        if let service = plan.service { all.append(TrialTarget(.service, service)) }
        if let api = plan.api { all.append(TrialTarget(.api, api)) }
        for peer in plan.peers { all += peer.podAddresses.map { TrialTarget(.pods(peer), $0) } }
        guard let families = pod?.addresses.map(\.family) else { return all }
        return all.filter { families.contains($0.address.family) }
    }

    /// A firewall takes only a packet from another machine for a client's, so each node tries the next one.
    private func nodePortTargets(_ plan: TrialPlan) -> [TrialTarget] {
        guard plan.service != nil, let peer = plan.peers.first,
            let port = nodePorts.port(of: peer.name, spare: plan.spareNodePort)
        else { return [] }
        return [TrialTarget(.nodePort(peer, port), peer.address)]
    }

    /// A master stays a target until its grade is clean, because the balancer's probes may succeed despite loss.
    private func masterTargets(_ plan: TrialPlan) -> [TrialTarget] {
        func targets(_ masters: [Backend]) -> [TrialTarget] {
            masters.compactMap { master in
                IPAddress(master.host).map { TrialTarget(.master(UInt16(clamping: master.port)), $0) }
            }
        }
        let graded: [TrialTarget] = tracks.filter { $0.key.trial == .masters && $0.value.isSampled }.map(\.key)
        return Array(Set(targets(plan.doubtedMasters) + graded).subtracting(targets(plan.missedMasters)))
    }

    private func begin(_ target: TrialTarget) {
        var track = tracks[target] ?? Track()
        if tracks[target] == nil, target.trial == .masters { track.grade.doubt() }
        track.attempts = Array(track.attempts.suffix(Self.openAttemptsMax - 1)) + [target.attempt(asking: question)]
        if track.isSampled { track.samples = (0..<PathGrade.attempts).map { _ in target.attempt(asking: question) } }
        if case .pods = target.path, track.speed.beginRound() {
            track.burst = PathAttempt(to: target.address, port: TrialPod.port, .burst)
        }
        tracks[target] = track
    }

    private func finishRound() {
        // Asking a silent peer's kubelet outside the pod network tells a blocked path from a worker that is away.
        var kubelets: [TrialTarget: PathAttempt] = [:]
        for (target, track) in tracks where track.streak.misses > 0 && !track.streak.isFailed {
            kubelets[target] = target.peer.map { PathAttempt(to: $0.address, port: $0.kubeletPort) }
        }
        let single: [PathAttempt] =
            kubelets.values + tracks.values.flatMap { $0.samples + $0.lateSamples } + tracks.values.compactMap(\.burst)
        PathAttempt.wait(for: tracks.values.map(\.attempts) + single.map { [$0] }, limit: answerWait)
        pod?.closeConnections()
        for (target, track) in tracks {
            tracks[target] = judged(track, of: target, isWorkerUp: kubelets[target]?.ending == .answered([]))
        }
    }

    private func judged(_ old: Track, of target: TrialTarget, isWorkerUp: Bool) -> Track {
        var track: Track = old
        grade(&track, of: target)
        measure(&track, of: target)
        let causes: [String?] = (old.attempts + old.samples).compactMap(\.ending).map(target.cause(of:))
        if !causes.isEmpty { track.attempts = [] }
        guard !causes.contains(nil) else {
            track.streak.record(nil)
            if case .nodePort(let peer, _) = target.path {
                nodePorts.recordAnswer(of: peer.name)
                abilities.add(.nodePorts, peer.name)
            }
            if case .pods = target.path, old.route == nil || old.streak.misses > 0 { track.route = route(to: target) }
            return track
        }
        let isTooLarge: Bool = old.attempts.last?.hasSentFullPacket == true
        let size: String = target.trial == .nodePorts ? "the full size" : "\(pod?.mtu ?? 0) bytes"
        let silence: String = isTooLarge ? "small packets arrive, but none of \(size)" : "no answer"
        let cause: String = causes.compactMap(\.self).first ?? silence
        switch target.path {
        case .pods(let peer) where !isTooLarge:
            var miss: TrialMiss = miss(target, cause, peer, isWorkerUp: isWorkerUp)
            if let known = old.route, let present = route(to: target), present != known {
                miss.failure.text += "; the route there went through \(known), and now through \(present)"
                miss.failure.isRerouted = true
            }
            track.streak.record(miss)
        // The node ports of a machine that is away are not closed.
        case .nodePort where old.streak.misses > 0 && !isWorkerUp: break
        default: track.streak.record(TrialMiss(target.failure(cause)))
        }
        return track
    }

    /// nil if the kernel cannot be asked.
    private func route(to target: TrialTarget) -> String? {
        do { return try LocalAddresses.interface(towards: target.address) ?? "no interface" } catch {
            logger.debug("cannot look up a route: \(error)")
            return nil
        }
    }

    /// A burst without a handshake belongs to an outage.
    private func measure(_ track: inout Track, of target: TrialTarget) {
        guard let burst = track.burst.take(), burst.hasSentFullPacket, let peer = target.peer?.name else { return }
        if burst.ending == .answered([]), burst.lasted < PathSpeed.fast { abilities.add(.fastPath, peer) }
        track.speed.record(waited: burst.waited, hasBeenFast: abilities.has(.fastPath, peer))
    }

    private func grade(_ track: inout Track, of target: TrialTarget) {
        func isAnswered(_ attempt: PathAttempt) -> Bool { attempt.ending.map { target.cause(of: $0) == nil } ?? false }
        let due: [PathAttempt] = target.path == .dns ? track.lateSamples : track.samples
        (track.lateSamples, track.samples) = (target.path == .dns ? track.samples : [], [])
        let answered: [PathAttempt] = due.filter(isAnswered)
        track.grade.record(
            attempts: due.count, repeated: answered.count(where: \.wasRepeated), lost: due.count - answered.count)
        if let last = track.attempts.last, !isAnswered(last) || last.wasRepeated { track.grade.doubt() }
    }

    /// The first miss has not asked the kubelet.
    private func miss(_ target: TrialTarget, _ cause: String, _ peer: TrialPeer, isWorkerUp: Bool) -> TrialMiss {
        let machine: String =
            isWorkerUp
            ? "although its machine answers at \(peer.address)"
            : "and its kubelet at \(peer.address) is not reached either"
        return TrialMiss(
            target.failure("\(cause), \(machine)"), repeats: isWorkerUp ? TrialMiss.usualRepeats - 1 : silentNodeRepeats
        )
    }
}
