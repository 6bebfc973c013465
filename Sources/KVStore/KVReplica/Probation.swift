// Before a member with an empty disk takes part, it asks the other members whether it may. This file repeats the
// requests until `Newcomer` reaches a verdict.
import KVCore
import Logging
import NIOCore
import Raft

struct Probation: Sendable {
    private static let retryMilliseconds: Int64 = 25
    private static let answerSeconds: Int64 = 3
    private static let reportSeconds: Int64 = 10
    private let configuration: ReplicaConfiguration
    private let question: FoundingQuestion
    private let group: any EventLoopGroup
    private let isOver: @Sendable () -> Bool

    init(
        _ configuration: ReplicaConfiguration, directory: UInt64, _ group: any EventLoopGroup,
        isOver: @escaping @Sendable () -> Bool
    ) {
        self.configuration = configuration
        self.group = group
        self.isOver = isOver
        question = FoundingQuestion(member: configuration.id, directory: directory, joins: configuration.joins)
    }

    private struct Answer: Sendable {
        var peer: PeerAddress
        var asked: Int
        var answer: FoundingAnswer
    }

    /// Asks the other members whether this member is new, and returns the result; nil if the replica stops meanwhile.
    func outcome() async -> Newcomer? {
        var newcomer = Newcomer(
            question, members: configuration.initialPeers.map(\.id), witness: configuration.witness)
        return await withTaskGroup(of: Answer?.self) { tasks in
            for peer in configuration.initialPeers where peer.id != configuration.id && peer.id != configuration.witness
            {
                tasks.addTask { await ask(peer, round: 0) }
            }
            defer { tasks.cancelAll() }
            while newcomer.verdict == .open {
                guard let next = await tasks.next(), let answer = next else { return nil }
                let before = newcomer.round
                newcomer.note(answer.answer, by: answer.peer.id, asked: answer.asked)
                let round = newcomer.round, isNews = round != before
                tasks.addTask { await ask(answer.peer, round: round, waits: !isNews) }
            }
            return newcomer
        }
    }

    /// Asks one peer until it answers. With `waits`, pauses first, because the peer has just answered in the same
    /// round.
    private func ask(_ peer: PeerAddress, round: Int, waits: Bool = false) async -> Answer? {
        let inquiry = PeerFounding(cluster: configuration.clusterID, question)
        var reported = ContinuousClock.now
        var isNews = true
        if waits, await !pause() { return nil }
        while !isOver(), !Task.isCancelled {
            do {
                let answer = try await inquiry.ask(
                    host: peer.host, port: peer.port, tls: configuration.tls, group: group,
                    seconds: Self.answerSeconds)
                return Answer(peer: peer, asked: round, answer: answer)
            } catch {
                // An unreachable peer may just start later, so it is logged only now and then. A peer that refuses this
                // member's certificate or has other data will not change, so it is logged at once.
                let isHopeless = isNews && (PeerLink.isRefusedByTLS(error) || error is PeerProtocolError)
                if isHopeless || ContinuousClock.now - reported >= .seconds(Self.reportSeconds) {
                    (reported, isNews) = (.now, false)
                    report(peer, error)
                }
            }
            guard await pause() else { return nil }
        }
        return nil
    }

    private func pause() async -> Bool {
        do { try await Task.sleep(for: .milliseconds(Self.retryMilliseconds)) } catch { return false }
        return true
    }

    private func report(_ peer: PeerAddress, _ error: any Error) {
        let what =
            configuration.joins
            ? "this member has no data, and waits until a member says whether it is new"
            : "this member has no data, and a new cluster begins only when every member has said that it has none "
                + "either"
        configuration.logger.warning(
            "\(what)",
            metadata: [
                "missing": "\(peer.name)", "address": "\(Member.authority(peer.host, peer.port))", "error": "\(error)"
            ])
    }
}
