// Queries on the pod cache: pods by selector, and pods by owner.
import API

extension IndexedCache where Value == PodView {
    /// The pods of a namespace that match a selector, ordered by key.
    func selected(by selector: MatchSelector, in namespace: String) -> [PodView] {
        guard let requirements = selector.requirements else { return [] }
        // The pods are indexed by each label. Scan those with the rarest required label, or else the whole namespace.
        let labels = requirements.filter { $0.operation == .in && $0.values.count == 1 }
        let entries = labels.map { "label:\(namespace)/\($0.key)=\($0.values[0])" }
        return values(underShortestOf: entries.isEmpty ? ["ns:\(namespace)"] : entries)
            .filter { selector.matches($0.labels) }
    }

    /// The pods that `owner` controls, and the orphans that match its selector.
    package func ownedOrAdoptable(by owner: JSON, _ selector: MatchSelector) -> [PodView] {
        values("owner:\(owner.uid)") + selected(by: selector, in: owner.namespace).filter { $0.owner == nil }
    }
}
