// Tells which replicas of a set may get a replacement while they still exist, and when the loss of a node calls for one.
import API

package struct ReplacementRules: Sendable {
    private let set: JSON
    private let deployment: JSON?
    private let settings: EarlyReplacement
    private let node: @Sendable (String) -> NodeView?
    private let claim: @Sendable (String) -> JSON?

    /// `deployment` owns the set. `node` and `claim` find objects by their keys.
    package init(
        of set: JSON, deployment: JSON? = nil, _ settings: EarlyReplacement = EarlyReplacement(),
        node: @escaping @Sendable (String) -> NodeView? = { _ in nil },
        claim: @escaping @Sendable (String) -> JSON? = { _ in nil }
    ) {
        (self.set, self.deployment, self.settings) = (set, deployment, settings)
        (self.node, self.claim) = (node, claim)
    }

    /// Whether a second copy may start while the pod may still run: after a loss, in a drain, at a shutdown, and to
    /// spread the replicas. Admission may have given the pod volumes that the template lacks.
    func mayOverlap(_ pod: PodView) -> Bool {
        guard allowsSurge, template["nodeName"] == nil, !pod.isFenceable, !pod.volumes.writesLasting,
            !PodVolumes(template).writesLasting
        else { return false }
        // A claim for one node keeps a copy from starting elsewhere, even if both only read.
        return pod.claims.named.allSatisfy { name in
            let modes: [JSON] = claim("\(pod.namespace)/\(name)")?["spec", "accessModes"]?.elements ?? []
            return modes.contains("ReadWriteMany") || modes.contains("ReadOnlyMany")
        }
    }

    /// Whether the pod's machine answers no pings, and the pod has not chosen to wait for its eviction. The node's taint
    /// is the signal, so the brake for mass failures applies. If only the worker's process has stopped, or the network
    /// drops all pings, no loss is confirmed and the pod waits for its eviction.
    func isLost(_ pod: PodView) -> Bool {
        settings.isOn && node(pod.nodeName)?.isConfirmedLost == true && hasDefaultToleration(pod)
    }

    func isNodeReady(_ pod: PodView) -> Bool { node(pod.nodeName)?.ready == "True" }

    private var template: JSON { self.set["spec", "template", "spec"] ?? [:] }

    /// Only a Deployment states a strategy. It is unknown for a set that has another owner, or that a Deployment has
    /// orphaned.
    private var allowsSurge: Bool {
        guard let deployment else {
            return set.controllerReference == nil && set.annotations[Revision.annotation] == nil
        }
        let strategy: JSON = deployment["spec", "strategy"] ?? [:]
        let surge: JSON = strategy["rollingUpdate", "maxSurge"] ?? "25%"
        return strategy["type"] != "Recreate" && IntOrPercent.resolve(surge, of: 1, roundUp: true) > 0
    }

    /// A template that tolerates the taint with any effect could put the replacement on the same node.
    private func hasDefaultToleration(_ pod: PodView) -> Bool {
        let taint = Taint(key: NodeLifecyclePlan.unreachable, effect: "NoExecute")
        let isChosen: Bool = (template["tolerations"]?.elements ?? []).map(Toleration.init).contains {
            $0.tolerates(taint) || $0.tolerates(Taint(key: taint.key, effect: "NoSchedule"))
                || $0.tolerates(NodeView.confirmedLoss)
        }
        guard !isChosen, let index = pod.tolerations.firstIndex(where: { $0.tolerates(taint) }) else { return false }
        return pod.tolerationSeconds[index] == settings.defaultTolerationSeconds
    }
}

extension Caches {
    func replacementRules(of set: JSON, _ settings: EarlyReplacement) -> ReplacementRules {
        let owner: Owner? = Owner(set.controllerReference)
        let named: JSON? = owner.flatMap { deployments.get("\(set.namespace)/\($0.name)") }
        return ReplacementRules(
            of: set, deployment: named?.uid == owner?.uid ? named : nil, settings,
            node: { [nodes] in nodes.get($0) }, claim: { [storage] in storage.claims.get($0) })
    }
}
