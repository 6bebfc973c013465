// What this master has tried: its links to the other members, and whether it could take the shared address and make
// the offsite backup. `/tern/status` lists the results. Reading them never waits for a trial or for a majority.
import API
import Health
import KVCore
import KVReplica
import Logging
import MasterSetup
import Membership
import Monitoring
import Operations
import Raft
import Serving

final class MasterTrials: Sendable {
    private let replica: Replica
    private let serving: ServingCertificate
    private let offerer: AddressOfferer
    private let backups: BackupTrials?
    private let dailyBackup: DailyBackupWatch?
    private let wayBack: WayBackTrials?

    init(
        _ configuration: MasterConfiguration, _ replica: Replica, _ serving: ServingCertificate,
        _ offerer: AddressOfferer, _ logger: Logger
    ) {
        (self.replica, self.serving, self.offerer) = (replica, serving, offerer)
        backups = configuration.machine.offsiteTrialCommand.map { BackupTrials(command: $0, replica, logger) }
        dailyBackup = configuration.machine.dailyBackupResult.map { DailyBackupWatch(file: $0, logger) }
        wayBack = configuration.machine.wayBackCommand.map { WayBackTrials(command: $0, logger) }
    }

    func start() {
        backups?.start()
        dailyBackup?.start()
        wayBack?.start()
    }

    func stop() {
        backups?.stop()
        dailyBackup?.stop()
        wayBack?.stop()
    }

    var current: [MasterTrial] {
        var trials: [MasterTrial] = links
        if let address = serving.names.sharedAddress {
            trials.append(MasterTrial(.sharedAddress, target: address.description, offerer.outcome(for: address)))
        }
        if let outcome = backups?.outcome { trials.append(MasterTrial(.backup, outcome)) }
        if let outcome = dailyBackup?.outcome { trials.append(MasterTrial(.dailyBackup, outcome)) }
        if let outcome = wayBack?.outcome { trials.append(MasterTrial(.wayBack, outcome)) }
        return trials
    }

    /// A member without a name was added, and has never started. A voter at the address of a learner is its old ID.
    private var links: [MasterTrial] {
        let members: [ReplicaMember] = replica.status.members
        let current: [ReplicaMember] = members.filter { member in
            !members.contains {
                $0.role == .learner && $0.id != member.id && ($0.host, $0.port) == (member.host, member.port)
            }
        }
        return current.filter { $0.id != replica.configuration.id && !$0.name.isEmpty }.map { member in
            let address: String = "\(member.host.bracketed):\(member.port)"
            let outcome: TrialOutcome =
                switch replica.metrics.peer(member.id)?.contact ?? .unknown {
                case .unknown: .unknown
                case .connected: .passed
                case .silent: .failed("no message arrives from \(member.name), whose store is at \(address)")
                case .lossy:
                    .failing([
                        TrialFailure(
                            "packets to the store of \(member.name) at \(address) are often lost", grade: .lossy)
                    ])
                case .unreachable: .failed("no connection can be made to the store of \(member.name) at \(address)")
                }
            return MasterTrial(.link, target: member.name, outcome)
        }
    }
}
