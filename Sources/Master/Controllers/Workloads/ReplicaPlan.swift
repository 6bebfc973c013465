// The controller logic of ReplicaSets and ReplicationControllers: adopts and releases pods by label, creates and
// deletes pods to match `replicas`, and writes the status. The two kinds differ only in names and selector syntax. No
// I/O: the time is an argument.

import API

/// The two kinds that keep replicas.
package struct ReplicaKind: Sendable, Hashable {
    package var resource: GroupVersionResource
    package var kind: GroupVersionKind

    package static let replicaSet = ReplicaKind(
        resource: .replicaSets, kind: GroupVersionKind("apps", "v1", "ReplicaSet"))
    package static let replicationController = ReplicaKind(
        resource: .replicationControllers, kind: GroupVersionKind("", "v1", "ReplicationController"))

    func selector(of object: JSON) -> MatchSelector {
        // A ReplicationController, which is in the core group, has a plain label map as its selector.
        guard kind.group.isEmpty else { return MatchSelector(object["spec", "selector"]) }
        return MatchSelector(object["spec", "selector"].map { ["matchLabels": $0] })
    }
}

/// The changes for one ReplicaSet or ReplicationController.
package struct ReplicaPlan: Sendable {
    /// The maximum number of pods to create or delete in one round.
    static let burstMax = 500

    let kind: ReplicaKind
    let object: JSON
    let now: Int64
    private let rules: ReplacementRules

    package init(_ kind: ReplicaKind, _ object: JSON, now: Int64, rules: ReplacementRules? = nil) {
        self.rules = rules ?? ReplacementRules(of: object)
        self.kind = kind
        self.object = object
        self.now = now
    }

    /// `pods` are the object's own pods and the orphans that it might adopt. `siblings` are the pods of other
    /// ReplicaSets with the same owner. `failure` is the API server's message if creating or deleting a pod has just
    /// failed.
    package func changes(_ pods: [PodView], siblings: [PodView] = [], failure: String? = nil) -> [Change] {
        let ownership = ControllerRefManager(
            owner: object, resource: kind.resource, kind: kind.kind, selector: kind.selector(of: object))
        let alive = pods.filter { !$0.isFinished }
        var changes = ownership.changes(alive)
        let owned = alive.filter(ownership.ownsOrAdopts)
        let activePods = owned.filter { !$0.isBeingDeleted }
        let lineage = ReplicaLineage(activePods)
        var replicas = LeavingReplicas(lineage, rules: rules, minReadySeconds: minReadySeconds, now: now)
        let counted: [PodView] = lineage.originals.map(replicas.serving)
        let settled: Int = counted.count { $0.isAvailable(minReadySeconds, now: now) || $0.isUnschedulable }
        replicas.release(deleted: owned.filter(\.isBeingDeleted), isComplete: settled >= wanted)
        changes += object.isBeingDeleted ? replicas.changes : scale(lineage.originals, &replicas, siblings: siblings)
        changes += status(counted, terminating: owned.count - activePods.count, failure: failure)
        if minReadySeconds > 0, let wait = nextAvailable(activePods) { changes.append(.requeue(milliseconds: wait)) }
        return changes + LeavingReplicas.removals(among: pods.filter { $0.owner?.uid == object.uid })
    }

    private var wanted: Int64 { object.number("spec", "replicas", or: 1) }
    private var minReadySeconds: Int64 { object.number("spec", "minReadySeconds") }

    /// Matches the number of `originals` to `replicas` as Kubernetes does, and gives those that leave a replacement.
    private func scale(_ originals: [PodView], _ replicas: inout LeavingReplicas, siblings: [PodView]) -> [Change] {
        let missing = wanted &- Int64(originals.count)
        let surplus = Int(clamping: max(0, 0 &- missing))
        var ordered: [PodView] = originals
        if surplus > 0 {
            // As in Kubernetes, a crowded node counts only for a set that has an owner.
            let related = object.controllerReference == nil ? [] : originals + ReplicaLineage.originals(among: siblings)
            ordered = DeletionOrder.sorted(originals, related: related, now: now) { replicas.serving(for: $0).isReady }
        }
        replicas.scaleDown(Array(ordered.prefix(min(surplus, Self.burstMax))))
        for pod in ordered.dropFirst(surplus) { replicas.keep(pod) }
        guard missing > 0 || !replicas.missing.isEmpty else { return replicas.changes }
        let replacements: [Change] = replicas.missing.prefix(Self.burstMax).map(creation)
        let others = Array(repeating: creation(replacing: []), count: Int(min(max(0, missing), Int64(Self.burstMax))))
        return replicas.changes + [replacements, others].filter { !$0.isEmpty }.map { .inParallel($0) }
    }

    private func creation(replacing originals: [PodView]) -> Change {
        var pod: JSON = PodTemplate.pod(of: object, kind.kind)
        // A template that was copied from a replacement has the annotation too.
        if !originals.isEmpty || pod.annotations[Replacement.annotation] != nil {
            let names: String = originals.map(\.name).joined(separator: ",")
            pod["metadata", "annotations", Replacement.annotation] = originals.isEmpty ? nil : .string(names)
        }
        return .create(.pods, pod)
    }

    private func status(_ activePods: [PodView], terminating: Int, failure: String?) -> [Change] {
        var status: JSON = ["replicas": .int(Int64(activePods.count))]
        let templateLabels = object["spec", "template", "metadata", "labels"]?.stringMap ?? [:]
        let labelled = activePods.count { pod in templateLabels.allSatisfy { pod.labels[$0.key] == $0.value } }
        let available = activePods.filter { $0.isAvailable(minReadySeconds, now: now) }.count
        func set(_ key: String, _ count: Int) { if count > 0 { status[key] = .int(Int64(count)) } }
        set("fullyLabeledReplicas", labelled)
        set("readyReplicas", activePods.count { $0.isReady })
        set("availableReplicas", available)
        if kind == .replicaSet { status["terminatingReplicas"] = .int(Int64(terminating)) }
        status["observedGeneration"] = .int(object.generation)
        let conditions = conditions(activePods, failure)
        if !conditions.isEmpty { status["conditions"] = .array(conditions) }
        var changes: [Change] = []
        if status.withoutEmptyFields != (object["status"] ?? .null).withoutEmptyFields {
            var new = object
            new["status"] = status
            changes.append(.updateStatus(kind.resource, new))
        }
        return changes
    }

    private func conditions(_ activePods: [PodView], _ failure: String?) -> [JSON] {
        var list = object["status", "conditions"]?.elements ?? []
        if let failure {
            let reason = wanted < Int64(activePods.count) ? "FailedDelete" : "FailedCreate"
            Conditions.set(&list, Conditions.make("ReplicaFailure", "True", reason, failure, now: now))
        } else {
            Conditions.remove(&list, "ReplicaFailure")
        }
        return list
    }

    /// How long until the next ready pod counts as available.
    private func nextAvailable(_ activePods: [PodView]) -> Int64? {
        activePods.filter { $0.isReady && !$0.isAvailable(minReadySeconds, now: now) }
            .map { max(1, $0.readySince &+ minReadySeconds &* 1000 &- now) }.min()
    }
}

