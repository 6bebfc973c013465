// Decides the check `reachable` of `/readyz`. A balancer's own check is small and may have a standing connection, so it
// can pass where requests do not.
import Health
import KVReplica
import LeaderWork
import MasterSetup
import Polling
import Synchronization

package final class MasterReadiness: Sendable {
    /// A longer time between two rounds shows that this process stood still.
    private static let gapMax: Duration = .seconds(8)

    private let replica: Replica
    private let nodes: NodeWatch
    private let isMissedByAll: Atomic<Bool> = Atomic(false)
    private let task: RestartableTask = RestartableTask()

    package init(_ replica: Replica, _ nodes: NodeWatch) { (self.replica, self.nodes) = (replica, nodes) }

    package var unreachability: String? {
        guard ProcessLimits.canOpenFile else { return "it has no file descriptor left for a new connection" }
        return isMissedByAll.load(ordering: .relaxed) ? "no worker gets full packets through to this master" : nil
    }

    package func start() {
        task.begin { [self] in
            var (servingSince, roundAt): (ContinuousClock.Instant, ContinuousClock.Instant) = (.now, .now)
            await Periodic(every: .seconds(1)).run {
                let status: ReplicaStatus = replica.status
                if status.lag != nil || .now - roundAt > Self.gapMax { servingSince = .now }
                roundAt = .now
                let masters: [ReplicaMember] = status.members.filter { !$0.isWitness }
                let own: String = masters.first { $0.id == status.id }?.host ?? ""
                let isMissed: Bool =
                    roundAt - servingSince > HealthEvidence.silenceEcho
                    && nodes.current.evidence(age: .zero).allMiss(masterAt: own, among: masters.map(\.host))
                isMissedByAll.store(isMissed, ordering: .relaxed)
            }
        }
    }

    package func stop() { task.end() }
}
