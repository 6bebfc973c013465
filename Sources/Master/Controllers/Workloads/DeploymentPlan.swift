// The Deployment controller's logic: finds the new ReplicaSet and decides how many replicas each one has. One run
// corresponds to one sync of Kubernetes' controller, and its writes trigger the next run. It edits working copies, and
// returns their differences from the originals as changes. No I/O.

import API

/// The annotations and the label with which a Deployment marks its ReplicaSets.
enum Revision {
    static let annotation = "deployment.kubernetes.io/revision"
    static let history = "deployment.kubernetes.io/revision-history"
    static let desired = "deployment.kubernetes.io/desired-replicas"
    static let maxReplicas = "deployment.kubernetes.io/max-replicas"
    static let hashLabel = "pod-template-hash"
    /// Annotations of a deployment that its ReplicaSets do not inherit.
    static let notInherited: Set<String> = [
        "kubectl.kubernetes.io/last-applied-configuration", annotation, history, desired, maxReplicas,
        "deprecated.deployment.rollback.to"
    ]

    /// The next revision number. Users can write any number, so it stops at `Int64.max`.
    static func next(after highest: Int64) -> Int64 { highest == .max ? highest : highest + 1 }
}

/// A working copy of a ReplicaSet. `original` is nil if the ReplicaSet has yet to be created.
struct ReplicaSetDraft {
    let original: JSON?
    var object: JSON

    init(existing: JSON) {
        original = existing
        object = existing
    }

    init(new: JSON) {
        original = nil
        object = new
    }

    var name: String { object.name }
    var replicas: Int64 { object.number("spec", "replicas", or: 1) }
    var statusReplicas: Int64 { object.number("status", "replicas") }
    var available: Int64 { object.number("status", "availableReplicas") }
    var ready: Int64 { object.number("status", "readyReplicas") }
    var revision: Int64 { Int64(object.annotations[Revision.annotation] ?? "") ?? 0 }
    /// The key for sorting by age: the creation time, then the name. A ReplicaSet that has yet to be created is the
    /// youngest.
    var age: (Int64, String) { (original == nil ? Int64.max : object.createdAt, name) }
}