/// The ownership of pods: a controller adopts orphans that match its selector and releases its own pods that no longer
/// do.
struct ControllerRefManager {
    let owner: JSON
    let resource: GroupVersionResource
    let kind: GroupVersionKind
    let selector: MatchSelector

    /// Whether the pod belongs to the controller, either already or once it is adopted.
    func ownsOrAdopts(_ pod: PodView) -> Bool {
        if let uid = pod.owner?.uid { return uid == owner.uid && selector.matches(pod.labels) }
        return adopts(pod)
    }

    private func adopts(_ pod: PodView) -> Bool {
        pod.owner == nil && selector.matches(pod.labels) && !pod.isBeingDeleted && !owner.isBeingDeleted
    }

    func changes(_ pods: [PodView]) -> [Change] {
        let adoptions = pods.filter(adopts).map { pod -> Change in
            .patch(.pods, Target(pod), .strategic, Self.adoption(owner, kind, uid: pod.uid))
        }
        let keepsTerminating: Bool = resource == .replicaSets || resource == .replicationControllers
        let releases = pods.filter {
            $0.owner?.uid == owner.uid && !selector.matches($0.labels) && !($0.isBeingDeleted && keepsTerminating)
        }.map { pod -> Change in .patch(.pods, Target(pod), .strategic, Self.release(owner, uid: pod.uid)) }
        return (adoptions.isEmpty ? [] : [Self.confirmation(of: owner, resource)]) + adoptions + releases
    }

