// The file `lineage`: the leaderships of the entries that the log no longer has (docs/decisions/0069). It only adds
// knowledge, so a member starts without it, and Raft ignores one that an earlier release has left behind the log.
import KVCore
import KVDisk
import Logging
import Raft
import System

struct LineageFile: Sendable {
    private let path: String
    private let logger: Logger

    init(_ configuration: ReplicaConfiguration) {
        (path, logger) = ("\(configuration.dataDirectory)/lineage", configuration.logger)
    }

    /// The stored lineage; an empty one if the file is missing or damaged.
    func read() -> Lineage {
        guard Files.exists(path) else { return Lineage() }
        do {
            var reader = ByteReader(try Files.read(path))
            let bytes = try reader.data()
            guard try reader.fixed() == StateStore.checksum([bytes]), let lineage = Lineage(decoding: bytes) else {
                throw ConfigurationError("it does not match its checksum")
            }
            return lineage
        } catch {
            warn(of: error)
            return Lineage()
        }
    }

    func write(_ lineage: Lineage) {
        let bytes = lineage.encode()
        var writer = ByteWriter()
        writer.put(bytes)
        writer.put(fixed: StateStore.checksum([bytes]))
        do throws(FileError) { try Files.write(writer.bytes, to: path, mode: 0o600, isDurable: true) } catch {
            warn(of: error)
        }
    }

    private func warn(of error: any Error) {
        logger.warning(
            "the leaderships of the compacted log are lost, so this member may not notice another history",
            metadata: ["path": "\(path)", "error": "\(error)"])
    }
}
