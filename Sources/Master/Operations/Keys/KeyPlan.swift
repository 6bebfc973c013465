// Decides whether a key rotation can take its next step. It must wait for masters that do not use the current key files
// yet, and for nodes that have not caught up. No I/O.
import API

package struct KeyPlan: Sendable {
    package var key: ClusterKey
    /// The key's state in the `pki` directory, which all masters and nodes must adopt.
    package var wanted: KeyFacts

    package init(_ key: ClusterKey, wanted: KeyFacts) { (self.key, self.wanted) = (key, wanted) }

    /// A master that answers, with its state of the key.
    package struct Master: Sendable {
        package var name: String
        package var facts: KeyFacts
        package var isReady: Bool

        package init(_ name: String, _ facts: KeyFacts, isReady: Bool) {
            (self.name, self.facts, self.isReady) = (name, facts, isReady)
        }
    }

    package enum Step: Hashable, Sendable {
        case done
        case restart(master: String)
        /// This master is not ready, so no other one may restart.
        case wait(master: String)
        /// The wanted keys must not reach the masters.
        case refuse(reason: String)
    }

    /// Whether a master runs with the wanted keys.
    package func isUsed(by master: KeyFacts) -> Bool { master.matches(wanted) }

    /// What to do next. `masters` are all masters, in the order in which they should restart. A master restarts only
    /// while all others are ready. It need not be ready itself, because other keys may be the cause.
    package func nextStep(among masters: [Master]) -> Step {
        if let later = masters.first(where: { $0.facts.supersedes(wanted) }) {
            return .refuse(reason: remedy(for: later.name, later.facts))
        }
        guard masters.contains(where: { $0.facts.sharesKey(with: wanted) }) else {
            return .refuse(reason: "no master uses the \(key.rawValue) keys of this directory: run this on a master")
        }
        let outdated = masters.filter { !isUsed(by: $0.facts) }
        let next = outdated.first { !$0.isReady } ?? outdated.first
        if let absent = masters.first(where: { !$0.isReady && $0.name != next?.name }) {
            return .wait(master: absent.name)
        }
        return next.map { .restart(master: $0.name) } ?? .done
    }

    /// What the operator does about a master that does not use the wanted keys.
    package func remedy(for name: String, _ master: KeyFacts) -> String {
        func command(_ facts: KeyFacts) -> String {
            "'tern keys \(facts.stage == .settled ? "finish" : "replace") \(key.rawValue)'"
        }
        if master.supersedes(wanted) {
            return "this machine has a key that the master \(name) has replaced: run \(command(master)) on \(name)"
        }
        let isKnownOrder = master.sharesKey(with: wanted) || wanted.supersedes(master)
        return "the master \(name) has other keys: \(command(wanted))"
            + (isKnownOrder ? "" : ", on the master whose keys are the right ones")
    }

    /// Why the key cannot be replaced at all while the cluster has these nodes; nil if it can.
    package static func obstacle(to key: ClusterKey, among nodes: [JSON]) -> String? {
        let stock: [String] = nodes.filter {
            let version: String = $0["status", "nodeInfo", "kubeletVersion"]?.string ?? ""
            return !version.isEmpty && !version.contains("+tern")
        }.map(\.name)
        guard key == .cluster || key == .serviceAccounts, !stock.isEmpty else { return nil }
        return "Kubernetes' kubelet cannot follow a new key, and runs on \(stock.prefix(5).joined(separator: ", ")). "
            + "Nothing was changed. Make each such node a Tern worker first"
    }

    /// The reason why a node has not adopted the key yet; nil if it has.
    package func problem(_ node: JSON) -> String? {
        // The node reports the CAs that it trusts (`trusted`), the CAs that signed its own certificates (`issuers`),
        // and the key that signed its pods' tokens (`tokens`).
        let keys = NodeKeys(node)
        switch (key, wanted.stage) {
        case (.cluster, _):
            guard let keys else { return "its worker does not run" }
            if !Set(wanted.trusted).isSubset(of: keys.trusted) { return "it does not trust the new authority yet" }
            return keys.issuers == [wanted.signer] ? nil : "it has certificates of the old authority"
        case (.serviceAccounts, .signing):
            guard let keys else { return "its worker does not run" }
            return keys.tokens == wanted.signer ? nil : "its pods have tokens of the old key"
        default: return nil
        }
    }

    /// The steps that the operator must take before `tern keys finish`; empty if no rotation is in progress.
    package var remainingSteps: [String] {
        // In the stage `signing`, the new key signs and the old one is still trusted.
        guard wanted.stage == .signing else { return [] }
        let steps =
            switch key {
            case .cluster:
                [
                    "Client certificates of the old authority expire at the next step, those in kubeconfigs too. The "
                        + "files on this machine are new. Elsewhere: 'tern kubeconfig' prints a new one.",
                    "Commands 'tern join' from before expire too: 'tern token create --join worker' prints a new one."
                ]
            case .store:
                ["Certificates for port 2379 expire at the next step: 'tern member certificate' makes new ones."]
            case .frontProxy:
                [
                    "Servers behind APIServices read the new authority from the ConfigMap "
                        + "kube-system/extension-apiserver-authentication. One that has a copy needs a new one."
                ]
            case .serviceAccounts:
                [
                    "Tokens outside pods expire at the next step: those of 'kubectl create token', and copies from "
                        + "Secrets, which then get new ones.",
                    "Services that check tokens themselves must have read the new key from /openid/v1/jwks."
                ]
            }
        return steps + ["Then: tern keys finish \(key.rawValue)"]
    }
}
