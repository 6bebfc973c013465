// Keeps a member stopped once it has met a leader with another history (docs/decisions/0060). Its data may be the only
// copy of acknowledged writes, and a later start could replace them with the leader's snapshot.
import KVCore
import Logging
import Raft
import System

/// The marker file of such a member.
package enum ForkMark {
    static let fileName: String = "forked"

    package static func isPresent(in directory: String) -> Bool { Files.exists("\(directory)/\(fileName)") }

    static func throwIfPresent(_ configuration: ReplicaConfiguration) throws(ConfigurationError) {
        guard isPresent(in: configuration.dataDirectory) else { return }
        throw ConfigurationError(explanation(name: configuration.name, directory: configuration.dataDirectory))
    }

    /// Tells the operator what has happened, and how to keep either history.
    package static func explanation(name: String, directory: String) -> String {
        """
        the cluster has two histories: \(name) and its leader hold different writes, because members were started \
        from old copies of their disks. The data of \(name) are unchanged; \(remedy(name: name, directory: directory))
        """
    }

    package static func remedy(name: String, directory: String) -> String {
        """
        to keep the history of \(name), stop all members and run on \(name): tern member recover --data-dir \
        \(directory) --name \(name). To keep the leader's, run on \(name): mv -T \(directory) \(directory).forked, \
        and start it if it has exited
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
        let explanation = ForkMark.explanation(name: configuration.name, directory: configuration.dataDirectory)
        fatal("\(explanation) (\(evidence))")
    }
}
