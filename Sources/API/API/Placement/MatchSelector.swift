// Label and node selectors from objects (`matchLabels`, `matchExpressions`, node selector terms), parsed once so that
// control loops can match them thousands of times a second. Parsing never fails: a malformed selector matches nothing.

/// One condition on a set of labels.
package struct MatchExpression: Sendable, Hashable {
    package enum Operator: String, Sendable {
        case `in` = "In"
        case notIn = "NotIn"
        case exists = "Exists"
        case doesNotExist = "DoesNotExist"
        case greaterThan = "Gt"
        case lessThan = "Lt"
        /// An unknown operator: matches nothing.
        case never = ""
    }

    package var key: String
    package var operation: Operator
    package var values: [String]

    package init(key: String, operation: Operator, values: [String]) {
        self.key = key
        self.operation = operation
        self.values = values
    }

    package init(_ json: JSON) {
        key = json["key"]?.string ?? ""
        operation = Operator(rawValue: json["operator"]?.string ?? "") ?? .never
        values = json["values"]?.elements.compactMap(\.string) ?? []
    }

    package func matches(_ labels: [String: String]) -> Bool {
        switch operation {
        case .in: labels[key].map(values.contains) ?? false
        case .notIn: labels[key].map { !values.contains($0) } ?? true
        case .exists: labels[key] != nil
        case .doesNotExist: labels[key] == nil
        case .greaterThan: compare(labels) { $0 > $1 }
        case .lessThan: compare(labels) { $0 < $1 }
        case .never: false
        }
    }

    private func compare(_ labels: [String: String], _ isOrdered: (Int64, Int64) -> Bool) -> Bool {
        guard let actual = labels[key].flatMap({ Int64($0) }), let bound = values.first.flatMap({ Int64($0) }) else {
            return false
        }
        return isOrdered(actual, bound)
    }
}

/// A label selector (`matchLabels` and `matchExpressions`); an absent one matches nothing, an empty one everything.
package struct MatchSelector: Sendable, Hashable {
    /// Nil for an absent selector.
    package var requirements: [MatchExpression]?

    package init(requirements: [MatchExpression]?) { self.requirements = requirements }

    package init(_ json: JSON?) {
        guard let json, json.object != nil else {
            requirements = nil
            return
        }
        var all = (json["matchLabels"]?.stringMap ?? [:]).sorted { $0.key < $1.key }
            .map { MatchExpression(key: $0.key, operation: .in, values: [$0.value]) }
        all += (json["matchExpressions"]?.elements ?? []).map(MatchExpression.init)
        requirements = all
    }

    package func matches(_ labels: [String: String]) -> Bool {
        requirements.map { $0.allSatisfy { $0.matches(labels) } } ?? false
    }

    /// The selector with an added requirement for each label in `keys` that the pod itself has (`matchLabelKeys`).
    /// `labels` are the pod's. The operation `.notIn` gives `mismatchLabelKeys`.
    package func narrowed(
        by keys: JSON?, of labels: [String: String], _ operation: MatchExpression.Operator = .in
    )
        -> MatchSelector
    {
        let added = (keys?.elements ?? []).compactMap(\.string).compactMap { key in
            labels[key].map { MatchExpression(key: key, operation: operation, values: [$0]) }
        }
        return MatchSelector(requirements: requirements.map { $0 + added })
    }
}

/// A node selector term. A node must meet all its requirements; an empty term matches no node.
package struct NodeTerm: Sendable, Hashable {
    package var labels: [MatchExpression]
    /// The term's `matchFields`. The only supported field is `metadata.name`.
    package var fields: [MatchExpression]

    package init(_ json: JSON) {
        labels = (json["matchExpressions"]?.elements ?? []).map(MatchExpression.init)
        fields = (json["matchFields"]?.elements ?? []).map(MatchExpression.init)
    }

    package func matches(name: String, labels: [String: String]) -> Bool {
        guard !(self.labels.isEmpty && fields.isEmpty) else { return false }
        return self.labels.allSatisfy { $0.matches(labels) }
            && fields.allSatisfy { $0.matches(["metadata.name": name]) }
    }
}

extension JSON {
    /// Whether the node selector and the required node affinity of this pod spec accept a node.
    package func placementAccepts(node: String, labels: [String: String]) -> Bool {
        let required = self[
            "affinity", "nodeAffinity", "requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms"]?.array
        guard (self["nodeSelector"]?.stringMap ?? [:]).allSatisfy({ labels[$0.key] == $0.value }) else { return false }
        return required?.contains { NodeTerm($0).matches(name: node, labels: labels) } ?? true
    }
}
