// Before a member with an empty disk takes part, it asks the other members whether it may. This file repeats the
// requests until `FoundingDecision` reaches a verdict.
import KVCore
import Logging
import NIOCore
import Raft

struct FoundingCheck: Sendable {
    private static let retryMilliseconds: Int64 = 25
    private static let timeoutSeconds: Int64 = 3
    private static let logIntervalSeconds: Int64 = 10
    private let configuration: ReplicaConfiguration
    private let question: FoundingQuestion
    private let group: any EventLoopGroup
    private let isStopped: @Sendable () -> Bool

    /// `directoryID` identifies this member's data directory; a directory that was emptied gets a new ID.
    init(
        _ configuration: ReplicaConfiguration, directoryID: UInt64, _ group: any EventLoopGroup,
        isStopped: @escaping @Sendable () -> Bool
    ) {
        self.configuration = configuration
        self.group = group
        self.isStopped = isStopped
        question = FoundingQuestion(member: configuration.id, directory: directoryID, joins: configuration.joins)
    }

    private struct Answer: Sendable {
        var peer: PeerAddress
        /// The round in which the question was sent. A second round confirms that all members were empty at once.
        var round: Int
        var answer: FoundingAnswer
    }

    /// Asks the other members whether this member is new, until there is a verdict. Returns nil if the replica stops
    /// meanwhile.
    func decide() async -> FoundingDecision? {
        var foundingDecision = FoundingDecision(
            question, members: configuration.initialPeers.map(\.id), witness: configuration.witness)
        return await withTaskGroup(of: Answer?.self) { tasks in
            // The witness is not asked, because it stores no data.
            for peer in configuration.initialPeers where peer.id != configuration.id && peer.id != configuration.witness
            {
                tasks.addTask { await ask(peer, round: 0) }
            }
            defer { tasks.cancelAll() }
            while foundingDecision.verdict == .open {
                guard let next = await tasks.next(), let answer = next else { return nil }
                let previousRound = foundingDecision.round
                foundingDecision.note(answer.answer, by: answer.peer.id, asked: answer.round)
                let round = foundingDecision.round, isNewRound = round != previousRound
                // Asks the same peer again, so that each peer always has one open question.
                tasks.addTask { await ask(answer.peer, round: round, pausesFirst: !isNewRound) }
            }
            return foundingDecision
        }
    }

    /// Asks one peer until it answers. With `pausesFirst`, pauses first, because the peer has just answered in the same
    /// round.
    private func ask(_ peer: PeerAddress, round: Int, pausesFirst: Bool = false) async -> Answer? {
        let request = PeerFounding(cluster: configuration.clusterID, question)
        var lastLoggedAt = ContinuousClock.now
        var hasLogged = false
        if pausesFirst, await !pause() { return nil }
        while !isStopped(), !Task.isCancelled {
            do {
                let answer = try await request.ask(
                    host: peer.host, port: peer.port, tls: configuration.tls, group: group,
                    seconds: Self.timeoutSeconds)
                return Answer(peer: peer, round: round, answer: answer)
            } catch {
                // An unreachable peer may just start later, so it is logged only now and then. A peer that refuses this
                // member's certificate or has other data will not change, so it is logged at once.
                let isPermanent = PeerLink.isRefusedByTLS(error) || error is PeerProtocolError
                if (isPermanent && !hasLogged)
                    || ContinuousClock.now - lastLoggedAt >= .seconds(Self.logIntervalSeconds)
                {
                    (lastLoggedAt, hasLogged) = (.now, true)
                    logWaiting(peer, error)
                }
            }
            guard await pause() else { return nil }
        }
        return nil
    }

    /// Waits before a retry. Returns false if the task was cancelled.
    private func pause() async -> Bool {
        do { try await Task.sleep(for: .milliseconds(Self.retryMilliseconds)) } catch { return false }
        return true
    }

    private func logWaiting(_ peer: PeerAddress, _ error: any Error) {
        let message =
            configuration.joins
            ? "this member has no data, and waits until another member confirms that this one is new"
            : "this member has no data, and a new cluster begins only when every member has said that it has none "
                + "either"
        configuration.logger.warning(
            "\(message)",
            metadata: [
                "missing": "\(peer.name)", "address": "\(Member.authority(peer.host, peer.port))", "error": "\(error)"
            ])
    }
}
