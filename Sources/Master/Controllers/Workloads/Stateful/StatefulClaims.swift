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
        if deletesWithSet, !claim.ownerReferences.contains(where: { $0["controller"] == true }) {
            let owners = claim.ownerReferences + [set.controllerReference(StatefulPlan.kind)]
            claim["metadata", "ownerReferences"] = .array(owners)
        }
        return claim
    }

    /// Gives the claims of an ordinal the owner with which the retention policy deletes them. `pod` is nil while the
    /// pod is being created. `isCondemned` means that a scale-down removes the pod.
    func adoptions(_ ordinal: Int64, _ pod: PodView?, isCondemned: Bool) -> [Change] {
        guard let owner = wantedOwner(pod, isCondemned: isCondemned) else { return [] }
        return updates(ordinal, pod, owner)
    }

    /// Removes the set and the pod from the owners of those claims that the retention policy keeps.
    func releases(_ ordinal: Int64, _ pod: PodView, isCondemned: Bool) -> [Change] {
        if case .some = wantedOwner(pod, isCondemned: isCondemned) { return [] }
        return updates(ordinal, pod, JSON?.none)
    }

    /// The owner reference that the retention policy demands; nil if the policy keeps the claims.
    private func wantedOwner(_ pod: PodView?, isCondemned: Bool) -> JSON? {
        if let pod, deletesWhenScaled && isCondemned {
            // `controllerReference` reads only the name and the UID, so this stands in for the pod's object.
            let owner: JSON = ["metadata": ["name": .string(pod.name), "uid": .string(pod.uid)]]
            return owner.controllerReference(Self.podKind)
        }
        return deletesWithSet ? set.controllerReference(StatefulPlan.kind) : JSON?.none
    }

    private func updates(_ ordinal: Int64, _ pod: PodView?, _ wanted: JSON?) -> [Change] {
        templates.compactMap { template in
            guard var claim = lookUpClaim(name(template, ordinal)), !claim.isBeingDeleted,
                let owners = owners(of: claim, ordinal, pod, wanted)
            else { return nil }
            claim["metadata", "ownerReferences"] = owners.isEmpty ? JSON?.none : .array(owners)
            return .update(Self.resource, claim)
        }
    }

    /// Returns the owner references that a claim should have. Returns nil if they are already correct, or if they refer
    /// to an earlier StatefulSet or pod of the same name.
    private func owners(of claim: JSON, _ ordinal: Int64, _ pod: PodView?, _ owner: JSON?) -> [JSON]? {
        func isOurs(_ owner: JSON) -> Bool {
            (owner["kind"] == "StatefulSet" && owner["name"]?.string == set.name)
                || (owner["kind"] == "Pod" && owner["name"]?.string == "\(set.name)-\(ordinal)")
        }
        let all = claim.ownerReferences
        let ours = all.filter(isOurs)
        let others = all.filter { !isOurs($0) }
        guard ours.allSatisfy({ [set.uid, pod?.uid].contains($0["uid"]?.string ?? "") }) else { return nil }
        var wanted: [JSON] = []
        // A claim that has another controller gets no owner from this set.
        if let owner, !others.contains(where: { $0["controller"] == true }) { wanted = [owner] }
        let isCorrect =
            ours.count == wanted.count
            && zip(ours, wanted).allSatisfy { $0["uid"] == $1["uid"] && $0["controller"] == true }
        return isCorrect ? nil : others + wanted
    }
}
