// The executable gives a master these hooks into its process and its machine.
import API
import KVReplica
import NetHTTP
import Operations

package struct MachineHooks: Sendable {
    /// Serves `/tern/machine`: restarts for upgrades, and the faults of drills.
    package var control: (any HTTPService)?
    package let cut: PeerCut = PeerCut()
    /// The master is a host of `tern up`, so remedies name the commands of the development cluster.
    package var isDevelopmentHost: Bool = false
    /// The flags with which the process was started.
    package var flags: MachineConfig = MachineConfig()
    /// Those of them that do not come from `tern config`.
    package var ownFlags: MachineConfig = MachineConfig()
    /// A directory in memory that is emptied when the master ends.
    package var runtimeDirectory: String?
    /// Whether the machine has an address now; nil if that is unknown.
    package var hasAddress: @Sendable (IPAddress) -> Bool? = { _ in nil }
    /// Makes one offsite backup.
    package var offsiteCommand: [String]?
    /// Tries the offsite settings that it gets on its standard input.
    package var offsiteTrialCommand: [String]?
    /// The file in which `tern-backup.service` leaves its result; nil unless this master is a service.
    package var dailyBackupResult: String?
    /// Checks the way back to kubeadm; nil unless this machine is adopted.
    package var wayBackCommand: [String]?
}