/// The changes for one deployment.
package struct DeploymentPlan: Sendable {
    static let kind = GroupVersionKind("apps", "v1", "Deployment")
    /// The value with which Kubernetes switches off `progressDeadlineSeconds` and `revisionHistoryLimit`.
    static let noDeadline: Int64 = Int64(Int32.max)

    /// The cached Deployment. `deployment` is its working copy.
    let original: JSON
    let now: Int64
    let podsBySet: [String: [PodView]]
    var deployment: JSON
    /// The ReplicaSet with the current pod template. `old` holds the others, the oldest first.
    var new: ReplicaSetDraft?
    var old: [ReplicaSetDraft] = []
    var conditions: [JSON]
    var changes: [Change] = []
    var events: [Change] = []

    /// `sets` are the Deployment's own ReplicaSets and the orphans that it might adopt. `pods` holds the pods by the
    /// UID of their ReplicaSet.
    package static func changes(_ deployment: JSON, sets: [JSON], pods: [String: [PodView]], now: Int64) -> [Change] {
        var plan = DeploymentPlan(deployment, pods, now)
        plan.run(sets)
        return plan.changes + plan.events
    }

    private init(_ deployment: JSON, _ pods: [String: [PodView]], _ now: Int64) {
        original = deployment
        self.deployment = deployment
        self.now = now
        podsBySet = pods
        conditions = deployment["status", "conditions"]?.elements ?? []
    }

    var replicas: Int64 { deployment.number("spec", "replicas", or: 1) }
    var isPaused: Bool { deployment["spec", "paused"]?.bool ?? false }
    var isRolling: Bool { deployment["spec", "strategy", "type"]?.string != "Recreate" }
    var deadlineSeconds: Int64 { deployment.number("spec", "progressDeadlineSeconds", or: Self.noDeadline) }
    var hasDeadline: Bool { deadlineSeconds != Self.noDeadline }
    var all: [ReplicaSetDraft] { old + (new.map { [$0] } ?? []) }

    /// The resolved `maxSurge` and `maxUnavailable` of a rolling update. If both are 0, `maxUnavailable` counts as 1.
    var rolloutLimits: (surge: Int64, unavailable: Int64) {
        guard isRolling else { return (0, 0) }
        let settings = deployment["spec", "strategy", "rollingUpdate"]
        let surge = IntOrPercent.resolve(settings?["maxSurge"] ?? "25%", of: replicas, roundUp: true)
        let unavailable = IntOrPercent.resolve(settings?["maxUnavailable"] ?? "25%", of: replicas, roundUp: false)
        return (surge, min(surge == 0 && unavailable == 0 ? 1 : unavailable, max(replicas, 0)))
    }

    private mutating func run(_ sets: [JSON]) {
        let selector = MatchSelector(deployment["spec", "selector"])
        if selector.requirements?.isEmpty ?? true {
            events.append(
                .event(
                    deployment, warning: true, "SelectingAll",
                    "This deployment is selecting all pods. A non-empty selector is required."))
            return updateObservedGeneration()
        }
        guard let owned = claimReplicaSets(sets, selector) else { return }
        if deployment.isBeingDeleted {
            splitIntoNewAndOld(owned)
            return finish()
        }
        syncPausedCondition()
        splitIntoNewAndOld(owned)
        if isPaused || isScaling {
            syncRevision(mayCreate: false)
            scaleAll()
            if isPaused { pruneOldSets() }
            return finish()
        }
        if isRolling { stepRollingUpdate() } else { stepRecreate() }
        finish()
    }

    /// Sets `observedGeneration` although the controller can do nothing for this generation.
    private mutating func updateObservedGeneration() {
        guard original.number("status", "observedGeneration") < original.generation else { return }
        deployment["status", "observedGeneration"] = .int(original.generation)
        changes.append(.updateStatus(.deployments, deployment))
    }

    /// Adopts and releases ReplicaSets, and returns those that the Deployment owns. Returns nil after planning an
    /// adoption, which ends this round: an adopted ReplicaSet may have the current template, and creating another would
    /// replace its pods needlessly. The adoption triggers the next round.
    private mutating func claimReplicaSets(_ sets: [JSON], _ selector: MatchSelector) -> [JSON]? {
        var owned: [JSON] = []
        var adoptions: [Change] = []
        for set in sets {
            let owner = Owner(set.controllerReference)?.uid
            if owner == deployment.uid {
                if selector.matches(set.labels) {
                    owned.append(set)
                } else {
                    changes.append(
                        .patch(
                            .replicaSets, Target(set), .strategic,
                            ControllerRefManager.release(deployment, uid: set.uid)))
                }
            } else if owner == nil && selector.matches(set.labels) && !set.isBeingDeleted && !deployment.isBeingDeleted
            {
                adoptions.append(
                    .patch(
                        .replicaSets, Target(set), .strategic,
                        ControllerRefManager.adoption(deployment, Self.kind, uid: set.uid)))
            }
        }
        if adoptions.isEmpty { return owned }
        changes += [ControllerRefManager.confirmation(of: deployment, .deployments)] + adoptions
        return nil
    }

    /// Splits the sets into the one with the deployment's template (the oldest of several) and the others.
    private mutating func splitIntoNewAndOld(_ sets: [JSON]) {
        let wanted = Self.comparableTemplate(deployment["spec", "template"])
        let sorted = sets.map(ReplicaSetDraft.init(existing:)).sorted { $0.age < $1.age }
        for draft in sorted {
            if new == nil && Self.comparableTemplate(draft.object["spec", "template"]) == wanted {
                new = draft
            } else {
                old.append(draft)
            }
        }
    }

    /// The pod template without the hash label, which only a ReplicaSet's template has, and without empty fields.
    static func comparableTemplate(_ template: JSON?) -> JSON {
        var template = template ?? .null
        template["metadata", "labels", Revision.hashLabel] = nil
        let data: JSON = ["spec": ["template": template]]
        return data.comparableRevisionData["spec", "template"] ?? .null
    }

    /// Whether `spec.replicas` has changed: an active ReplicaSet's `desired-replicas` annotation has a different value.
    private var isScaling: Bool {
        all.contains { draft in
            guard draft.replicas > 0, let desired = Int64(draft.object.annotations[Revision.desired] ?? "") else {
                return false
            }
            return desired != replicas
        }
    }

    private mutating func syncPausedCondition() {
        guard hasDeadline else { return }
        let current = conditions.first { $0["type"]?.string == "Progressing" }
        let reason = current?["reason"]?.string
        if reason == "ProgressDeadlineExceeded" { return }
        if isPaused && reason != "DeploymentPaused" {
            setProgressing("Unknown", "DeploymentPaused", "Deployment is paused")
        } else if !isPaused && reason == "DeploymentPaused" {
            setProgressing("Unknown", "DeploymentResumed", "Deployment is resumed")
        }
    }

    mutating func setProgressing(_ status: String, _ reason: String, _ message: String) {
        Conditions.set(&conditions, Conditions.make("Progressing", status, reason, message, now: now, updated: true))
    }

    /// Emits the changes: sets first, then the deployment's status. The status update carries the revision annotation
    /// too: an update of the object itself would raise its generation.
    private mutating func finish() {
        for draft in all {
            if let original = draft.original {
                if original != draft.object { changes.append(.update(.replicaSets, draft.object)) }
            } else {
                changes.append(.create(.replicaSets, draft.object))
            }
        }
        syncStatus()
    }
}
