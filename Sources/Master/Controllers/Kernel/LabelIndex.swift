// Index entries for looking up the pods that a selector matches, and the objects whose selector matches a pod, without
// scanning the namespace. An entry covers only one label, so the caller must still apply the full selector to the
// results.

import API

enum LabelIndex {
    /// The index entries for an object with these labels.
    static func entries(_ labels: [String: String], in namespace: String) -> [String] {
        labels.map { "label:\(namespace)/\($0.key)=\($0.value)" }
    }

    /// The index entry for an object that has a selector. It is based on one label that the selector requires, if there
    /// is such a label. Returns nil if the selector matches nothing.
    static func entry(picking selector: MatchSelector, in namespace: String) -> String? {
        guard let requirements = selector.requirements else { return nil }
        let label = requirements.first { $0.operation == .in && $0.values.count == 1 }
        return "picks:\(namespace)/\(label.map { "\($0.key)=\($0.values[0])" } ?? "")"
    }

    /// Parses the plain label map that Services and ReplicationControllers use as their selector. An empty map matches
    /// nothing.
    static func plain(_ selector: JSON?) -> MatchSelector {
        guard let selector, selector.object?.isEmpty == false else { return MatchSelector(requirements: nil) }
        return MatchSelector(["matchLabels": selector])
    }
}

extension Shelf where Value == JSON {
    /// Creates a cache of objects that is indexed by their `spec.selector`. Set `isPlain` if that selector is a plain
    /// label map.
    static func pickers(_ register: ShelfRegister, _ scope: InformerScope, isPlain: Bool = false) -> Shelf<JSON> {
        .trees(register, scope) { tree in
            let given = tree["spec", "selector"]
            let selector = isPlain ? LabelIndex.plain(given) : MatchSelector(given)
            let entry = LabelIndex.entry(picking: selector, in: tree.namespace)
            return Shelf<JSON>.byNamespaceAndOwner(tree) + [entry].compactMap { $0 }
        }
    }

    /// Returns the objects of a namespace whose selector may match these labels.
    func picking(_ labels: [String: String], in namespace: String) -> [JSON] {
        values("picks:\(namespace)/") + labels.flatMap { values("picks:\(namespace)/\($0.key)=\($0.value)") }
    }
}
