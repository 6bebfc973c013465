// Gives the store the smallest quota of all masters, which it learns from their reports.
import Health
import KVCore
import KVReplica
import LeaderWork
import Logging
import MasterSetup
import Polling
import Raft
import Synchronization

package final class QuotaKeeper: Sendable {
    private let replica: Replica
    private let surveyor: MasterSurveyor
    private let file: QuotaFile
    private let logger: Logger
    private let quota: Mutex<StoreQuota>
    private let task: RestartableTask = RestartableTask()

    package init(_ configuration: MasterConfiguration, _ replica: Replica, _ surveyor: MasterSurveyor, _ logger: Logger)
    {
        (self.replica, self.surveyor, self.logger) = (replica, surveyor, logger)
        file = QuotaFile(path: "\(configuration.dataDirectory)/quotas.json", logger: logger)
        var known: StoreQuota = Self.ownQuota(configuration)
        known.hear(file.read())
        quota = Mutex(known)
    }

    /// The size of the state that this master's memory could hold, unless the operator has chosen one.
    package static func ownQuota(_ configuration: MasterConfiguration) -> StoreQuota {
        StoreQuota(chosenBytes: configuration.quotaBytes, memoryBytes: MemoryRoom.ownCapacity)
    }

    /// What this master could hold, which it tells the others.
    package var ownBytes: Int64 { quota.withLock { $0.ownBytes } }

    package func start() {
        replica.limitState(toBytes: Int(quota.withLock { $0.bytes }))
        task.begin { [self] in
            var floor = QuotaFloor(storeDirectory: replica.configuration.dataDirectory, logger: logger)
            await Periodic(every: .seconds(2)).run { follow(await surveyor.answers(age: .seconds(6)), &floor) }
        }
    }

    package func stop() { task.end() }

    /// This master's disk counts once it has the cluster's state.
    private func follow(_ answers: [String: MasterReport], _ floor: inout QuotaFloor) {
        let status: ReplicaStatus = replica.status
        guard !status.members.isEmpty else { return }
        let before: StoreQuota = quota.withLock { $0 }
        var new: StoreQuota = before
        if status.hasJoined, status.lag == nil, status.diskTotalBytes > 0 {
            new.fit(
                diskQuotaBytes: Int64(SpaceBudget.quotaBytes(forDisk: status.diskTotalBytes)),
                floorBytes: floor.bytes(stateBytes: status.stateBytes))
        }
        let others: [String] = status.members.filter { !$0.isWitness && $0.id != status.id }.map(\.name)
        new.hear(Dictionary(others.map { ($0, answers[$0]?.vitals.quotaBytes) }) { first, _ in first })
        quota.withLock { $0 = new }
        if new.others != before.others { file.write(new) }
        guard new.bytes != before.bytes else { return }
        replica.limitState(toBytes: Int(new.bytes))
        logger.notice("the store's quota follows the smallest master", metadata: ["bytes": "\(new.bytes)"])
    }
}
