// A marker file which records that this member has used lease reads. A follower's promise not to vote must hold across
// a restart, even a restart without `--lease-reads`. The empty file is synced before the first promise.
import Raft
import System

/// Whether the member of a data directory may have given promises.
package enum PromiseMark {
    package static let fileName = "promises"

    /// The settings that a member of this directory starts with.
    package static func settings(
        _ settings: RaftSettings, in directory: String
    ) throws(ConfigurationError) -> RaftSettings {
        let path = "\(directory)/\(fileName)"
        guard settings.leaseReads else {
            var changed = settings
            changed.mayHavePromised = Files.exists(path)
            return changed
        }
        // Also when it is there already: an earlier start may have ended before it was durable.
        do throws(FileError) { try Files.write("", to: path, mode: 0o600, isDurable: true) } catch {
            throw ConfigurationError("\(error)")
        }
        return settings
    }
}
