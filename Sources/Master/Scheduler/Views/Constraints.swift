// A pod's placement constraints: node selector, node and pod affinity, and topology spread. They are parsed once, when
// the pod enters the scheduler's cache.

import API

/// A term of pod affinity or anti-affinity.
package struct PodAffinityTerm: Sendable, Hashable {
    package var selector: MatchSelector
    package var namespaces: Set<String>
    /// Selects namespaces in addition to `namespaces`; nil selects none.
    package var namespaceSelector: MatchSelector?
    package var topologyKey: String

    /// `namespace` and `labels` are those of the pod that has the term. `narrowed` adds a requirement for each listed
    /// key, with the value of the pod's own label.
    init(_ json: JSON, namespace: String, labels: [String: String]) {
        selector = MatchSelector(json["labelSelector"])
            .narrowed(by: json["matchLabelKeys"], of: labels)
            .narrowed(by: json["mismatchLabelKeys"], of: labels, .notIn)
        namespaces = Set((json["namespaces"]?.elements ?? []).compactMap(\.string))
        namespaceSelector = json["namespaceSelector"]?.object.map { .init(.object($0)) }
        if namespaces.isEmpty && namespaceSelector == nil { namespaces = [namespace] }
        topologyKey = json["topologyKey"]?.string ?? ""
    }

    /// Whether the term's selectors match `pod`.
    func matches(_ pod: SchedulingPod, _ namespaceLabels: [String: [String: String]]) -> Bool {
        let matchesNamespace =
            namespaces.contains(pod.namespace)
            || (namespaceSelector?.matches(namespaceLabels[pod.namespace] ?? [:]) ?? false)
        return matchesNamespace && selector.matches(pod.labels)
    }
}

/// A preferred term and its weight.
package struct Weighted<Term: Sendable>: Sendable {
    package var weight: Int64
    package var term: Term
}

/// A topology spread constraint.
package struct SpreadConstraint: Sendable {
    package var maxSkew: Int64
    package var topologyKey: String
    /// Whether `whenUnsatisfiable` is `DoNotSchedule`.
    package var isHard: Bool
    package var selector: MatchSelector
    package var minDomains: Int
    /// Whether `nodeAffinityPolicy` is `Honor`.
    package var honoursAffinity: Bool
    /// Whether `nodeTaintsPolicy` is `Honor`.
    package var honoursTaints: Bool

    /// `labels` are those of the pod that has the constraint; they supply the values for `matchLabelKeys`.
    init(_ json: JSON, labels: [String: String]) {
        maxSkew = max(1, json["maxSkew"]?.int ?? 1)
        topologyKey = json["topologyKey"]?.string ?? ""
        isHard = json["whenUnsatisfiable"]?.string != "ScheduleAnyway"
        selector = MatchSelector(json["labelSelector"]).narrowed(by: json["matchLabelKeys"], of: labels)
        minDomains = Int(clamping: json["minDomains"]?.int ?? 1)
        honoursAffinity = json["nodeAffinityPolicy"]?.string != "Ignore"
        honoursTaints = json["nodeTaintsPolicy"]?.string == "Honor"
    }
}

/// A pod's required and preferred placement constraints.
package struct Constraints: Sendable {
    package var nodeSelector: [String: String]
    /// The required node affinity, of which one term must match; nil allows any node.
    package var nodeTerms: [NodeTerm]?
    package var preferredNodes: [Weighted<NodeTerm>]
    /// The required pod affinity and, below, the required pod anti-affinity.
    package var affinity: [PodAffinityTerm]
    package var antiAffinity: [PodAffinityTerm]
    package var preferredAffinity: [Weighted<PodAffinityTerm>]
    package var preferredAntiAffinity: [Weighted<PodAffinityTerm>]
    package var spread: [SpreadConstraint]

    /// Reads a pod's node selector, affinities and spread constraints; nil if it has none.
    init?(_ spec: JSON, namespace: String, labels: [String: String]) {
        let affinityJSON = spec["affinity"] ?? .null
        nodeSelector = spec["nodeSelector"]?.stringMap ?? [:]
        spread = (spec["topologySpreadConstraints"]?.elements ?? []).map { SpreadConstraint($0, labels: labels) }
        guard affinityJSON.object?.isEmpty == false || !nodeSelector.isEmpty || !spread.isEmpty else { return nil }
        nodeTerms = affinityJSON["nodeAffinity", Self.required]?["nodeSelectorTerms"]?.array?.map(NodeTerm.init)
        preferredNodes = (affinityJSON["nodeAffinity", Self.preferred]?.elements ?? []).map {
            Weighted(weight: $0["weight"]?.int ?? 0, term: NodeTerm($0["preference"] ?? .null))
        }
        func terms(_ kind: String) -> [PodAffinityTerm] {
            (affinityJSON[kind, Self.required]?.elements ?? []).map {
                PodAffinityTerm($0, namespace: namespace, labels: labels)
            }
        }
        func preferences(_ kind: String) -> [Weighted<PodAffinityTerm>] {
            (affinityJSON[kind, Self.preferred]?.elements ?? []).map {
                let term = PodAffinityTerm($0["podAffinityTerm"] ?? .null, namespace: namespace, labels: labels)
                return Weighted(weight: $0["weight"]?.int ?? 0, term: term)
            }
        }
        affinity = terms("podAffinity")
        antiAffinity = terms("podAntiAffinity")
        preferredAffinity = preferences("podAffinity")
        preferredAntiAffinity = preferences("podAntiAffinity")
    }

    private static let required = "requiredDuringSchedulingIgnoredDuringExecution"
    private static let preferred = "preferredDuringSchedulingIgnoredDuringExecution"

    /// Whether the node selector and the required node affinity accept a node.
    package func accepts(_ node: SchedulingNode) -> Bool {
        nodeSelector.allSatisfy { node.labels[$0.key] == $0.value }
            && (nodeTerms?.contains { $0.matches(name: node.name, labels: node.labels) } ?? true)
    }

    /// Whether the pod has any pod affinity or anti-affinity, required or preferred.
    package var hasPodAffinity: Bool {
        !(affinity.isEmpty && antiAffinity.isEmpty && preferredAffinity.isEmpty && preferredAntiAffinity.isEmpty)
    }
}
