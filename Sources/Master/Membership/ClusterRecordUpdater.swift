// Keeps the `ClusterRecord` file in sync with the store's member list. It also creates the file for clusters that
// builds before `41be169d` bootstrapped, restored or recovered.
import Identity
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import Polling
import Raft

package final class ClusterRecordUpdater: Sendable {
    static let period: Duration = .seconds(2)
    private let directory: String
    private let replica: Replica
    private let logger: Logger
    private let task = RestartableTask()

    package init(directory: String, replica: Replica, logger: Logger) {
        self.directory = directory
        self.replica = replica
        self.logger = logger
    }

    package func start() {
        task.begin { [self] in
            // Only warn, because the directory may be read-only. Even without a record, masters ask each other before
            // they bootstrap a cluster.
            await Periodic(every: Self.period).run(updateRecord) {
                logger.warning("failed to write the cluster record: \($0)")
            }
        }
    }

    package func stop() { task.end() }

    /// Writes the cluster's members to the record if they have changed. Does nothing until there is a leader and this
    /// member has caught up, because the member list may be outdated before that.
    private func updateRecord() throws {
        let status = replica.status
        guard status.leader != nil, status.hasJoined, !status.isBehind else { return }
        let members = status.members.map { PeerAddress(id: $0.id, name: $0.name, host: $0.host, port: $0.port) }
        let record = ClusterRecord(cluster: replica.configuration.clusterID, members: members)
        guard try ClusterRecord(directory) != record else { return }
        try record.write(directory)
    }
}
