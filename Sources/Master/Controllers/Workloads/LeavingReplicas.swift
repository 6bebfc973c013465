// Decides about the replicas of one set that are to leave their node (`Replacement`). Such a pod does not count, so the
// set starts another one beside it. Whoever has asked then ends the pod. If the controllers have asked, the pod counts
// again later, and the set ends its worst pod. No I/O.
import API

struct LeavingReplicas {
    /// A request lapses after this time, because whoever has asked may have stopped. A pod has as long to become ready
    /// after the return of its node.
    private static let patienceMilliseconds: Int64 = 180_000

    /// The active pods that count as replicas.
    private(set) var staying: [PodView] = []
    /// The active pods that do not count.
    private(set) var leaving: [PodView] = []
    /// The staying pods that have not counted until now.
    private(set) var rejoining: [PodView] = []
    /// These precede the creation of pods, which needs the quota that they free.
    private(set) var marks: [Change] = []
    /// These follow the creation and deletion of pods.
    private(set) var answers: [Change] = []
    private let now: Int64

    /// `pods` are those of the set that have not finished.
    init(_ pods: [PodView], wanted: Int64, now: Int64, rules: ReplacementRules, isAvailable: (PodView) -> Bool) {
        self.now = now
        var others: [PodView] = []
        // The marked pods come first, so that the limits below keep choosing the same ones.
        let marked: [PodView] = pods.filter { $0.replacement != nil }.sorted { $0.uid < $1.uid }
        for pod in marked + pods.filter({ $0.replacement == nil }) where pod.isActive {
            // A drain or a shutdown that has asked for a serving pod still needs its answer.
            let isAsked: Bool = pod.replacementCause == .request && pod.isReady && timeLeft(for: pod) > 0
            // The limit ends the creation of pods if each replacement lands on a lost node too.
            let wait: Int64? = !isAsked && leaving.count / 2 < wanted ? rules.waitAfterLoss(pod) : nil
            if wait == 0 || (wait != nil && pod.replacementCause?.followsLoss == true) {
                leaving.append(pod)
                if pod.replacementCause != .nodeLost { marks += Self.ask(for: pod, .nodeLost, now: now) }
                continue
            }
            if let wait { answers.append(.requeue(milliseconds: wait)) }
            others.append(pod)
        }
        // A set that is scaled down needs no replacement for the pods that it has too many.
        let asked: [PodView] = others.filter { $0.replacementCause == .request && rules.mayOverlap($0) }
        let granted: Set<String> = Set(asked.prefix(Int(clamping: max(0, wanted))).map(\.uid))
        let counted: [PodView] = others.filter {
            $0.replacementCause == nil || ($0.replacementCause == .request && !granted.contains($0.uid))
        }
        // A replica without a node may need the place of a leaving one.
        let isSettled: Bool = counted.count { isAvailable($0) || $0.isUnschedulable } >= wanted
        for pod in others {
            decide(pod, isGranted: granted.contains(pod.uid), isSettled: isSettled, isWanted: wanted > 0)
        }
        for pod in pods where pod.isBeingDeleted && pod.replacement == .awaited && isSettled {
            answers.append(Self.set(Replacement.ready.condition, of: pod))
        }
    }

    private mutating func decide(_ pod: PodView, isGranted: Bool, isSettled: Bool, isWanted: Bool) {
        let isPending: Bool
        switch pod.replacementCause {
        case nil: return staying.append(pod)
        case .nodeLost where isWanted && !pod.isReady:
            leaving.append(pod)
            return marks += Self.ask(for: pod, .nodeReturned, now: now)
        case .nodeLost, .nodeReturned: isPending = isWanted && !pod.isReady
        case .spread: isPending = isWanted && !isSettled
        case .request: isPending = true
        }
        guard isPending, timeLeft(for: pod) > 0 else {
            staying.append(pod)
            return rejoining.append(pod)
        }
        answers.append(.requeue(milliseconds: timeLeft(for: pod)))
        if pod.replacementCause != .request || isGranted { leaving.append(pod) } else { staying.append(pod) }
        if pod.replacementCause == .request, pod.replacement == .awaited, isSettled || !isGranted {
            answers.append(Self.set(Replacement.ready.condition, of: pod))
        }
    }

    private func timeLeft(for pod: PodView) -> Int64 {
        Self.patienceMilliseconds &- abs(now &- pod.replacementAskedAt)
    }

    /// The changes that end the surplus pods. If a replacement has caused the surplus, they serve until all nodes have
    /// taken them out of their Services.
    func endings(of surplus: [PodView]) -> [Change] {
        let deletions: [Change] = surplus.map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }
        guard !rejoining.isEmpty else { return surplus.isEmpty ? [] : [.inParallel(deletions)] }
        let ended: Set<String> = Set(surplus.map(\.uid))
        let lists: [[Change]] = [
            surplus.filter { $0.isReady || $0.replacement != nil }.map {
                Self.set(Replacement.ready.condition, of: $0)
            },
            deletions, rejoining.filter { !ended.contains($0.uid) }.map(Self.withdrawal)
        ]
        return lists.filter { !$0.isEmpty }.map { .inParallel($0) }
    }

    /// Deletes the replicas that a kubelet has ended or refused for a shutdown. They hold nothing that tells of a fault.
    static func removals(among pods: [PodView]) -> [Change] {
        pods.filter {
            $0.isFinished && !$0.isBeingDeleted && [Replacement.shutdownReason, "NodeShutdown"].contains($0.reason)
        }
        .map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }
    }

    /// Makes the pod's set start another replica beside it.
    static func ask(for pod: PodView, _ cause: ReplacementCause, now: Int64) -> [Change] {
        var condition: JSON = Replacement.awaited.condition
        (condition["reason"], condition["lastTransitionTime"]) = (
            .string(cause.rawValue), .string(Timestamp.seconds(now))
        )
        let event: [Change] = cause.explanation(node: pod.nodeName).map { [.event(pod, cause.rawValue, $0)] } ?? []
        return [set(condition, of: pod)] + event
    }

    static func withdrawal(for pod: PodView) -> Change {
        set(["type": .string(Replacement.conditionType), "$patch": "delete"], of: pod)
    }

    private static func set(_ condition: JSON, of pod: PodView) -> Change {
        .patch(.pods, Target(pod), subresource: "status", .strategic, ["status": ["conditions": [condition]]])
    }
}
