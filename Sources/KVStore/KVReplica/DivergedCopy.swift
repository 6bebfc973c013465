// Keeps a state that differs from the majority's before the leader's replaces it (docs/decisions/0060). The hashes
// cannot tell a flipped bit from the only copy of another history. The copy is the data directory of a stopped member,
// below the member's own. Only the first and the latest one are kept.
import KVCore
import KVDisk
import Logging
import Raft
import System

struct DivergedCopy: Sendable {
    /// The room that is needed, in sizes of the state: for the copy, its write-ahead log and the replacement.
    private static let roomFactor = 3
    let diverged: DivergedState
    let configuration: ReplicaConfiguration

    /// Writes the copy and logs the result. A failure does not hold up the repair, which the cluster may need.
    func keep() {
        let first = "\(configuration.dataDirectory)/diverged"
        let path = Files.exists("\(first)/\(StoreIdentity.fileName)") ? "\(first)-2" : first
        do {
            try write(to: path)
            configuration.logger.critical(
                "the state that differs is kept, and 'tern snapshot save FILE --data-dir PATH' reads it",
                metadata: ["path": "\(path)"])
        } catch {
            configuration.logger.critical("the state that differs cannot be kept", metadata: ["error": "\(error)"])
        }
    }

    private func write(to path: String) throws {
        try Files.removeTree(path)
        if let space = DiskSpace(of: configuration.dataDirectory) {
            let reserve = DiskSpaceMonitor(configuration.diskFreeBytesMin).bytesMin(of: space)
            guard space.freeBytes - reserve >= Self.roomFactor * diverged.state.stateBytes else {
                throw ConfigurationError("the disk has only \(space.freeBytes) bytes free")
            }
        }
        try DataDirectory.make(path)
        let cluster = configuration.clusterID
        do {
            try StoreIdentity(cluster: cluster, member: configuration.id, supersedes: configuration.supersedes)
                .write(to: path) {
                    try ReplicaDisk.create(path, diverged.state, diverged.configuration, cluster: cluster)
                    // The copy has no votes and no log, so it must never take part under this member's ID.
                    try ForkMark.write("the state differed after entry \(diverged.state.appliedIndex)", in: path)
                }
        } catch {
            try Files.removeTree(path)
            throw error
        }
    }
}
