// Decides about the replicas of one set that are to leave their node (`Replacement`). Such a pod still counts, and gets
// one replacement beside it, which does not. Whoever has asked then ends the pod. If the reason passes, the replacement
// goes, and no other pod. No I/O.
import API
import Polling

struct LeavingReplicas {
    /// A request lapses after this time, because whoever has asked may have stopped.
    private static let requestMilliseconds: Int64 = 180_000

    /// What becomes of a pod and its replacement.
    private enum Course {
        /// The pod stays, without a condition and without a replacement.
        case stays
        /// The pod needs a replacement.
        case isReplaced(ReplacementCause)
        /// Its node answers again, and it keeps its replacement until it is ready.
        case recovers(ReplacementCause)
        /// The pod was asked to leave, and may have no replacement before it has ended.
        case leavesFirst
        /// The pod has not recovered, and its replacement takes its place.
        case yields
    }

    /// These precede the creation of pods, which use the quota of the marked ones.
    private(set) var changes: [Change] = []
    /// For each replacement to create, the pods that it replaces, the nearest first.
    private(set) var missing: [[PodView]] = []
    private let lineage: ReplicaLineage
    private let rules: ReplacementRules
    private let minReadySeconds: Int64
    private let now: Int64

    init(_ lineage: ReplicaLineage, rules: ReplacementRules, minReadySeconds: Int64, now: Int64) {
        (self.lineage, self.rules, self.minReadySeconds, self.now) = (lineage, rules, minReadySeconds, now)
    }

    /// The pod that stands for a replica in the set's status: the original, unless only a replacement serves.
    func serving(for pod: PodView) -> PodView {
        let pods: [PodView] = [pod] + lineage.additions(to: pod)
        return pods.first(where: isAvailable) ?? pods.first(where: \.isReady) ?? pod
    }

    /// Ends replicas that the set has too many. Their replacements go first, or they would become replicas.
    mutating func scaleDown(_ surplus: [PodView]) {
        end(surplus.flatMap(lineage.additions))
        if !surplus.isEmpty { changes.append(.inParallel(surplus.map(Self.deletion))) }
    }

    /// Decides about a pod that the set keeps. `ancestors` are the pods that it replaces.
    mutating func keep(_ pod: PodView, ancestors: [PodView] = []) {
        let own: [PodView] = lineage.replacements(of: pod)
        let replacement: PodView? = own.first(where: isAvailable) ?? own.first
        switch course(of: pod, replacement, isDeepest: ancestors.count >= Replacement.depthMax) {
        case .stays:
            undo(own, of: pod)
            if pod.replacement != nil { changes.append(Self.withdrawal(for: pod)) }
            return
        case .leavesFirst:
            undo(own, of: pod)
            return release(pod)
        case .yields:
            let options = DeleteOptions(uid: pod.uid, resourceVersion: pod.resourceVersion)
            return changes.append(.delete(.pods, Target(pod), options))
        case .recovers(let cause):
            if pod.replacementCause != cause { changes.append(Self.mark(pod, cause, now: now)) }
        case .isReplaced(let cause):
            if pod.replacementCause != cause { changes += Self.ask(for: pod, cause, now: now) }
            if replacement == nil { missing.append([pod] + ancestors) }
            // A replacement without a node may need the place of the pod.
            let isOver: Bool = replacement.map { isAvailable(serving(for: $0)) || $0.isUnschedulable } ?? false
            if isOver, cause != .nodeLost { release(pod) }
        }
        undo(own.filter { $0 !== replacement }, of: pod)
        if let replacement { keep(replacement, ancestors: [pod] + ancestors) }
    }

    /// Lets the kubelets stop the deleted pods that serve on, when `isComplete` says that the set needs them no longer.
    mutating func release(deleted pods: [PodView], isComplete: Bool) {
        for pod in pods where pod.replacement == .awaited && (isComplete || !rules.mayOverlap(pod)) { release(pod) }
    }

