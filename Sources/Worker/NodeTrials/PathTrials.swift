// Tries DNS, a Service and the pod network from the trial pod. Each round starts one attempt for each target and waits
// for all of them together. Attempts stay open for some rounds, so a late answer on a busy machine is a success.
import API
import Glibc
import Health
import Logging
import NetDNS
import Network

/// What to try in a round.
package struct TrialPlan: Sendable {
    /// The pod CIDRs for which the pod network is set up; empty until then. With nil, another program wires the pods,
    /// and DNS is tried from the node itself.
    package var ranges: [CIDR]?
    package var peers: [TrialPeer] = []
    /// The addresses of the cluster's DNS; nil until the worker knows the Services.
    package var nameServers: [IPAddress]?
    /// The address of the Service that leads to the trial pod; nil until its rules are written.
    package var service: IPAddress?

    package init(ranges: [CIDR]?) { self.ranges = ranges }
}

/// Blocks, and is not thread-safe.
package final class PathTrials {
    private struct Target: Hashable {
        var trial: NodeTrial
        var address: IPAddress
        var peer: TrialPeer?
    }

    private struct Track {
        var streak = TrialStreak()
        /// The attempts without an answer, the oldest first.
        var attempts: [PathAttempt] = []
    }

    private static let openAttemptsMax = 6

    package private(set) var pod: TrialPod?
    private var tracks: [Target: Track] = [:]
    private var lastError: NetlinkError?
    private let question: DNSQuestion
    private let silentNodeRepeats: Int
    private let answerWait: Duration
    private let logger: Logger

    /// A node that does not answer at all is blamed only after `silentNodeRepeats` rounds. By then the masters have
    /// taken a dead one out of the peers.
    package init(name: DNSName, silentNodeRepeats: Int, answerWait: Duration, logger: Logger) {
        question = DNSQuestion(name: name, type: DNSType.a)
        (self.silentNodeRepeats, self.answerWait, self.logger) = (silentNodeRepeats, answerWait, logger)
    }

    /// Whether the next rounds may change an outcome.
    package var isWavering: Bool { tracks.isEmpty || tracks.values.contains { $0.streak.isWavering } }

    /// Whether there are peers, and none of them is reached.
    package var reachesNoPeer: Bool {
        let peers = tracks.filter { $0.key.peer != nil }
        return !peers.isEmpty && peers.values.allSatisfy { $0.streak.isFailed }
    }

    /// Makes one attempt for each target. Returns the trials that it has tried, each with `TrialStreak.outcome`.
    package func round(_ plan: TrialPlan) -> [NodeTrial: TrialOutcome?] {
        do throws(NetlinkError) {
            if let ranges = plan.ranges { try wire(ranges) }
            guard pod != nil || plan.ranges == nil else { return [:] }
            let targets = targets(plan)
            tracks = tracks.filter { targets.contains($0.key) }
            if let pod { try pod.inside { targets.forEach(begin) } } else { targets.forEach(begin) }
            lastError = nil
        } catch {
            if error != lastError { logger.error("the trial pod does not work: \(error)") }
            (lastError, pod, tracks) = (error, nil, [:])
            return [:]
        }
        finishRound()
        var streaks: [NodeTrial: [TrialStreak]] = pod == nil ? [:] : [.podNetwork: []]
        for (target, track) in tracks { streaks[target.trial, default: []].append(track.streak) }
        return streaks.mapValues(TrialStreak.outcome(of:))
    }

    /// Creates the trial pod, and replaces it if misses may stem from its own link.
    private func wire(_ ranges: [CIDR]) throws(NetlinkError) {
        if let pod, pod.ranges == ranges, tracks.values.allSatisfy({ $0.streak.misses == 0 }) || pod.isWired { return }
        if pod != nil { logger.notice("the trial pod is wired again") }
        for target in tracks.keys { tracks[target]?.attempts = [] }
        pod = nil
        if !ranges.isEmpty { pod = try TrialPod(ranges: ranges) }
    }

    private func targets(_ plan: TrialPlan) -> [Target] {
        var all = (plan.nameServers ?? []).map { Target(trial: .dns, address: $0) }
        if let service = plan.service { all.append(Target(trial: .service, address: service)) }
        for peer in plan.peers { all += peer.podAddresses.map { Target(trial: .podNetwork, address: $0, peer: peer) } }
        guard let families = pod?.addresses.map(\.family) else { return all }
        return all.filter { families.contains($0.address.family) }
    }

    private func begin(_ target: Target) {
        let attempt =
            target.trial == .dns
            ? PathAttempt(to: target.address, port: 53, packet: encodeDNSQuery(id: .random(in: 0 ... .max), question))
            : PathAttempt(to: target.address, port: TrialPod.port)
        var track = tracks[target] ?? Track()
        track.attempts = Array(track.attempts.suffix(Self.openAttemptsMax - 1)) + [attempt]
        tracks[target] = track
    }

    private func finishRound() {
        // Asking a silent peer's kubelet outside the pod network tells a blocked path from a worker that is away.
        var kubelets: [Target: PathAttempt] = [:]
        for (target, track) in tracks where track.streak.misses > 0 && !track.streak.isFailed {
            kubelets[target] = target.peer.map { PathAttempt(to: $0.address, port: $0.kubeletPort) }
        }
        PathAttempt.wait(for: tracks.values.map(\.attempts) + kubelets.values.map { [$0] }, limit: answerWait)
        pod?.closeConnections()
        for (target, track) in tracks {
            let causes: [String?] = track.attempts.compactMap(\.ending).map { Self.cause($0, target.trial) }
            let cause: String? = causes.isEmpty ? "no answer" : causes.contains(nil) ? nil : causes[0]
            let isWorkerUp = kubelets[target]?.ending == .answered([])
            tracks[target]?.streak.record(cause.map { miss(target, $0, isWorkerUp: isWorkerUp) })
            if !causes.isEmpty { tracks[target]?.attempts = [] }
        }
    }

    /// Why an attempt has failed; nil if it has succeeded.
    private static func cause(_ ending: PathAttempt.Ending, _ trial: NodeTrial) -> String? {
        switch ending {
        case .failed(let code): return String(cString: strerror(code)).lowercased()
        case .answered(let bytes):
            guard trial == .dns else { return nil }
            // The response code is in the fourth byte. That the name is missing is an answer too.
            let code = bytes.count > 3 ? bytes[3] & 0x0f : DNSCode.formatError
            return [DNSCode.noError, DNSCode.nameError].contains(code) ? nil : "response code \(code)"
        }
    }

    private func miss(_ target: Target, _ cause: String, isWorkerUp: Bool) -> TrialMiss {
        guard let peer = target.peer else {
            let subject = target.trial == .dns ? "the cluster's DNS" : "the trial Service"
            return TrialMiss("\(subject) at \(target.address): \(cause)")
        }
        let text = "pods on \(peer.name) (\(target.address)): \(cause)"
        // The first miss has not asked the kubelet.
        return isWorkerUp
            ? TrialMiss("\(text), although its machine answers at \(peer.address)", repeats: TrialMiss.usualRepeats - 1)
            : TrialMiss("\(text), and its kubelet at \(peer.address) is not reached either", repeats: silentNodeRepeats)
    }
}
