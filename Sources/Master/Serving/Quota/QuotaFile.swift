// Keeps the other masters' quotas across a restart. A master that is down tells none, but the store must still fit
// into its memory when it returns.
import API
import Health
import Logging
import System

struct QuotaFile: Sendable {
    private static let bytesMax: Int = 64 << 10
    let path: String
    let logger: Logger

    /// The bytes by master. A damaged file counts as none, because the masters tell their figures again.
    func read() -> [String: Int64?] {
        guard Files.exists(path) else { return [:] }
        do {
            let saved: JSON = try JSON.parse(try Files.read(path, limit: Self.bytesMax))
            return saved.stringMap.mapValues { Int64($0) }
        } catch {
            logger.warning("ignoring the saved quotas of the other masters", metadata: ["error": "\(error)"])
            return [:]
        }
    }

    func write(_ quota: StoreQuota) {
        let saved = JSON(quota.others.mapValues { "\($0)" })
        do throws(FileError) { try Files.write(saved.serialized(), to: path, isDurable: true) } catch {
            logger.warning("failed to save the quotas of the other masters", metadata: ["error": "\(error)"])
        }
    }
}
