// Finds the best PersistentVolume for a claim: the smallest one that satisfies it and is reachable from the node of its
// first pod. No I/O.

import API

/// Compares claims with volumes.
enum VolumeMatch {
    static func requestedStorage(_ claim: JSON) -> Quantity {
        Quantity(claim["spec", "resources", "requests", "storage"]) ?? .zero
    }

    static func capacity(_ volume: JSON) -> Quantity { Quantity(volume["spec", "capacity", "storage"]) ?? .zero }

    /// Whether the volume's `claimRef` refers to the claim. A reference without a UID matches by name alone.
    static func isReserved(_ volume: JSON, for claim: JSON) -> Bool {
        guard let reference = volume["spec", "claimRef"] else { return false }
        let uid = reference["uid"]?.string ?? ""
        return reference["namespace"]?.string == claim.namespace && reference["name"]?.string == claim.name
            && (uid.isEmpty || uid == claim.uid)
    }

    /// Returns the reason why a volume does not satisfy a claim, or nil if it does. A volume that is reserved for the
    /// claim may have another class, because a claim without a class gets the default one.
    static func problem(_ volume: JSON, _ claim: JSON) -> String? {
        if capacity(volume) < requestedStorage(claim) { return "requested PV is too small" }
        if volume.storageClassName != claim.storageClassName && !isReserved(volume, for: claim) {
            return "storageClassName does not match"
        }
        let modes = volume["spec", "accessModes"]?.elements ?? []
        if !(claim["spec", "accessModes"]?.elements ?? []).allSatisfy(modes.contains) {
            return "incompatible accessMode"
        }
        if volumeMode(volume) != volumeMode(claim) { return "incompatible volumeMode" }
        return attributesClassName(volume) == attributesClassName(claim)
            ? nil : "volumeAttributesClassName does not match"
    }

    private static func volumeMode(_ object: JSON) -> String { object["spec", "volumeMode"]?.string ?? "Filesystem" }
    private static func attributesClassName(_ object: JSON) -> String {
        object["spec", "volumeAttributesClassName"]?.string ?? ""
    }

    /// Whether the volume's node affinity matches a node.
    static func isReachable(_ volume: JSON, from node: String, labels: [String: String]) -> Bool {
        guard let terms = volume["spec", "nodeAffinity", "required", "nodeSelectorTerms"]?.array else { return true }
        return terms.contains { NodeTerm($0).matches(name: node, labels: labels) }
    }

    /// Returns the smallest free volume that satisfies the claim. If the scheduler has selected a `node`, the volume
    /// must be accessible from it.
    static func best(for claim: JSON, _ volumes: [JSON], on node: NodeView?) -> JSON? {
        let selector = claim["spec", "selector"].map { MatchSelector($0) }
        let fitting = volumes.filter { volume in
            volume["spec", "claimRef"] == nil && !volume.isBeingDeleted && problem(volume, claim) == nil
                && ["Available", "Pending"].contains(volume["status", "phase"]?.string ?? "Pending")
                && (selector?.matches(volume.labels) ?? true)
                && (node.map { isReachable(volume, from: $0.name, labels: $0.labels) } ?? true)
        }
        return fitting.min { left, right in
            let (first, second) = (capacity(left), capacity(right))
            return first == second ? left.name < right.name : first < second
        }
    }
}
