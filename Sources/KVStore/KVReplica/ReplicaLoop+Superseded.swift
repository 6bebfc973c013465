// Shuts a member down after `tern member recover` has replaced its cluster. See `Superseded.swift`.
import Logging
import Raft

extension ReplicaLoop {
    /// Stops serving, and stores that this member must not start again.
    func exitAsSuperseded(by cluster: UInt64, _ peer: PeerID) {
        guard !isEnded else { return }
        do throws(ConfigurationError) {
            try SupersededMark.write(configuration.dataDirectory, by: cluster)
        } catch {
            configuration.logger.error(
                "cannot store that this member must not start again", metadata: ["error": "\(error)"])
        }
        fatal(
            """
            this cluster was given up: its member \(peer) was recovered as cluster \(String(cluster, radix: 16)). \
            Empty this member's data directory and add it to that one
            """)
    }
}