    /// An owner that is being deleted must not adopt, or the garbage collector would delete the adopted pods with it.
    static func confirmation(of owner: JSON, _ resource: GroupVersionResource) -> Change {
        .require(.alive(resource, Target(owner)))
    }

    /// The strategic merge patch that makes `owner` the controller of an object. `uid` is that object's UID, so that
    /// the patch fails on a newer object of the same name.
    static func adoption(_ owner: JSON, _ kind: GroupVersionKind, uid: String) -> JSON {
        ["metadata": ["ownerReferences": [owner.controllerReference(kind)], "uid": .string(uid)]]
    }

    /// The strategic merge patch that removes the reference to `owner` from the object with this `uid`.
    static func release(_ owner: JSON, uid: String) -> JSON {
        ["metadata": ["ownerReferences": [["$patch": "delete", "uid": .string(owner.uid)]], "uid": .string(uid)]]
    }
}

/// A pod made from a controller's template.
enum PodTemplate {
    /// `prefix` replaces the owner's name in the pod's `generateName`.
    static func pod(of owner: JSON, _ kind: GroupVersionKind, prefix: String? = nil) -> JSON {
        let template = owner["spec", "template"] ?? .null
        var metadata: JSON = [
            "generateName": .string("\(prefix ?? String(owner.name.prefix(240)))-"),
            "namespace": .string(owner.namespace)
        ]
        for field in ["labels", "annotations", "finalizers"] { metadata[field] = template["metadata", field] }
        metadata["ownerReferences"] = [owner.controllerReference(kind)]
        return ["apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"] ?? [:]]
    }
}

/// The order in which pods are deleted in a scale-down.
enum DeletionOrder {
    /// Sorts pods for deletion. `related` are the pods of all sets with the same owner; a pod that shares its node with
    /// many of them is deleted earlier. `isServed` says whether the pod or its replacement is ready.
    static func sorted(
        _ pods: [PodView], related: [PodView], now: Int64, isServed: (PodView) -> Bool = \.isReady
    ) -> [PodView] {
        let perNode = Dictionary(related.filter { $0.isActive }.map { ($0.nodeName, Int64(1)) }, uniquingKeysWith: +)
        // The criteria of Kubernetes, the most important first; a lower value is deleted earlier: unscheduled, pending,
        // unready, low deletion cost, crowded node, recently ready, often restarted, young.
        func rank(_ pod: PodView) -> [Int64] {
            let phase: Int64 = pod.phase == "Pending" ? 0 : pod.phase == "Unknown" ? 1 : 2
            return [
                pod.nodeName.isEmpty ? 0 : 1, phase, pod.isReady ? 2 : isServed(pod) ? 1 : 0, pod.deletionCost,
                -(perNode[pod.nodeName] ?? 0),
                pod.isReady ? ageRank(now &- pod.readySince) : 0, -pod.restarts, ageRank(now &- pod.createdAt)
            ]
        }
        return pods.map { (rank: rank($0), pod: $0) }
            .sorted { $0.rank == $1.rank ? $0.pod.uid < $1.pod.uid : $0.rank.lexicographicallyPrecedes($1.rank) }
            .map(\.pod)
    }

    /// Returns the binary logarithm of an age in nanoseconds, so that pods of similar age rank equally.
    private static func ageRank(_ milliseconds: Int64) -> Int64 {
        // 2^43 milliseconds still fit into an Int64 as nanoseconds.
        let nanoseconds = min(max(0, milliseconds), 1 << 43) &* 1_000_000
        return Int64(Int64.bitWidth - nanoseconds.leadingZeroBitCount)
    }
}
