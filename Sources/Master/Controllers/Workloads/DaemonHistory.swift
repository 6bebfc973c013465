// The revision history of a DaemonSet: one ControllerRevision per pod template, the highest being the current one. No
// I/O.

import API

struct DaemonHistory: Sendable {
    let set: JSON
    /// The set's own revisions, the lowest revision number first.
    let owned: [JSON]
    /// The revision with the set's present pod template; nil if it has yet to be created.
    let current: JSON?
    private let orphans: [JSON]

    init(_ set: JSON, _ revisions: [JSON]) {
        self.set = set
        owned = revisions.filter { $0.controllerReference?["uid"]?.string == set.uid }
            .sorted { ($0.number("revision"), $0.name) < ($1.number("revision"), $1.name) }
        orphans = RevisionOwnership.orphans(revisions, for: set)
        let wanted = Self.data(set).comparableRevisionData
        current = owned.last { ($0["data"] ?? .null).comparableRevisionData == wanted }
    }

    /// Builds a revision's `data`: a patch that restores the pod template. Its keys are sorted, because clients compare
    /// the bytes.
    static func data(_ set: JSON) -> JSON {
        var template = set["spec", "template"] ?? [:]
        template["$patch"] = "replace"
        return JSON.object(["spec": ["template": template]]).sorted
    }

    /// Whether the current revision exists and no revision is left to adopt. Until then, pods cannot get their revision
    /// label and are not managed.
    var isUpToDate: Bool { current != nil && orphans.isEmpty }

    var currentHash: String { current?.labels[DaemonPlan.hashLabel] ?? "" }

    /// Whether the pod has the present template, by its revision hash or by the deprecated template generation.
    func isCurrent(_ pod: PodView) -> Bool {
        if pod.labels[DaemonPlan.hashLabel] == currentHash { return true }
        return pod.labels[DaemonPlan.generationLabel] == set.annotations[DaemonPlan.generationAnnotation]
            && pod.labels[DaemonPlan.generationLabel] != nil
    }

    /// Adopts orphans or creates the current revision, if needed. Otherwise gives that revision the highest number,
    /// which it lacks after a rollback, and deletes old revisions.
    func changes(pods: [PodView]) -> [Change] {
        if !orphans.isEmpty { return RevisionOwnership.adoptions(orphans, by: set, .daemonSets, DaemonPlan.kind) }
        let highest = owned.last?.number("revision") ?? 0
        let next = Revision.next(after: highest)
        guard let current else { return [.create(.controllerRevisions, makeRevision(next))] }
        var changes: [Change] = []
        if current.number("revision") < highest {
            var promoted = current
            promoted["revision"] = .int(next)
            changes.append(.update(.controllerRevisions, promoted))
        }
        return changes + surplus(pods)
    }

    private func makeRevision(_ revision: Int64) -> JSON {
        let hash = NameHash.template(set["spec", "template"] ?? .null, collisions: set["status", "collisionCount"]?.int)
        var labels = set["spec", "template", "metadata", "labels"] ?? [:]
        labels[DaemonPlan.hashLabel] = .string(hash)
        var metadata: JSON = [
            "name": .string("\(set.name)-\(hash)"), "namespace": .string(set.namespace), "labels": labels,
            "ownerReferences": [set.controllerReference(DaemonPlan.kind)]
        ]
        metadata["annotations"] = set["metadata", "annotations"]
        return [
            "apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": metadata, "data": Self.data(set),
            "revision": .int(revision)
        ]
    }

    /// Deletes the oldest revisions beyond `revisionHistoryLimit`, except those that a pod still uses.
    private func surplus(_ pods: [PodView]) -> [Change] {
        let live = Set(pods.compactMap { $0.labels[DaemonPlan.hashLabel] }).union([currentHash])
        let old = owned.filter { $0.name != current?.name }
        let unused = old.filter { !live.contains($0.labels[DaemonPlan.hashLabel] ?? "") }
        let limit = Int(clamping: max(0, set.number("spec", "revisionHistoryLimit", or: 10)))
        return unused.prefix(max(0, old.count - limit)).map {
            // Delete only the cached version, because a rollback may have updated the revision since.
            .delete(
                .controllerRevisions, Target($0), DeleteOptions(uid: $0.uid, resourceVersion: $0.resourceVersion))
        }
    }
}
