// With lease reads, a follower promises its leader not to vote for another member for a while, so that the leader can
// serve reads without a round of heartbeats.
//
// This is a marker file which records that this member has used lease reads. The promise must hold across a restart,
// even a restart without `--lease-reads`. The empty file is synced before the first promise.
import Raft
import System

/// Records whether the member of a data directory may have promised not to vote.
package enum PromiseMark {
    package static let fileName = "promises"

    /// Returns the Raft settings to start with. With lease reads, writes the marker file. Without them, sets
    /// `mayHavePromised` if the file exists.
    package static func settings(
        _ settings: RaftSettings, in directory: String
    ) throws(ConfigurationError) -> RaftSettings {
        let path = "\(directory)/\(fileName)"
        guard settings.leaseReads else {
            var adjusted = settings
            adjusted.mayHavePromised = Files.exists(path)
            return adjusted
        }
        // Writes the file even if it exists, because an earlier start may have ended before syncing it.
        do throws(FileError) { try Files.write("", to: path, mode: 0o600, isDurable: true) } catch {
            throw ConfigurationError("\(error)")
        }
        return settings
    }
}
