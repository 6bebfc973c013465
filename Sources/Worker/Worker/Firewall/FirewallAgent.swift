// Periodically checks whether the machine's firewall blocks pods. In nftables no table can accept a packet that another
// table drops, so the worker's own tables cannot fix this. The agent logs the commands that open the firewall, and runs
// them only with `--open-firewall`.
import API
import Logging
import NodeHost

struct FirewallAgent {
    /// The interval between checks. They are repeated because reloading a firewall can remove rules.
    static let checkInterval: Duration = .seconds(60)
    /// While the rules are unchanged, probe packets are sent only at every this many checks. They are still needed,
    /// because the contents of sets can change without any rule changing.
    private static let looksMax = 10

    var checks: [FirewallCheck]
    var opensFirewall: Bool
    var logger: Logger

    /// The result of the last check of one address family's firewall.
    private struct Memory {
        /// A hash of the firewall's rules, which shows whether they have changed.
        var fingerprint: Int?
        /// The number of checks since probe packets were last sent.
        var looks = 0
        /// The last problem that was logged, so that it is not logged again.
        var told: String?
    }

    /// Runs until the task is cancelled.
    func run() async {
        var memories = [Memory](repeating: Memory(), count: checks.count)
        while !Task.isCancelled {
            for (i, check) in checks.enumerated() {
                let memory = memories[i]
                do {
                    memories[i] = try await TimedFileOperation.run("look at", "the firewall") {
                        try look(check, memory)
                    }
                } catch {
                    let text = "it is not known whether the firewall passes packets of pods: \(error)"
                    if memory.told != text { logger.warning("\(text)") }
                    memories[i] = Memory(told: text)
                }
            }
            do { try await Task.sleep(for: Self.checkInterval) } catch { return }
        }
    }

    private func look(_ check: FirewallCheck, _ memory: Memory) throws -> Memory {
        let fingerprint = try check.fingerprint()
        if fingerprint == memory.fingerprint, memory.looks > 0, memory.looks < Self.looksMax {
            return Memory(fingerprint: fingerprint, looks: memory.looks + 1, told: memory.told)
        }
        guard let trouble = try check.look() else { return Memory(fingerprint: fingerprint, looks: 1) }
        if opensFirewall {
            try check.open(trouble) { logger.notice("firewall: \($0)") }
            return Memory(fingerprint: try check.fingerprint(), looks: 1)
        }
        let text = "\(trouble) \(trouble.remedy)"
        if text != memory.told {
            logger.warning(
                "\(trouble); start with --open-firewall, or run these commands",
                metadata: ["commands": "\(trouble.remedy)"])
        }
        return Memory(fingerprint: fingerprint, looks: 1, told: text)
    }
}
