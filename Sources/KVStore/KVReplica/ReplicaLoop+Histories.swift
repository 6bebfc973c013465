// The loop's part in keeping two histories apart, and both on a disk (docs/decisions/0060).
import KVCore
import Logging
import Raft
import System

extension ReplicaLoop {
    /// Queues the work that must precede the output's save and compaction, which may replace the state and the log.
    func keepHistories(_ output: ReplicaOutput) {
        if let fork = output.fork { logDispute(fork) }
        if let lineage = output.lineage {
            let file = LineageFile(configuration)
            logWriter?.run { file.write(lineage) }
        }
        if let diverged = output.divergedState {
            let copy = DivergedCopy(diverged: diverged, configuration: configuration)
            logWriter?.run { copy.keep() }
        }
        if output.invalidatesStateDatabase { logWriter?.distrustState() }
    }

    /// Ends the process because the core has stopped.
    func exit(onFault fault: String) {
        guard core.raft.isForked, let fork = core.raft.fork else { return fatal("cannot go on: \(fault)") }
        let directory = configuration.dataDirectory
        do throws(FileError) { try ForkMark.write(evidence(fork), in: directory) } catch {
            configuration.logger.error(
                "cannot store that this member must not start again", metadata: ["error": "\(error)"])
        }
        let explanation = ForkMark.explanation(
            name: configuration.name, directory: directory, isWitness: configuration.raft.isWitness)
        fatal("\(explanation) (\(evidence(fork)))")
    }

    private func logDispute(_ fork: Fork) {
        var advice = "start all members: a quorum with one history then serves, and the others stop"
        if !configuration.raft.isWitness {
            let recovery = ForkMark.recovery(name: configuration.name, directory: configuration.dataDirectory)
            advice += ". If there is no such quorum, and the history of \(configuration.name) is to stay, \(recovery)"
        }
        configuration.logger.critical(
            "a leader has another history, and this member does not follow it",
            metadata: ["evidence": "\(evidence(fork))", "what to do": "\(advice)"])
    }

    private func evidence(_ fork: Fork) -> String {
        let leader = core.members.first { $0.id == fork.leader }?.name ?? "\(fork.leader)"
        return "\(leader) led with another entry \(fork.index), and \(core.raft.commitIndex) were committed"
    }
}
