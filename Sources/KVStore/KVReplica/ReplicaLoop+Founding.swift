// The event loop's part in bootstrapping: it starts a member with an empty disk, and answers such members. See
// `FoundingDecision` and decision 0019 in `docs/decisions`.
import KVCore
import Logging
import NIOPosix
import Raft

extension ReplicaLoop {
    /// Asks the other members whether this member is new, and ends the process if it may have taken part before. The
    /// requests use another event loop, since this one may stop meanwhile.
    /// `directory` is the random ID of this member's data directory.
    func runFoundingCheck(_ directory: UInt64) async {
        let foundingCheck = FoundingCheck(
            configuration, directoryID: directory, MultiThreadedEventLoopGroup.singleton,
            isStopped: { [self] in isMailboxClosed })
        guard let outcome = await foundingCheck.decide() else { return }
        post(
            .run { loop in
                guard let loop, !loop.isEnded else { return }
                switch outcome.verdict {
                case .isNew: loop.startAsNewMember(outcome.founders)
                case .tookPart, .open: loop.exitAsRefused()
                }
            })
    }

    /// Records the founders' directory IDs on disk, and then starts to take part. By these IDs this member later
    /// recognises a founder whose start was delayed.
    /// `founders` is empty if this member joins a running cluster.
    private func startAsNewMember(_ founders: Founders) {
        do {
            if !founders.isEmpty { try configuration.willBootstrap() }
            try foundingMark?.recordStart(with: founders, in: configuration.dataDirectory)
        } catch { return fatal("\(error)") }
        if !founders.isEmpty {
            configuration.logger.notice("a new cluster begins", metadata: ["members": "\(founders.count)"])
        }
        startParticipating()
    }

    private func exitAsRefused() {
        do { try foundingMark?.recordRefusal(in: configuration.dataDirectory) } catch { return fatal("\(error)") }
        configuration.wasRefused()
        fatal(
            """
            this member (\(configuration.id)) has no data, and its cluster has: it took part in the cluster before, or \
            comes too late to found it. What it voted for and kept is lost. Remove it from the cluster ('tern member \
            remove') and add it anew ('tern member add')
            """)
    }

    /// Answers another member with an empty disk.
    func answer(_ request: PeerFounding, _ reply: @escaping @Sendable (PeerFoundingAnswer) -> Void) {
        guard !isEnded, !configuration.raft.isWitness else { return reply(.answer(.cannotTell)) }
        let isOfThisCluster = request.cluster == configuration.clusterID
        // While this member still asks the others itself, it has no data either.
        if awaitsFoundingCheck {
            guard isOfThisCluster, let foundingMark else { return reply(.answer(.cannotTell)) }
            return reply(.answer(.nothing(directory: foundingMark.directory)))
        }
        guard isOfThisCluster else { return reply(.otherCluster(configuration.clusterID)) }
        if let answer = answer(request.question) { return reply(.answer(answer)) }
        // The local state may be outdated, so it is checked again after a linearizable read barrier. `.isUnknown` means
        // that the asking member never took part.
        handle(
            .read { [self] failure in
                guard failure == nil, !isEnded else { return reply(.answer(.cannotTell)) }
                reply(.answer(answer(request.question) ?? .isUnknown))
            })
        processOutputs()
    }

    /// The answer from the local state; nil if that has no record of the asking member having taken part.
    private func answer(_ question: FoundingQuestion) -> FoundingAnswer? {
        core.answer(question, founders: foundingMark?.founders ?? [:], hasJoined: configuration.joins)
    }
}
