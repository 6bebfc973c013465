// The revision history of a StatefulSet: one ControllerRevision per pod template. Pods are updated to the latest
// revision; the "current" revision is the one that they had before the update began. No I/O.

import API

struct StatefulHistory: Sendable {
    static let revisionLabel = "controller-revision-hash"
    private static let hashLabel = "controller.kubernetes.io/hash"
    /// The maximum length of the StatefulSet's name within a revision's name.
    private static let nameMax = 223

    let set: JSON
    /// The set's own revisions, the lowest revision number first.
    private let revisions: [JSON]
    /// The newest revision that has the StatefulSet's current pod template.
    private let matching: JSON?
    private let orphans: [JSON]

    /// `revisions` are the StatefulSet's own revisions and the orphans that it might adopt.
    init(_ set: JSON, _ revisions: [JSON]) {
        self.set = set
        self.revisions = revisions.filter { $0.controllerReference?["uid"]?.string == set.uid }
            .sorted { ($0.number("revision"), $0.createdAt, $0.name) < ($1.number("revision"), $1.createdAt, $1.name) }
        orphans = RevisionOwnership.orphans(revisions, for: set)
        // A revision's `data` has the same form as for a DaemonSet: a patch that restores the pod template.
        let wanted = DaemonHistory.data(set).comparableRevisionData
        matching = self.revisions.last { ($0["data"] ?? .null).comparableRevisionData == wanted }
    }

    /// The revision to which pods are updated; nil until `changes` is carried out.
    var update: JSON? { orphans.isEmpty && matching?.name == revisions.last?.name ? matching : nil }

    /// The revision that the pods below the partition keep.
    var current: JSON? {
        revisions.first { $0.name == set["status", "currentRevision"]?.string } ?? update
    }

    /// The pod template that a revision holds.
    static func template(_ revision: JSON?) -> JSON {
        var template = revision?["data", "spec", "template"] ?? [:]
        template["$patch"] = nil
        return template
    }

    /// Adopts the revisions that an earlier set of the name left, then makes the template's revision the last one.
    func changes() -> [Change] {
        if !orphans.isEmpty { return RevisionOwnership.adoptions(orphans, by: set, .statefulSets, StatefulPlan.kind) }
        let next = Revision.next(after: revisions.last?.number("revision") ?? 0)
        guard var matching else { return [.create(.controllerRevisions, makeRevision(next))] }
        guard matching.name != revisions.last?.name else { return [] }
        matching["revision"] = .int(next)
        return [.update(.controllerRevisions, matching)]
    }

    private func makeRevision(_ revision: Int64) -> JSON {
        let collisions = set["status", "collisionCount"]?.int ?? 0
        let template = set["spec", "template"] ?? .null
        let hash = NameHash.template(template, collisions: collisions == 0 ? nil : collisions)
        var labels = template["metadata", "labels"] ?? [:]
        labels[Self.hashLabel] = .string(hash)
        var metadata: JSON = [
            "name": .string("\(set.name.prefix(Self.nameMax))-\(hash)"), "namespace": .string(set.namespace),
            "labels": labels, "ownerReferences": [set.controllerReference(StatefulPlan.kind)]
        ]
        metadata["annotations"] = set["metadata", "annotations"]
        return [
            "apiVersion": "apps/v1", "kind": "ControllerRevision", "metadata": metadata,
            "data": DaemonHistory.data(set), "revision": .int(revision)
        ]
    }

    /// Deletes the old revisions that no pod has, beyond `revisionHistoryLimit`; a negative limit keeps all.
    func surplus(_ pods: [PodView]) -> [Change] {
        let limit = set.number("spec", "revisionHistoryLimit", or: 10)
        guard limit >= 0 else { return [] }
        let live = Set(pods.compactMap { $0.labels[Self.revisionLabel] } + [current, update].compactMap { $0?.name })
        let unused = revisions.filter { !live.contains($0.name) }
        return unused.prefix(max(0, unused.count - Int(clamping: limit))).map {
            .delete(
                .controllerRevisions, Target($0), DeleteOptions(uid: $0.uid, resourceVersion: $0.resourceVersion))
        }
    }
}
