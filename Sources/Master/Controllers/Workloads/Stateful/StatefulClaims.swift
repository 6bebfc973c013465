// The PersistentVolumeClaims of a StatefulSet's pods: their names and owners. The retention policy is implemented with
// owner references: a claim is owned by the StatefulSet, or by a pod that a scale-down removes, and is deleted with its
// owner. No I/O.

import API

struct StatefulClaims: Sendable {
    static let resource = GroupVersionResource("", "v1", "persistentvolumeclaims")
    private static let podKind = GroupVersionKind("", "v1", "Pod")

    let set: JSON
    private let templates: [JSON]
    private let lookUpClaim: @Sendable (String) -> JSON?
    private let deletesWithSet: Bool
    private let deletesWhenScaled: Bool

    /// `lookUpClaim` looks up a claim by name in the StatefulSet's namespace.
    init(_ set: JSON, _ lookUpClaim: @escaping @Sendable (String) -> JSON?) {
        self.set = set
        self.lookUpClaim = lookUpClaim
        templates = set["spec", "volumeClaimTemplates"]?.elements ?? []
        let policy = set["spec", "persistentVolumeClaimRetentionPolicy"]
        deletesWithSet = policy?["whenDeleted"] == "Delete"
        deletesWhenScaled = policy?["whenScaled"] == "Delete"
    }

    private func name(_ template: JSON, _ ordinal: Int64) -> String { "\(template.name)-\(set.name)-\(ordinal)" }

    /// The claims of a pod as volumes, by the names of the templates.
    func volumes(_ ordinal: Int64) -> [JSON] {
        templates.map {
            [
                "name": .string($0.name),
                "persistentVolumeClaim": ["claimName": .string(name($0, ordinal))]
            ]
        }
    }

    /// Returns the claims to create for a pod. Returns nil if the pod must wait because one of its claims is being
    /// deleted, or is about to be deleted with an earlier pod.
    func missing(_ ordinal: Int64) -> [JSON]? {
        var missing: [JSON] = []
        for template in templates {
            let name = name(template, ordinal)
            guard let existing = lookUpClaim(name) else {
                missing.append(makeClaim(template, name))
                continue
            }
            let pod = "\(set.name)-\(ordinal)"
            let isStale = existing.ownerReferences.contains { $0["kind"] == "Pod" && $0["name"]?.string == pod }
            if existing.isBeingDeleted || (deletesWhenScaled && isStale) { return nil }
        }
        return missing
    }

    private func makeClaim(_ template: JSON, _ name: String) -> JSON {
        var labels = template["metadata", "labels"]?.stringMap ?? [:]
        labels.merge(set["spec", "selector", "matchLabels"]?.stringMap ?? [:]) { $1 }
        var claim: JSON = ["apiVersion": "v1", "kind": "PersistentVolumeClaim"]
        claim["metadata"] = template["metadata"] ?? [:]
        claim["metadata", "name"] = .string(name)
        claim["metadata", "namespace"] = .string(set.namespace)
        claim["metadata", "labels"] = JSON(labels)
        claim["spec"] = template["spec"]
        return claim
    }

    /// Updates those claims of a pod whose owner references do not match the retention policy. `isCondemned` means that
    /// a scale-down removes the pod.
    func ownerUpdates(_ pod: PodView, _ ordinal: Int64, isCondemned: Bool) -> [Change] {
        templates.compactMap { template in
            guard var claim = lookUpClaim(name(template, ordinal)), !claim.isBeingDeleted,
                let owners = owners(of: claim, pod, isCondemned: isCondemned)
            else { return nil }
            claim["metadata", "ownerReferences"] = owners.isEmpty ? JSON?.none : .array(owners)
            return .update(Self.resource, claim)
        }
    }

    /// Returns the owner references that a claim should have. Returns nil if they are already correct, or if they refer
    /// to an earlier StatefulSet or pod of the same name.
    private func owners(of claim: JSON, _ pod: PodView, isCondemned: Bool) -> [JSON]? {
        func isOurs(_ owner: JSON) -> Bool {
            (owner["kind"] == "StatefulSet" && owner["name"]?.string == set.name)
                || (owner["kind"] == "Pod" && owner["name"]?.string == pod.name)
        }
        let all = claim.ownerReferences
        let ours = all.filter(isOurs)
        let others = all.filter { !isOurs($0) }
        guard ours.allSatisfy({ [set.uid, pod.uid].contains($0["uid"]?.string ?? "") }) else { return nil }
        var wanted: [JSON] = []
        // A claim that has another controller gets no owner from this set.
        if !others.contains(where: { $0["controller"] == true }) {
            if deletesWhenScaled && isCondemned {
                // `controllerReference` reads only the name and the UID, so this stands in for the pod's object.
                let owner: JSON = ["metadata": ["name": .string(pod.name), "uid": .string(pod.uid)]]
                wanted = [owner.controllerReference(Self.podKind)]
            } else if deletesWithSet {
                wanted = [set.controllerReference(StatefulPlan.kind)]
            }
        }
        let isCorrect =
            ours.count == wanted.count
            && zip(ours, wanted).allSatisfy { $0["uid"] == $1["uid"] && $0["controller"] == true }
        return isCorrect ? nil : others + wanted
    }
}
