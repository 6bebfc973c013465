// Tells which replicas of a set may get a replacement while they still exist, and when the loss of a node calls for one.
import API

package struct ReplacementRules: Sendable {
    /// Unless other workers confirm the loss of a node, its pods may serve on, and many such faults pass. The pods then
    /// wait for this time.
    private static let unconfirmedMilliseconds: Int64 = 10_000

    private let set: JSON
    private let deployment: JSON?
    private let settings: EarlyReplacement
    private let now: Int64
    private let node: @Sendable (String) -> NodeView?
    private let claim: @Sendable (String) -> JSON?

    /// `deployment` owns the set. `node` and `claim` find objects by their keys.
    package init(
        of set: JSON, deployment: JSON? = nil, _ settings: EarlyReplacement = EarlyReplacement(), now: Int64,
        node: @escaping @Sendable (String) -> NodeView? = { _ in nil },
        claim: @escaping @Sendable (String) -> JSON? = { _ in nil }
    ) {
        (self.set, self.deployment, self.settings) = (set, deployment, settings)
        (self.now, self.node, self.claim) = (now, node, claim)
    }

    /// Whether a second copy may start while the pod is known to run. That needs a surge, which only a Deployment states.
    func mayOverlap(_ pod: PodView) -> Bool {
        guard !runsOnceAtMost(pod) else { return false }
        guard let deployment else { return set.controllerReference == nil }
        let surge: JSON = deployment["spec", "strategy", "rollingUpdate", "maxSurge"] ?? "25%"
        return IntOrPercent.resolve(surge, of: 1, roundUp: true) > 0
    }

    /// The milliseconds until the loss of the pod's node calls for a replacement. It is nil if the node is well, or if
    /// the pod waits for its eviction. The node's taint is the signal, so the brake for mass failures applies.
    func waitAfterLoss(_ pod: PodView) -> Int64? {
        guard let node = node(pod.nodeName) else { return nil }
        let confirmed = TimedTaint(Taint(key: NodeLifecyclePlan.unreachable, effect: "NoExecute"))
        let outage: TimedTaint? = ((node.isConfirmedLost ? [confirmed] : []) + node.taints).first {
            $0.taint.effect == "NoExecute" && settings.taints.contains($0.taint.key)
        }
        guard let outage, !runsOnceAtMost(pod), !writesToNode, hasDefaultToleration(pod, of: outage.taint) else {
            return nil
        }
        return outage.since.map { max(0, Self.unconfirmedMilliseconds &- abs(now &- $0)) } ?? 0
    }

    /// A replacement would begin without the files of a `hostPath`, and keep what it writes on another node.
    private var writesToNode: Bool {
        let spec: JSON = set["spec", "template", "spec"] ?? [:]
        let names: [JSON?] = (spec["volumes"]?.elements ?? []).filter { $0["hostPath"] != nil }.map { $0["name"] }
        return ["initContainers", "containers"].flatMap { spec[$0]?.elements ?? [] }
            .flatMap { $0["volumeMounts"]?.elements ?? [] }.contains {
                names.contains($0["name"]) && $0["readOnly"] != true
            }
    }

    /// `Recreate`, fencing and a volume for one node each forbid a second copy. A set waits if its Deployment is missing
    /// or has orphaned it, because only the Deployment states the strategy.
    private func runsOnceAtMost(_ pod: PodView) -> Bool {
        let isShared: Bool = pod.claims.named.allSatisfy { name in
            let modes: [JSON] = claim("\(pod.namespace)/\(name)")?["spec", "accessModes"]?.elements ?? []
            return modes.contains("ReadWriteMany") || modes.contains("ReadOnlyMany")
        }
        let isOfDeployment: Bool =
            set.controllerReference.map { $0["kind"] == "Deployment" } ?? (set.annotations[Revision.annotation] != nil)
        let isUnknown: Bool = deployment == nil && isOfDeployment
        return !isShared || pod.isFenceable || isUnknown || deployment?["spec", "strategy", "type"] == "Recreate"
    }

    /// A template that names a node, or tolerates the taint with any effect, could put the replacement on the same node.
    private func hasDefaultToleration(_ pod: PodView, of taint: Taint) -> Bool {
        let template: JSON = set["spec", "template", "spec"] ?? [:]
        let isChosen: Bool = (template["tolerations"]?.elements ?? []).map(Toleration.init).contains {
            $0.tolerates(taint) || $0.tolerates(Taint(key: taint.key, effect: "NoSchedule"))
        }
        guard !isChosen, template["nodeName"] == nil,
            let index = pod.tolerations.firstIndex(where: { $0.tolerates(taint) })
        else { return false }
        return pod.tolerationSeconds[index] == settings.defaultTolerationSeconds
    }
}

extension Caches {
    func replacementRules(of set: JSON, _ settings: EarlyReplacement, now: Int64) -> ReplacementRules {
        let owner: Owner? = Owner(set.controllerReference).flatMap { $0.kind == "Deployment" ? $0 : nil }
        return ReplacementRules(
            of: set, deployment: owner.flatMap { deployments.get("\(set.namespace)/\($0.name)") }, settings, now: now,
            node: { [nodes] in nodes.get($0) }, claim: { [storage] in storage.claims.get($0) })
    }
}
