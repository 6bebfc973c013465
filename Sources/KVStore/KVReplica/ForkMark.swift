// Keeps a member stopped once a quorum serves another history (docs/decisions/0060). Its data may be the only copy of
// acknowledged writes, and a later start could replace them with the leader's snapshot.
import KVCore
import Logging
import Raft
import System

/// The marker file of such a member.
package enum ForkMark {
    static let fileName: String = "forked"

    package static func isPresent(in directory: String) -> Bool { Files.status("\(directory)/\(fileName)") != nil }

    static func write(_ evidence: String, in directory: String) throws(FileError) {
        try Files.write(evidence + "\n", to: "\(directory)/\(fileName)", mode: 0o600, isDurable: true)
    }

    static func throwIfPresent(_ configuration: ReplicaConfiguration) throws(ConfigurationError) {
        guard isPresent(in: configuration.dataDirectory) else { return }
        let isWitness = try StoreIdentity(configuration.dataDirectory)?.isWitness == true
        throw ConfigurationError(
            explanation(name: configuration.name, directory: configuration.dataDirectory, isWitness: isWitness))
    }

    /// Tells the operator what has happened, and how to keep either history.
    package static func explanation(name: String, directory: String, isWitness: Bool = false) -> String {
        let advice =
            isWitness
            ? "a witness has no keys, so run on \(name): \(moveAside(directory)), and start it"
            : remedy(name: name, directory: directory)
        return """
            the cluster has two histories: \(name) and its leader hold different writes, because members were started \
            from old copies of their disks. The data of \(name) are unchanged; \(advice)
            """
    }

    package static func remedy(name: String, directory: String) -> String {
        """
        to keep the history of \(name), \(recovery(name: name, directory: directory)). To keep the leader's, run on \
        \(name): \(moveAside(directory)). A master then joins again, once it runs; replace a member of 'tern kv' with \
        'tern member remove' and 'tern member add'
        """
    }

    static func recovery(name: String, directory: String) -> String {
        "stop all members and run on \(name): tern member recover --data-dir \(directory) --name \(name)"
    }

    /// The command that moves the directory to a name that no earlier history has taken.
    private static func moveAside(_ directory: String) -> String {
        var (target, number) = ("\(directory).forked", 1)
        while Files.exists(target) {
            number += 1
            target = "\(directory).forked-\(number)"
        }
        return "mv -T \(directory) \(target)"
    }
}
