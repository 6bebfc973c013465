// The pod selectors of all autoscalers' targets. It finds the autoscalers that may select a pod without a scan, so that
// the check for overlaps costs the same however many autoscalers a namespace has. No I/O.

import API

package struct AutoscalerSelectors: Sendable {
    /// Each autoscaler's selector and its entry in `keysByEntry`, by `namespace/name`.
    private var selectors: [String: (selector: LabelSelector, entry: String)] = [:]
    /// The autoscalers under one label that their selector requires, or under their namespace if there is none.
    private var keysByEntry: [String: Set<String>] = [:]

    package init() {}

    /// Sets the selector of an autoscaler; nil removes it.
    package mutating func set(_ selector: LabelSelector?, of key: String) {
        guard selectors[key]?.selector != selector else { return }
        if let old = selectors.removeValue(forKey: key) {
            keysByEntry[old.entry]?.remove(key)
            if keysByEntry[old.entry]?.isEmpty == true { keysByEntry[old.entry] = nil }
        }
        guard let selector else { return }
        let namespace = Self.namespace(of: key)
        let entries = selector.requirements
            .filter { [.equals, .doubleEquals, .in].contains($0.op) && $0.values.count == 1 }
            .flatMap { LabelIndex.entries([$0.key: $0.values[0]], in: namespace) }
        // Many selectors may share a label, such as that of a Helm release, so the rarest one is used.
        let entry = entries.min { keysByEntry[$0]?.count ?? 0 < keysByEntry[$1]?.count ?? 0 } ?? namespace
        selectors[key] = (selector, entry)
        keysByEntry[entry, default: []].insert(key)
    }

    /// The selectors of the other autoscalers in the namespace of `key` that may match one of its pods, by key.
    package func others(than key: String, maybeSelecting pods: [JSON]) -> [String: LabelSelector] {
        let namespace = Self.namespace(of: key)
        let entries = Set(pods.flatMap { LabelIndex.entries($0.labels, in: namespace) } + [namespace])
        var found: [String: LabelSelector] = [:]
        for other in entries.flatMap({ keysByEntry[$0] ?? [] }) where other != key {
            found[other] = selectors[other]?.selector
        }
        return found
    }

    private static func namespace(of key: String) -> String { String(key.prefix { $0 != "/" }) }
}
