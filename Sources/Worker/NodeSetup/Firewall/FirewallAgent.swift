// Periodically checks whether the machine's firewall blocks pods. In nftables no table can accept a packet that another
// table drops, so the worker's own tables cannot fix this. The agent logs the commands that open the firewall, and runs
// them only with `--open-firewall`.
import API
import Logging
import NodeHost
import Polling

package struct FirewallAgent {
    /// The interval between checks. They are repeated because reloading a firewall can remove rules.
    static let checkInterval: Duration = .seconds(60)
    /// While the rules are unchanged, probe packets are sent only at every this many checks. They are still needed,
    /// because the contents of sets can change without any rule changing.
    private static let checksPerProbe = 10

    /// One check for each IP family of the cluster.
    var checks: [FirewallCheck]
    package var opensFirewall: Bool
    package var logger: Logger

    package init(checks: [FirewallCheck], opensFirewall: Bool, logger: Logger) {
        self.checks = checks
        self.opensFirewall = opensFirewall
        self.logger = logger
    }

    /// The result of the last check of one address family's firewall.
    private struct CheckState {
        /// A hash of the firewall's rules, which shows whether they have changed.
        var fingerprint: Int?
        /// The number of checks since probe packets were last sent, including that one; 0 if a probe is due.
        var checksSinceProbe = 0
        /// The last problem that was logged, so that it is not logged again.
        var lastLogged: String?
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var states = [CheckState](repeating: CheckState(), count: checks.count)
        await Periodic(every: Self.checkInterval).run {
            for (i, check) in checks.enumerated() {
                let state = states[i]
                do {
                    // The check blocks, so it runs on its own thread with a timeout. The two texts name it in errors.
                    states[i] = try await TimedFileOperation.run("look at", "the firewall") {
                        try runCheck(check, state)
                    }
                } catch {
                    let text = "cannot determine whether the firewall lets pod traffic through: \(error)"
                    if state.lastLogged != text { logger.warning("\(text)") }
                    states[i] = CheckState(lastLogged: text)
                }
            }
        }
    }

    /// Probes the firewall unless its rules are unchanged and were probed recently. If it blocks pods, opens it or logs
    /// how to. Returns the state for the next check.
    private func runCheck(_ check: FirewallCheck, _ state: CheckState) throws -> CheckState {
        let fingerprint = try check.fingerprint()
        if fingerprint == state.fingerprint, state.checksSinceProbe > 0, state.checksSinceProbe < Self.checksPerProbe {
            return CheckState(
                fingerprint: fingerprint, checksSinceProbe: state.checksSinceProbe + 1, lastLogged: state.lastLogged)
        }
        guard let blockage = try check.findBlockage() else {
            return CheckState(fingerprint: fingerprint, checksSinceProbe: 1)
        }
        if opensFirewall {
            try check.open(blockage) { logger.notice("firewall: \($0)") }
            return CheckState(fingerprint: try check.fingerprint(), checksSinceProbe: 1)
        }
        let text = "\(blockage) \(blockage.remedy)"
        if text != state.lastLogged {
            logger.warning(
                "\(blockage); start with --open-firewall, or run these commands",
                metadata: ["commands": "\(blockage.remedy)"])
        }
        return CheckState(fingerprint: fingerprint, checksSinceProbe: 1, lastLogged: text)
    }
}
