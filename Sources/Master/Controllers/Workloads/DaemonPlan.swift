// The DaemonSet controller's logic: one pod on each eligible node. Each pod has a node affinity for its node and is
// placed by the scheduler. Updates respect maxUnavailable or maxSurge, and ControllerRevisions keep the history for
// `kubectl rollout`. Each node is evaluated once, so the cost is linear in nodes plus pods. No I/O.

import API

/// A node and its pods, from the point of view of one DaemonSet.
struct DaemonNode {
    let node: NodeView
    /// Whether the node should run a daemon pod.
    let shouldRun: Bool
    /// Whether an existing daemon pod may keep running on the node.
    let shouldContinueRunning: Bool
    /// The set's pods for this node; finished ones that are being deleted are left out.
    let pods: [PodView]

    /// Pods that are neither finished nor terminating: scheduled ones first, then the oldest first.
    let alive: [PodView]

    init(_ node: NodeView, _ fit: (shouldRun: Bool, shouldContinueRunning: Bool), _ pods: [PodView]) {
        self.node = node
        shouldRun = fit.shouldRun
        shouldContinueRunning = fit.shouldContinueRunning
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
    /// The maximum number of pods to create or delete in one round.
    static let burstMax = 250

    let daemonSet: JSON
    let now: Int64
    let history: DaemonHistory
    let daemonNodes: [DaemonNode]
    /// How many nodes should have a pod.
    let desired: Int64
    let minReadySeconds: Int64
    /// The resolved `maxSurge`: the number of nodes that may run an old and a new pod at once.
    let surge: Int64
    var changes: [Change] = []

    /// `pods` and `revisions` are the DaemonSet's own objects and the orphans that it might adopt.
    package static func changes(
        _ set: JSON, pods: [PodView], revisions: [JSON], nodes: [NodeView], now: Int64, backoff: inout DaemonBackoff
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
        let ownership = ControllerRefManager(owner: set, resource: .daemonSets, kind: kind, selector: selector)
        let ownershipChanges = ownership.changes(pods.filter { !$0.isFinished || $0.owner?.uid == set.uid })
        guard !set.isBeingDeleted else { return ownershipChanges }
        let ownedPods = pods.filter(ownership.ownsOrAdopts)
        let byNode = Dictionary(grouping: ownedPods.filter { !($0.isFinished && $0.isBeingDeleted) }, by: \.targetNode)
        var plan = DaemonPlan(set, nodes, byNode, DaemonHistory(set, revisions), now)
        plan.changes = ownershipChanges + plan.history.changes(pods: ownedPods)
        guard plan.history.isUpToDate else { return plan.changes }
        backoff.beginRound(generation: set.generation, now: now)
        plan.syncPodsWithNodes(&backoff)
        plan.deletePodsOfMissingNodes(byNode, nodes)
        plan.rollingUpdate()
        plan.syncStatus()
        return plan.changes
    }

    private init(
        _ set: JSON, _ nodes: [NodeView], _ pods: [String: [PodView]], _ history: DaemonHistory, _ now: Int64
    ) {
        daemonSet = set
        self.history = history
        self.now = now
        let fit = DaemonFit(set["spec", "template", "spec"] ?? .null)
        daemonNodes = nodes.map { DaemonNode($0, fit.evaluate($0), pods[$0.name] ?? []) }
        desired = Int64(daemonNodes.count(where: \.shouldRun))
        minReadySeconds = set.number("spec", "minReadySeconds")
        let strategy = set["spec", "updateStrategy"]
        surge =
            strategy?["type"]?.string == "OnDelete"
            ? 0 : IntOrPercent.resolve(strategy?["rollingUpdate"]?["maxSurge"], of: desired, roundUp: true)
    }

    func isAvailable(_ pod: PodView) -> Bool { pod.isAvailable(minReadySeconds, now: now) }

    /// Creates pods on the nodes that lack one, and deletes finished pods, duplicates and pods that may not stay.
    private mutating func syncPodsWithNodes(_ backoff: inout DaemonBackoff) {
        var missing: [String] = []
        var surplus: [PodView] = []
        for daemonNode in daemonNodes {
            if daemonNode.shouldContinueRunning { surplus += finishedPods(on: daemonNode, &backoff) }
            // With `maxSurge`, a new pod need not wait until the previous pod has terminated.
            let isFree = daemonNode.pods.allSatisfy { surge > 0 && $0.isBeingDeleted }
            if daemonNode.shouldRun && isFree { missing.append(daemonNode.node.name) }
            surplus +=
                daemonNode.shouldContinueRunning
                ? duplicates(daemonNode.alive) : daemonNode.pods.filter { !$0.isBeingDeleted }
        }
        create(on: missing)
        delete(surplus)
    }

    /// Returns the finished pods to delete on a node that should run one. The next round creates new ones.
    private mutating func finishedPods(on daemonNode: DaemonNode, _ backoff: inout DaemonBackoff) -> [PodView] {
        var finishedPods: [PodView] = []
        for pod in daemonNode.pods where pod.isFinished && !pod.isBeingDeleted {
            let subject = "daemon pod \(pod.key) on node \(daemonNode.node.name), will try to"
            if pod.phase == "Succeeded" {
                changes.append(.event(daemonSet, "SucceededDaemonPod", "Found succeeded \(subject) delete it"))
            } else {
                let remainingBackoff = backoff.delay(for: pod.uid, on: daemonNode.node.name, now: now)
                guard remainingBackoff <= 0 else {
                    changes.append(.requeue(milliseconds: remainingBackoff))
                    continue
                }
                changes.append(.event(daemonSet, warning: true, "FailedDaemonPod", "Found failed \(subject) kill it"))
            }
            finishedPods.append(pod)
        }
        return finishedPods
    }

    /// Deletes unscheduled pods whose target node does not exist, because the scheduler can never place them.
    private mutating func deletePodsOfMissingNodes(_ byNode: [String: [PodView]], _ nodes: [NodeView]) {
        let nodeNames = Set(nodes.map(\.name))
        let strays = byNode.filter { !nodeNames.contains($0.key) }.values.joined()
        delete(strays.filter { $0.isActive && $0.nodeName.isEmpty }.sorted { $0.key < $1.key })
    }

    /// The duplicate pods of a node: all but the oldest. During a surge, an old and a new pod may coexist while the old
    /// one is ready and the new one is not yet available.
    private func duplicates(_ alive: [PodView]) -> [PodView] {
        guard alive.count > 1 else { return [] }
        guard surge > 0 else { return Array(alive.dropFirst()) }
        let old = alive.filter { !history.isCurrent($0) }
        let new = alive.filter(history.isCurrent)
        let isReplaced = !new.isEmpty && (old.first.map { !$0.isReady || isAvailable(new[0]) } ?? false)
        return (isReplaced ? old : Array(old.dropFirst())) + new.dropFirst()
    }

    mutating func create(on names: [String]) {
        guard !names.isEmpty else { return }
        changes.append(.inParallel(names.prefix(Self.burstMax).map { .create(.pods, pod(for: $0)) }))
    }

    mutating func delete(_ pods: [PodView]) {
        guard !pods.isEmpty else { return }
        changes.append(
            .inParallel(pods.prefix(Self.burstMax).map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }))
    }

    /// Builds the pod for a node. Each term of its node affinity is restricted to that node's name.
    private func pod(for node: String) -> JSON {
        var pod = PodTemplate.pod(of: daemonSet, Self.kind)
        pod["metadata", "labels", Self.hashLabel] = .string(history.currentHash)
        pod["metadata", "labels", Self.generationLabel] = .string(
            daemonSet.annotations[Self.generationAnnotation] ?? String(daemonSet.generation))
        pod["spec", "tolerations"] = .array(DaemonFit.tolerations(daemonSet["spec", "template", "spec"] ?? .null))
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
