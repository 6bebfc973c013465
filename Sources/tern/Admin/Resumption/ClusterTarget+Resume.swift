// Goes on with the work of a command that has stopped, from the record in the cluster's turn.
import Health
import Machine
import Operations
import Polling
import Program
import System
import Turns

extension ClusterTarget {
    /// A machine may take `seconds` to come back.
    package func resumeWork(seconds: Int) async throws {
        // A master that has just booted may not have a leader yet.
        let formerBoot: String? =
            Files.exists(ClusterReboot.marker) && environment == .machines ? try Files.text(ClusterReboot.marker) : nil
        let hasBooted = try formerBoot != nil && formerBoot != RebootSwitch.bootID()
        let current = try await Wait(seconds: hasBooted ? seconds : 0, every: .seconds(1)).insist {
            try await TurnSteps(self).current()
        }
        if hasBooted { try Files.remove(ClusterReboot.marker) }
        guard let (turn, isAbandoned) = current else { return printLine("The maintenance lock is free.") }
        let isAwaited =
            hasBooted && [.reboot, .powerOff].contains(turn.purpose) && RebootRecord(turn.record).boot == formerBoot
        // Work that has begun since then is not that machine's to finish.
        if hasBooted, !isAwaited {
            return printLine("The maintenance lock is no longer held for this machine: \(turn.summary).")
        }
        guard isAbandoned || isAwaited else { throw TurnRequest.Refusal.held(turn, isOverdue: false) }
        switch (turn.purpose, turn.record["key"].flatMap { ClusterKey(rawValue: $0) }) {
        case (.upgrade, _): try await ClusterUpgrade(self, backups: turn.record["backups"]).apply(seconds: seconds)
        case (.reboot, _): try await ClusterReboot(self, seconds: seconds).resume(turn)
        case (.powerOff, _): try await ClusterPowerOff(self, seconds: seconds).resume(turn)
        case (.flags, _): try await ConfigRollout(self, seconds: seconds).apply()
        case (.keys, let key?) where turn.record["step"] == "finish":
            try await ClusterKeys(self).finish(key, seconds: seconds, consent: .given)
        case (.keys, let key?): try await ClusterKeys(self).replace(key, seconds: seconds)
        default: throw CommandFailure("this work cannot be resumed: \(turn.summary); \(turn.remedy)")
        }
    }
}
