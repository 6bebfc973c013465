// Decides which names the definitions of a group get, and writes the result into their conditions. A definition keeps
// its accepted names. Of several definitions that want a new name, the oldest gets it. A definition is served once all
// its names are accepted. No I/O.

import API

package enum DefinitionNamesPlan {
    /// Returns the status changes for all CRDs of one group. `canTrust` says whether the `caBundle` of a conversion
    /// webhook's `clientConfig` is usable.
    package static func changes(
        _ group: [DefinitionView], now: Int64, canTrust: (_ client: JSON) -> Bool = { _ in true }
    ) -> [Change] {
        var accepted = Dictionary(group.map { ($0.target.uid, $0.accepted) }, uniquingKeysWith: { first, _ in first })
        var changes: [Change] = []
        for definition in group.sorted(by: { ($0.created, $0.target.name) < ($1.created, $1.target.name) }) {
            let others = accepted.filter { $0.key != definition.target.uid }.map(\.value)
            let decision = Decision(definition, others)
            accepted[definition.target.uid] = decision.names
            var conditions = definition.conditions
            let isTrusted = definition.conversionWebhook.map(canTrust) ?? true
            for condition in decision.conditions(definition, isTrusted: isTrusted, now: now) {
                Conditions.set(&conditions, condition)
            }
            if let approval = approval(of: definition, now: now) { Conditions.set(&conditions, approval) }
            if decision.names == definition.accepted && conditions == definition.conditions { continue }
            let status: JSON = ["acceptedNames": decision.names.patch, "conditions": .array(conditions)]
            changes.append(definition.patch(["status": status], subresource: "status"))
        }
        return changes
    }

    /// The condition of a definition in a group of the Kubernetes project. Validation has ensured that its annotation
    /// is a URL or begins with "unapproved".
    private static func approval(of definition: DefinitionView, now: Int64) -> JSON? {
        guard [".k8s.io", ".kubernetes.io"].contains(where: { ".\(definition.group)".hasSuffix($0) }),
            let text = definition.approval
        else { return nil }
        let type = "KubernetesAPIApprovalPolicyConformant"
        return text.hasPrefix("unapproved")
            ? Conditions.make(type, "False", "UnapprovedAnnotation", "not approved: \(Go.quote(text))", now: now)
            : Conditions.make(type, "True", "ApprovedAnnotation", "approved in \(text)", now: now)
    }

    /// The names that one definition gets, given the accepted names of the `others` in its group.
    private struct Decision {
        var names: DefinitionView.Names
        /// The reason why a name is not accepted. If several names conflict, only the last conflict is reported.
        var conflict: (reason: String, message: String)?

        init(_ definition: DefinitionView, _ others: [DefinitionView.Names]) {
            names = definition.accepted
            let wanted = definition.wanted
            let resources = Set(others.flatMap { [$0.plural, $0.singular] + $0.shortNames })
            let kinds = Set(others.flatMap { [$0.kind, $0.listKind] })
            acceptIfFree(wanted.plural, \.plural, resources, "PluralConflict")
            acceptIfFree(wanted.singular, \.singular, resources, "SingularConflict")
            let taken = wanted.shortNames.filter { !names.shortNames.contains($0) && resources.contains($0) }
            if taken.isEmpty {
                names.shortNames = wanted.shortNames
            } else {
                let messages = taken.map { "\(Go.quote($0)) is already in use" }
                conflict = (
                    "ShortNamesConflict", messages.count == 1 ? messages[0] : "[\(messages.joined(separator: ", "))]"
                )
            }
            acceptIfFree(wanted.kind, \.kind, kinds, "KindConflict")
            acceptIfFree(wanted.listKind, \.listKind, kinds, "ListKindConflict")
            names.categories = wanted.categories
        }

        private mutating func acceptIfFree(
            _ name: String, _ field: WritableKeyPath<DefinitionView.Names, String>, _ taken: Set<String>,
            _ reason: String
        ) {
            if name == names[keyPath: field] { return }
            if taken.contains(name) {
                conflict = (reason, "\(Go.quote(name)) is already in use")
            } else {
                names[keyPath: field] = name
            }
        }

        /// Returns `NamesAccepted` and, until it is true once, `Established`. `isTrusted` is false if the conversion
        /// webhook has an unusable `caBundle`.
        func conditions(_ definition: DefinitionView, isTrusted: Bool, now: Int64) -> [JSON] {
            var list = [
                Conditions.make(
                    "NamesAccepted", conflict == nil ? "True" : "False", conflict?.reason ?? "NoConflicts",
                    conflict?.message ?? "no conflicts found", now: now)
            ]
            if !definition.isConditionTrue("Established") { list.append(established(isTrusted: isTrusted, now: now)) }
            return list
        }

        private func established(isTrusted: Bool, now: Int64) -> JSON {
            if conflict != nil {
                return Conditions.make("Established", "False", "NotAccepted", "not all names are accepted", now: now)
            }
            if !isTrusted {
                let text = "The conversion webhook CABundle is invalid"
                return Conditions.make("Established", "False", "InvalidCABundle", text, now: now)
            }
            return Conditions.make(
                "Established", "True", "InitialNamesAccepted", "the initial names have been accepted", now: now)
        }
    }
}
