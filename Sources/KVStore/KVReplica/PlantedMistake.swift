// Deliberate consistency bugs that test the chaos checker: `make chaos-check` must detect each of them. They exist only
// in the build of that target, and act only if an environment variable selects one.
#if PLANTED_MISTAKES
    import Glibc
    import KVCore
    import Raft

    enum PlantedMistake: String {
        /// The leader treats entries as replicated as soon as it has sent them, so it acknowledges writes that only it
        /// has.
        case acknowledgesUnreplicated = "acknowledges-unreplicated"
        /// The leader serves reads without waiting for the confirmation that it still leads.
        case readsUnconfirmed = "reads-unconfirmed"

        static let selected = getenv("TERN_PLANTED_MISTAKE").flatMap { PlantedMistake(rawValue: String(cString: $0)) }

        /// Returns the response that the faulty leader pretends to have received for this message.
        fileprivate func answer(to body: Message.Body) -> Message.Body? {
            switch (self, body) {
            case (.acknowledgesUnreplicated, .append(let append)):
                append.entries.last.map { .appendResponse(.init(index: $0.index)) }
            case (.readsUnconfirmed, .heartbeat(_, let round)): .heartbeatResponse(round: round)
            default: nil
            }
        }
    }

    extension ReplicaLoop {
        func forgeResponses(to envelopes: [Envelope]) {
            guard let mistake = PlantedMistake.selected, core.raft.isLeader else { return }
            for envelope in envelopes {
                guard case .raft(let message) = envelope.message, let body = mistake.answer(to: message.body) else {
                    continue
                }
                let answer = Message(from: envelope.to, to: configuration.id, term: message.term, body)
                core.receive(.raft(answer), from: envelope.to)
            }
        }
    }
#endif
