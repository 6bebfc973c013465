// Creates a Deployment's new ReplicaSet, and maintains the revision numbers that `kubectl rollout` uses.

import API

extension DeploymentPlan {
    /// The maximum length of an object's name.
    private static let nameMax = 253
    /// The maximum number of entries in the `revision-history` annotation.
    private static let pastRevisionsMax = 100

    /// The event and the condition that report a refused ReplicaSet.
    static func reportCreateFailure(_ deployment: JSON, _ set: JSON, _ error: StatusError, now: Int64) -> [Change] {
        let reason = "ReplicaSetCreateError"
        let message = "Failed to create new replica set \(Go.quote(set.name)): \(error.message)"
        let event = Change.event(deployment, warning: true, reason, message)
        guard deployment.number("spec", "progressDeadlineSeconds", or: noDeadline) != noDeadline else { return [event] }
        var conditions = deployment["status", "conditions"]?.elements ?? []
        Conditions.set(&conditions, Conditions.make("Progressing", "False", reason, message, now: now, updated: true))
        guard conditions != deployment["status", "conditions"]?.elements else { return [event] }
        var object = deployment
        object["status", "conditions"] = .array(conditions)
        return [event, .updateStatus(.deployments, object)]
    }

    /// Gives the new ReplicaSet the highest revision number. With `mayCreate`, creates that ReplicaSet if it does not
    /// exist.
    /// `new` is the working copy of the ReplicaSet with the current template, and `old` holds those of the others.
    mutating func syncRevision(mayCreate: Bool) {
        let revision = Revision.next(after: old.map(\.revision).max() ?? 0)
        if var draft = new {
            annotate(&draft, revision, isNew: false)
            draft.object["spec", "minReadySeconds"] = deployment["spec", "minReadySeconds"]
            new = draft
            setOwnRevision(draft.revision)
            if hasDeadline && !conditions.contains(where: { $0["type"]?.string == "Progressing" }) {
                setProgressing("True", "FoundNewReplicaSet", "Found new replica set \"\(draft.name)\"")
            }
        } else if mayCreate {
            create(revision)
        }
    }

    /// Sets the revision annotation of the Deployment itself.
    private mutating func setOwnRevision(_ revision: Int64) {
        if deployment.annotations[Revision.annotation] != String(revision) {
            deployment["metadata", "annotations", Revision.annotation] = .string(String(revision))
        }
    }

    /// Sets `new` to a working copy of a ReplicaSet for the current template. It is created when the round finishes.
    private mutating func create(_ revision: Int64) {
        let collisions = deployment["status", "collisionCount"]?.int
        let hash = NameHash.template(deployment["spec", "template"] ?? .null, collisions: collisions)
        var template = deployment["spec", "template"] ?? [:]
        template["metadata", "labels", Revision.hashLabel] = .string(hash)
        var selector = deployment["spec", "selector"] ?? [:]
        selector["matchLabels", Revision.hashLabel] = .string(hash)
        var spec: JSON = ["replicas": 0, "selector": selector, "template": template]
        spec["minReadySeconds"] = deployment["spec", "minReadySeconds"]
        let set: JSON = [
            "apiVersion": "apps/v1", "kind": "ReplicaSet",
            "metadata": [
                "name": .string("\(deployment.name.prefix(Self.nameMax - 1 - hash.count))-\(hash)"),
                "namespace": .string(deployment.namespace),
                "labels": template["metadata", "labels"] ?? [:],
                "ownerReferences": [deployment.controllerReference(Self.kind)]
            ],
            "spec": spec
        ]
        var draft = ReplicaSetDraft(new: set)
        annotate(&draft, revision, isNew: true)
        new = draft
        let count = newSetReplicas()
        new?.object["spec", "replicas"] = .int(count)
        setOwnRevision(revision)
        if count > 0 { recordScalingEvent(draft.name, from: 0, to: count) }
        if hasDeadline { setProgressing("True", "NewReplicaSetCreated", "Created new replica set \"\(draft.name)\"") }
    }

    /// Copies the Deployment's annotations to a ReplicaSet and raises its revision. A replaced revision is added to its
    /// history.
    private func annotate(_ draft: inout ReplicaSetDraft, _ revision: Int64, isNew: Bool) {
        for (key, value) in deployment.annotations where !Revision.notInherited.contains(key) {
            draft.object["metadata", "annotations", key] = .string(value)
        }
        let before = draft.object.annotations[Revision.annotation]
        if (Int64(before ?? "") ?? 0) < revision {
            draft.object["metadata", "annotations", Revision.annotation] = .string(String(revision))
            if let before, !before.isEmpty {
                let pastRevisions =
                    (draft.object.annotations[Revision.history] ?? "").split(separator: ",").map(String.init) + [before]
                draft.object["metadata", "annotations", Revision.history] = .string(
                    pastRevisions.suffix(Self.pastRevisionsMax).joined(separator: ","))
            }
        }
        if isNew { annotateCounts(&draft) }
    }

    /// Records on a ReplicaSet the Deployment's replicas, without and with the surge. Later rounds use these
    /// annotations to notice a change of `spec.replicas` and to scale in proportion.
    func annotateCounts(_ draft: inout ReplicaSetDraft) {
        draft.object["metadata", "annotations", Revision.desired] = .string(String(replicas))
        draft.object["metadata", "annotations", Revision.maxReplicas] = .string(String(replicas + rolloutLimits.surge))
    }

    /// Deletes old sets without pods, beyond the history limit.
    mutating func pruneOldSets() {
        let limit = deployment.number("spec", "revisionHistoryLimit", or: 10)
        // `noDeadline` is `Int32.max`, which as a history limit means that all sets are kept.
        guard limit != Self.noDeadline else { return }
        let candidates = old.filter { !$0.object.isBeingDeleted }.sorted {
            ($0.revision, $0.name) < ($1.revision, $1.name)
        }
        guard Int64(candidates.count) > limit else { return }
        for draft in candidates.prefix(candidates.count - Int(max(0, limit))) {
            let set = draft.object
            guard draft.statusReplicas == 0, draft.replicas == 0,
                set.number("status", "observedGeneration") >= set.generation
            else { continue }
            // Delete only the cached version, because a user may have scaled the ReplicaSet up since.
            let options = DeleteOptions(uid: set.uid, resourceVersion: set.resourceVersion)
            changes.append(.delete(.replicaSets, Target(set), options))
            old.removeAll { $0.name == draft.name }
        }
    }
}
