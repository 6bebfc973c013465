// The DaemonSet controller's logic: one pod on each eligible node. Each pod has a node affinity for its node and is
// placed by the scheduler. Updates respect maxUnavailable or maxSurge, and ControllerRevisions keep the history for
// `kubectl rollout`. Each node is evaluated once, so the cost is linear in nodes plus pods. No I/O.

import API

/// A node and its pods, from the point of view of one DaemonSet.
struct DaemonPlace {
    let node: NodeView
    /// Whether the node should run a daemon pod.
    let runs: Bool
    /// Whether an existing daemon pod may keep running on the node.
    let stays: Bool
    /// The set's pods for this node; finished ones that are being deleted are left out.
    let pods: [PodView]

    /// Pods that are neither finished nor terminating: scheduled ones first, then the oldest first.
    let alive: [PodView]

    init(_ node: NodeView, _ fit: (runs: Bool, stays: Bool), _ pods: [PodView]) {
        self.node = node
        runs = fit.runs
        stays = fit.stays
        self.pods = pods.sorted {
            ($0.nodeName.isEmpty ? 1 : 0, $0.createdAt, $0.name) < ($1.nodeName.isEmpty ? 1 : 0, $1.createdAt, $1.name)
        }
        alive = self.pods.filter(\.isActive)
    }
}

