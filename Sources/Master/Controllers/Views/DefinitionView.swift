// The part of a CustomResourceDefinition that the loops cache: names and conditions, without the schemas.

import API

package struct DefinitionView: Sendable, Hashable {
    package struct Names: Sendable, Hashable {
        package var plural = ""
        package var singular = ""
        package var kind = ""
        package var listKind = ""
        package var shortNames: [String] = []
        package var categories: [String] = []

        init() {}

        init(_ json: JSON?) {
            func list(_ name: String) -> [String] { (json?[name]?.elements ?? []).compactMap(\.string) }
            plural = json?["plural"]?.string ?? ""
            singular = json?["singular"]?.string ?? ""
            kind = json?["kind"]?.string ?? ""
            listKind = json?["listKind"]?.string ?? ""
            shortNames = list("shortNames")
            categories = list("categories")
        }

        /// The names as a merge patch, in which null removes an empty member.
        var patch: JSON {
            func text(_ value: String) -> JSON { value.isEmpty ? .null : .string(value) }
            func list(_ values: [String]) -> JSON { values.isEmpty ? .null : .array(values.map { .string($0) }) }
            return [
                "plural": .string(plural), "singular": text(singular), "shortNames": list(shortNames),
                "kind": .string(kind), "listKind": text(listKind), "categories": list(categories)
            ]
        }
    }

    package var target: Target
    package var resourceVersion: String
    /// The `creationTimestamp`, whose text sorts by time.
    package var created: String
    package var group: String
    /// The names in `spec.names`. `accepted` holds those in `status.acceptedNames`.
    package var wanted: Names
    package var accepted: Names
    package var conditions: [JSON]
    package var isBeingDeleted: Bool
    package var finalizers: [String]
    package var storageVersion: String
    /// The `clientConfig` of a conversion webhook.
    package var conversionWebhook: JSON?
    /// The annotation that definitions in the groups of the Kubernetes project need.
    var approval: String?

    package init(_ json: JSON) {
        target = Target(json)
        resourceVersion = json.resourceVersion
        created = json["metadata", "creationTimestamp"]?.string ?? ""
        group = json["spec", "group"]?.string ?? ""
        wanted = Names(json["spec", "names"])
        accepted = Names(json["status", "acceptedNames"])
        conditions = json["status", "conditions"]?.elements ?? []
        isBeingDeleted = json.isBeingDeleted
        finalizers = json.finalizers
        approval = json.annotations["api-approved.kubernetes.io"]
        let versions = json["spec", "versions"]?.elements ?? []
        conversionWebhook = json["spec", "conversion", "webhook", "clientConfig"]
        storageVersion = versions.first { $0["storage"] == true }?["name"]?.string ?? ""
    }

    func isConditionTrue(_ condition: String) -> Bool {
        conditions.contains { $0["type"]?.string == condition && $0["status"] == "True" }
    }

    /// A merge patch that fails if the definition has changed since it was cached.
    func patch(_ change: JSON, subresource: String?) -> Change {
        var patch = change
        patch["metadata", "resourceVersion"] = .string(resourceVersion)
        return .patch(.customResourceDefinitions, target, subresource: subresource, .merge, patch)
    }
}
