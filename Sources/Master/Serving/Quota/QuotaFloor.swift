// The quota below which a small disk does not take this master: twice the state that it had when it first held the
// cluster's data. So an upgrade, a restore or a new master leaves room to grow. The figure is kept beside the store,
// because deriving it at each start would let the quota grow without end.
import Logging
import System

struct QuotaFloor: Sendable {
    private let path: String
    private let logger: Logger
    private var known: Int64?

    init(storeDirectory: String, logger: Logger) { (path, self.logger) = ("\(storeDirectory)/quota-floor", logger) }

    /// `stateBytes` is the present size of the state, which counts only if no figure is stored.
    mutating func bytes(stateBytes: Int) -> Int64 {
        let bytes: Int64 = known ?? read() ?? write(2 * Int64(stateBytes))
        known = bytes
        return bytes
    }

    private func read() -> Int64? {
        guard Files.exists(path) else { return nil }
        do { return Int64(try Files.text(path)) } catch {
            logger.warning("ignoring the saved floor of the quota", metadata: ["error": "\(error)"])
            return nil
        }
    }

    private func write(_ bytes: Int64) -> Int64 {
        do throws(FileError) { try Files.write("\(bytes)", to: path, isDurable: true) } catch {
            logger.warning("failed to save the floor of the quota", metadata: ["error": "\(error)"])
        }
        return bytes
    }
}
