// Decides about the replicas of one set that are to leave their node (`Replacement`). Such a pod does not count, so the
// set starts another one beside it. Its condition then tells whoever has asked that the pod may end. No I/O.
import API

struct LeavingReplicas {
    /// A request for a pod that still runs lapses after this time, because whoever has asked may have stopped.
    private static let requestMilliseconds: Int64 = 180_000

    /// The active pods that count as replicas.
    let staying: [PodView]
    private(set) var changes: [Change] = []

    /// `pods` are those of the set that have not finished.
    init(_ pods: [PodView], wanted: Int64, now: Int64, mayOverlap: (PodView) -> Bool) {
        // A set that is scaled down needs no replacement for the pods that it has too many.
        let candidates = pods.filter { $0.isActive && $0.replacement != nil && mayOverlap($0) }
        let leaving = Set(candidates.map(\.uid).sorted().prefix(Int(clamping: max(0, wanted))))
        staying = pods.filter { $0.isActive && !leaving.contains($0.uid) }
        // A replica without a node may need the place of a leaving one.
        let isSettled = staying.count(where: { $0.isReady || $0.isUnschedulable }) >= wanted
        for pod in pods where pod.replacement != nil {
            let age = abs(now &- pod.replacementAskedAt)
            if pod.isActive, age >= Self.requestMilliseconds {
                changes.append(Self.set(["type": .string(Replacement.conditionType), "$patch": "delete"], of: pod))
                continue
            }
            if pod.isActive { changes.append(.requeue(milliseconds: Self.requestMilliseconds - age)) }
            if pod.replacement == .awaited, isSettled || (pod.isActive && !leaving.contains(pod.uid)) {
                changes.append(Self.set(Replacement.ready.condition, of: pod))
            }
        }
    }

    /// Deletes the replicas that a kubelet has ended or refused for a shutdown. They hold nothing that tells of a fault.
    static func removals(among pods: [PodView]) -> [Change] {
        pods.filter {
            $0.isFinished && !$0.isBeingDeleted && [Replacement.shutdownReason, "NodeShutdown"].contains($0.reason)
        }
        .map { .delete(.pods, Target($0), DeleteOptions(uid: $0.uid)) }
    }

    private static func set(_ condition: JSON, of pod: PodView) -> Change {
        .patch(.pods, Target(pod), subresource: "status", .strategic, ["status": ["conditions": [condition]]])
    }
}

extension Caches {
    /// Whether a second copy of the set's pod may run beside it. A Deployment forbids that with `Recreate` or without a
    /// surge, and so do fencing and a volume for one node.
    func mayOverlap(_ pod: PodView, of set: JSON) -> Bool {
        let isShared = pod.claims.named.allSatisfy { name in
            let modes = storage.claims.get("\(pod.namespace)/\(name)")?["spec", "accessModes"]?.elements ?? []
            return modes.contains("ReadWriteMany") || modes.contains("ReadOnlyMany")
        }
        guard isShared, !pod.isFenceable else { return false }
        guard let owner = Owner(set.controllerReference) else { return true }
        // The rules of another owner are unknown.
        guard owner.kind == "Deployment", let spec = deployments.get("\(set.namespace)/\(owner.name)")?["spec"] else {
            return false
        }
        let surge = spec["strategy", "rollingUpdate", "maxSurge"] ?? "25%"
        return spec["strategy", "type"] != "Recreate" && IntOrPercent.resolve(surge, of: 1, roundUp: true) > 0
    }
}