    private mutating func course(of pod: PodView, _ replacement: PodView?, isDeepest: Bool) -> Course {
        let isLost: Bool = rules.isLost(pod)
        guard isLost || pod.replacementCause != nil else { return .stays }
        let mayOverlap: Bool = !isDeepest && rules.mayOverlap(pod)
        if isLost, mayOverlap { return .isReplaced(.nodeLost) }
        switch pod.replacementCause {
        case nil: return .stays
        case .request:
            guard waits(for: pod, Self.requestMilliseconds) else { return .stays }
            return mayOverlap ? .isReplaced(.request) : .leavesFirst
        case .spread:
            let isInVain: Bool = replacement.map { $0.isUnschedulable || $0.nodeName == pod.nodeName } ?? false
            return mayOverlap && !isInVain && waits(for: pod, Self.requestMilliseconds) ? .isReplaced(.spread) : .stays
        case .nodeLost, .nodeReturned:
            guard mayOverlap, !isAvailable(pod), let replacement else { return .stays }
            // While the node is not ready, only the eviction may end the pod.
            guard rules.isNodeReady(pod) else { return .recovers(.nodeLost) }
            if pod.replacementCause == .nodeLost || pod.isReady || waits(for: pod, FailoverTimes.toleration) {
                return .recovers(.nodeReturned)
            }
            let isHopeless: Bool = now > pod.replacementAskedAt && pod.isSafeToEvict
            return isHopeless && isAvailable(serving(for: replacement)) ? .yields : .stays
        }
    }

    /// Whether the pod's condition is younger than `patience`. If so, the set is planned again at that age.
    private mutating func waits(for pod: PodView, _ patience: Int64) -> Bool {
        let left: Int64 = patience &- abs(now &- pod.replacementAskedAt)
        if left > 0 { changes.append(.requeue(milliseconds: left)) }
        return left > 0
    }

    private func isAvailable(_ pod: PodView) -> Bool { pod.isAvailable(minReadySeconds, now: now) }

    private mutating func release(_ pod: PodView) {
        if pod.replacement == .awaited { changes.append(Self.set(Replacement.ready.condition, of: pod)) }
    }

    /// Ends replacements of the pod, unless it has been evicted since the cache saw it.
    private mutating func undo(_ replacements: [PodView], of pod: PodView) {
        guard !replacements.isEmpty else { return }
        changes.append(.require(.alive(.pods, Target(pod))))
        end(replacements.flatMap { lineage.additions(to: $0) + [$0] })
    }

    /// With the condition, a pod serves until all nodes have taken it out of their Services.
    private mutating func end(_ additions: [PodView]) {
        let marks: [Change] = additions.filter(\.isReady).map { Self.set(Replacement.ready.condition, of: $0) }
        changes += [marks, additions.map(Self.deletion)].filter { !$0.isEmpty }.map { .inParallel($0) }
    }

    private static func deletion(_ pod: PodView) -> Change { .delete(.pods, Target(pod), DeleteOptions(uid: pod.uid)) }

    /// Deletes the replicas that a kubelet has ended or refused for a shutdown. They hold nothing that tells of a fault.
    static func removals(among pods: [PodView]) -> [Change] {
        pods.filter {
            $0.isFinished && !$0.isBeingDeleted && [Replacement.shutdownReason, "NodeShutdown"].contains($0.reason)
        }
        .map(deletion)
    }

    /// Makes the pod's set start another replica beside it.
    static func ask(for pod: PodView, _ cause: ReplacementCause, now: Int64) -> [Change] {
        let event: [Change] = cause.explanation(node: pod.nodeName).map { [.event(pod, cause.rawValue, $0)] } ?? []
        return [mark(pod, cause, now: now)] + event
    }

    private static func mark(_ pod: PodView, _ cause: ReplacementCause, now: Int64) -> Change {
        var condition: JSON = Replacement.awaited.condition
        condition["reason"] = .string(cause.rawValue)
        condition["lastTransitionTime"] = .string(Timestamp.seconds(now))
        return set(condition, of: pod)
    }

    static func withdrawal(for pod: PodView) -> Change {
        set(["type": .string(Replacement.conditionType), "$patch": "delete"], of: pod)
    }

    private static func set(_ condition: JSON, of pod: PodView) -> Change {
        .patch(.pods, Target(pod), subresource: "status", .strategic, ["status": ["conditions": [condition]]])
    }
}
