// Keeps a member stopped once it has met a leader with another history (docs/decisions/0060). Its data may be the only
// copy of acknowledged writes, and a later start could replace them with the leader's snapshot.
import KVCore
import Logging
import Raft
import System

/// The marker file of such a member.
enum ForkMark {
    static let fileName: String = "forked"

    static func throwIfPresent(_ configuration: ReplicaConfiguration) throws(ConfigurationError) {
        guard Files.exists("\(configuration.dataDirectory)/\(fileName)") else { return }
        throw ConfigurationError(explanation(configuration))
    }

    /// Tells the operator what has happened, and how to keep either history.
    static func explanation(_ configuration: ReplicaConfiguration) -> String {
        let (name, directory) = (configuration.name, configuration.dataDirectory)
        return """
            the cluster has two histories: \(name) and its leader hold different writes, because members were started \
            from old copies of their disks. The data of \(name) are unchanged. To keep the history of \(name), stop \
            all members and run here: tern member recover --data-dir \(directory) --name \(name). To keep the \
            leader's, move \(directory) away and start \(name) again
            """
    }
}

extension ReplicaLoop {
    /// Ends the process because the core has stopped.
    func exit(onFault fault: String) {
        guard let fork = core.raft.fork else { return fatal("cannot go on: \(fault)") }
        let leader = core.members.first { $0.id == fork.leader }?.name ?? "\(fork.leader)"
        let evidence = "\(leader) led with another entry \(fork.index), and \(core.raft.commitIndex) were committed"
        let path = "\(configuration.dataDirectory)/\(ForkMark.fileName)"
        do throws(FileError) { try Files.write(evidence + "\n", to: path, mode: 0o600, isDurable: true) } catch {
            configuration.logger.error(
                "cannot store that this member must not start again", metadata: ["error": "\(error)"])
        }
        fatal("\(ForkMark.explanation(configuration)) (\(evidence))")
    }
}
