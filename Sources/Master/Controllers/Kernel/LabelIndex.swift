// Index entries for looking up the pods that a selector matches, and the objects whose selector matches a pod, without
// scanning the namespace. An entry covers only one label, so the caller must still apply the full selector to the
// results.

import API

enum LabelIndex {
    /// The index entries for an object with these labels.
    static func entries(_ labels: [String: String], in namespace: String) -> [String] {
        labels.map { "label:\(namespace)/\($0.key)=\($0.value)" }
    }

    /// The entries of the labels that the selector requires.
    static func entries(requiredBy selector: MatchSelector, in namespace: String) -> [String] {
        (selector.requirements ?? []).filter { $0.operation == .in && $0.values.count == 1 }.map {
            "label:\(namespace)/\($0.key)=\($0.values[0])"
        }
    }

    /// The index entry for an object that has a selector. It is based on one label that the selector requires, if there
    /// is such a label. Returns nil if the selector matches nothing.
    /// Without such a label the entry is `selects:NAMESPACE/`, which `maybeSelecting` includes in every lookup.
    static func entry(for selector: MatchSelector, in namespace: String) -> String? {
        guard let requirements = selector.requirements else { return nil }
        let label = requirements.first { $0.operation == .in && $0.values.count == 1 }
        return "selects:\(namespace)/\(label.map { "\($0.key)=\($0.values[0])" } ?? "")"
    }

    /// Parses the plain label map that Services and ReplicationControllers use as their selector. An empty map matches
    /// nothing.
    static func labelMapSelector(_ selector: JSON?) -> MatchSelector {
        guard let selector, selector.object?.isEmpty == false else { return MatchSelector(requirements: nil) }
        return MatchSelector(["matchLabels": selector])
    }
}

extension IndexedCache where Value == JSON {
    /// Creates a cache of objects that is indexed by their `spec.selector`. Set `isLabelMap` if that selector is a
    /// plain label map.
    static func indexedBySelector(
        _ registry: CacheRegistry, _ scope: InformerScope, isLabelMap: Bool = false
    ) -> IndexedCache<JSON> {
        .wholeObjects(registry, scope) { json in
            let selectorJSON = json["spec", "selector"]
            let selector = isLabelMap ? LabelIndex.labelMapSelector(selectorJSON) : MatchSelector(selectorJSON)
            let entry = LabelIndex.entry(for: selector, in: json.namespace)
            return IndexedCache<JSON>.byNamespaceAndOwner(json) + [entry].compactMap { $0 }
        }
    }

    /// Returns the objects of a namespace whose selector may match these labels.
    func maybeSelecting(_ labels: [String: String], in namespace: String) -> [JSON] {
        if isEmpty { return [] }
        return values("selects:\(namespace)/") + labels.flatMap { values("selects:\(namespace)/\($0.key)=\($0.value)") }
    }
}