/// The changes for one daemon set.
package struct DaemonPlan: Sendable {
    static let kind = GroupVersionKind("apps", "v1", "DaemonSet")
    static let hashLabel = "controller-revision-hash"
    static let generationLabel = "pod-template-generation"
    static let generationAnnotation = "deprecated.daemonset.template.generation"
    static let burstMax = 250
    /// The minimum age at which a failed pod is replaced, so that a node that rejects the pod is not flooded.
    static let failedRestMilliseconds: Int64 = 10_000

    let daemons: JSON
    let now: Int64
    let history: DaemonHistory
    let places: [DaemonPlace]
    /// How many nodes should have a pod.
    let desired: Int64
    let minReadySeconds: Int64
    /// The resolved `maxSurge`: the number of nodes that may run an old and a new pod at once.
    let surge: Int64
    var changes: [Change] = []

    /// `pods` and `revisions` are the DaemonSet's own objects and the orphans that it might adopt.
    package static func changes(
        _ set: JSON, pods: [PodView], revisions: [JSON], nodes: [NodeView], now: Int64
    )
        -> [Change]
    {
        let selector = MatchSelector(set["spec", "selector"])
        guard selector.requirements?.isEmpty == false else {
            return [
                .event(
                    set, warning: true, "SelectingAll",
                    "This daemon set is selecting all pods. A non-empty selector is required.")
            ]
        }
        let claim = Claim(set, .daemonSets, kind, selector)
        let claims = claim.changes(pods.filter { !$0.isFinished || $0.owner?.uid == set.uid })
        guard !set.isBeingDeleted else { return claims }
        let mine = pods.filter(claim.keeps)
        let byNode = Dictionary(grouping: mine.filter { !($0.isFinished && $0.isBeingDeleted) }, by: \.targetNode)
        var plan = DaemonPlan(set, nodes, byNode, DaemonHistory(set, revisions), now)
        plan.changes = claims + plan.history.changes(pods: mine)
        guard plan.history.isSettled else { return plan.changes }
        plan.manage()
        plan.removeStrays(byNode, nodes)
        plan.update()
        plan.status()
        return plan.changes
    }

    private init(
        _ set: JSON, _ nodes: [NodeView], _ pods: [String: [PodView]], _ history: DaemonHistory, _ now: Int64
    ) {
        daemons = set
        self.history = history
        self.now = now
        let fit = DaemonFit(set["spec", "template", "spec"] ?? .null)
        places = nodes.map { DaemonPlace($0, fit.judge($0), pods[$0.name] ?? []) }
        desired = Int64(places.count(where: \.runs))
        minReadySeconds = set.number("spec", "minReadySeconds")
        let strategy = set["spec", "updateStrategy"]
        surge =
            strategy?["type"]?.string == "OnDelete"
            ? 0 : Portion.resolve(strategy?["rollingUpdate"]?["maxSurge"], of: desired, roundUp: true)
    }

    func isAvailable(_ pod: PodView) -> Bool { pod.isAvailable(minReadySeconds, now: now) }

    private mutating func manage() {
        var missing: [String] = []
        var surplus: [PodView] = []
        for place in places {
            if place.stays { surplus += ended(on: place) }
            // With `maxSurge`, a new pod need not wait until the previous pod has terminated.
            let isFree = place.pods.allSatisfy { surge > 0 && $0.isBeingDeleted }
            if place.runs && isFree { missing.append(place.node.name) }
            surplus += place.stays ? doubles(place.alive) : place.pods.filter { !$0.isBeingDeleted }
        }
        create(on: missing)
        delete(surplus)
    }

    /// Deletes finished pods on nodes that should run one. The next round creates new ones.
    private mutating func ended(on place: DaemonPlace) -> [PodView] {
        var ended: [PodView] = []
        for pod in place.pods where pod.isFinished && !pod.isBeingDeleted {
            let subject = "daemon pod \(pod.key) on node \(place.node.name), will try to"
            if pod.phase == "Succeeded" {
                changes.append(.event(daemons, "SucceededDaemonPod", "Found succeeded \(subject) delete it"))
            } else {
                let rest = Self.failedRestMilliseconds &- (now &- pod.createdAt)
                guard rest <= 0 else {
                    changes.append(.again(milliseconds: rest))
                    continue
                }
                changes.append(.event(daemons, warning: true, "FailedDaemonPod", "Found failed \(subject) kill it"))
            }
            ended.append(pod)
        }
        return ended
    }

    /// Deletes unscheduled pods whose target node does not exist, because the scheduler can never place them.
    private mutating func removeStrays(_ byNode: [String: [PodView]], _ nodes: [NodeView]) {
        let known = Set(nodes.map(\.name))
        let strays = byNode.filter { !known.contains($0.key) }.values.joined()
        delete(strays.filter { $0.isActive && $0.nodeName.isEmpty }.sorted { $0.key < $1.key })
    }

    /// The duplicate pods of a node: all but the oldest. During a surge, an old and a new pod may coexist while the old
    /// one is ready and the new one is not yet available.
    private func doubles(_ alive: [PodView]) -> [PodView] {
        guard alive.count > 1 else { return [] }
        guard surge > 0 else { return Array(alive.dropFirst()) }
        let old = alive.filter { !history.isCurrent($0) }
        let new = alive.filter(history.isCurrent)
        let isReplaced = !new.isEmpty && old.first.map { !$0.isReady || isAvailable(new[0]) } ?? false
        return (isReplaced ? old : Array(old.dropFirst())) + new.dropFirst()
    }

    mutating func create(on names: [String]) {
        guard !names.isEmpty else { return }
        changes.append(.many(names.prefix(Self.burstMax).map { .create(.pods, pod(for: $0)) }))
    }

    mutating func delete(_ pods: [PodView]) {
        guard !pods.isEmpty else { return }
        changes.append(.many(pods.prefix(Self.burstMax).map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }))
    }

    private func pod(for node: String) -> JSON {
        var pod = PodTemplate.pod(of: daemons, Self.kind)
        pod["metadata", "labels", Self.hashLabel] = .string(history.currentHash)
        pod["metadata", "labels", Self.generationLabel] = .string(
            daemons.annotations[Self.generationAnnotation] ?? String(daemons.generation))
        pod["spec", "tolerations"] = .array(DaemonFit.tolerations(daemons["spec", "template", "spec"] ?? .null))
        let field: JSON = ["key": "metadata.name", "operator": "In", "values": [.string(node)]]
        let path = ["spec", "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution"]
        let terms = (pod.value(at: path + ["nodeSelectorTerms"])?.elements ?? []).map { term in
            var term = term
            term["matchFields"] = [field]
            return term
        }
        pod.setValue(["nodeSelectorTerms": .array(terms.isEmpty ? [["matchFields": [field]]] : terms)], at: path)
        return pod
    }
}

extension PodView {
    /// The node of a daemon pod: the one that it runs on, or the one that its affinity selects.
    var targetNode: String { nodeName.isEmpty ? affinityNode : nodeName }
}
