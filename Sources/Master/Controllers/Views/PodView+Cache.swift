// Queries on the pod cache: pods by selector, by owner and by trait.
import API

/// The traits by which a new leader finds the pods that its loops must check. It is busy with the clients of the
/// failed master then, and a scan of 150,000 pods takes about 0.1 s for each loop.
enum PodTrait: String, CaseIterable {
    case trackedByJob, hasEphemeralVolumes, hasDeviceClaims, markedForDisruption, fenceable, leaving

    fileprivate var entry: String { "trait:\(rawValue)" }

    /// The index entries for the traits of a pod.
    static func entries(of pod: PodView) -> [String] {
        allCases.filter { trait in
            switch trait {
            case .trackedByJob: pod.isTracked
            case .leaving: pod.replacement != nil && pod.isActive
            case .fenceable: pod.isFenceable
            case .hasEphemeralVolumes: !pod.claims.ephemeral.isEmpty
            case .hasDeviceClaims: !pod.deviceClaims.isEmpty
            case .markedForDisruption: pod.markedForDisruptionAt != nil
            }
        }.map(\.entry)
    }
}

extension IndexedCache where Value == PodView {
    /// The pods with a trait, ordered by key.
    func all(_ trait: PodTrait) -> [PodView] { values(trait.entry) }

    /// The pods of a namespace that match a selector, ordered by key.
    func selected(by selector: MatchSelector, in namespace: String) -> [PodView] {
        guard let requirements = selector.requirements else { return [] }
        // The pods are indexed by each label. Scan those with the rarest required label, or else the whole namespace.
        let entries: [String] = LabelIndex.entries(requiredBy: selector, in: namespace)
        let candidates: [PodView] = values(underShortestOf: entries.isEmpty ? ["ns:\(namespace)"] : entries)
        let isExact: Bool = requirements.count == entries.count && entries.count <= 1
        return isExact ? candidates : candidates.filter { selector.matches($0.labels) }
    }

    /// The pods that `owner` controls, and the orphans that match its selector.
    package func ownedOrAdoptable(by owner: JSON, _ selector: MatchSelector) -> [PodView] {
        values("owner:\(owner.uid)") + selected(by: selector, in: owner.namespace).filter { $0.owner == nil }
    }
}
