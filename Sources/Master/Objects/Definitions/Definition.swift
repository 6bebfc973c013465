// Turns a stored CustomResourceDefinition into resources of the catalogue. Only the parts that every request needs are
// decoded; the schemas stay in the stored bytes until they are needed.
import API
import KVCore

package enum Definition {
    package static let resource = GroupVersionResource.customResourceDefinitions
    package static let kind = GroupVersionKind("apiextensions.k8s.io", "v1", "CustomResourceDefinition")
    static let verbs = ["delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"]

    package static func key(_ name: String) -> Key { StoreKey.object(resource, namespace: nil, name: name) }

    /// Returns one resource for each version of a CRD, or none until the CRD is established. `schemaCache` caches the
    /// compiled schemas.
    package static func resources(_ kv: KeyValue, _ schemaCache: SchemaCache) -> [ResourceSchema] {
        guard let stored = StoredObject(kv.value, revision: kv.modRevision), let tree = DefinitionOutline.tree(stored),
            hasCondition("Established", tree)
        else { return [] }
        let versions = tree["spec", "versions"]?.elements ?? []
        // The outline has a number in place of each schema; equal schemas have equal numbers.
        let schemas = versions.map { $0["schema"] ?? .null }
        let storage = versions.first { $0["storage"] == true }?["name"]?.string ?? ""
        let firstStored = tree["status", "storedVersions"]?[0]?.string
        let webhook = webhook(tree["spec", "conversion"])
        return versions.map { version in
            var traits = CustomKind.Traits(
                definition: tree.name, revision: kv.modRevision.rawValue, edition: "\(tree.uid) \(tree.generation)",
                version: version["name"]?.string ?? "", storageVersion: storage,
                hasOneSchema: schemas.allSatisfy { $0 == schemas[0] })
            traits.firstStoredVersion = firstStored ?? storage
            traits.webhook = webhook
            traits.listKind = tree["status", "acceptedNames", "listKind"]?.string
            traits.isTerminating = hasCondition("Terminating", tree) || tree.isBeingDeleted
            readTraits(version, tree, &traits)
            let custom = CustomKind(traits, schemaCache: schemaCache) { schema($0, in: kv) }
            return resource(version, tree, custom)
        }
    }

    private static func webhook(_ conversion: JSON?) -> CustomKind.Webhook? {
        guard let conversion, conversion["strategy"] == "Webhook" else { return nil }
        return CustomKind.Webhook(
            client: conversion["webhook", "clientConfig"] ?? [:],
            reviewVersions: strings(conversion["webhook", "conversionReviewVersions"]))
    }

    /// Whether the CRD's condition of this type has the status `True`.
    package static func hasCondition(_ condition: String, _ tree: JSON) -> Bool {
        tree["status", "conditions"]?.elements.contains { $0["type"]?.string == condition && $0["status"] == "True" }
            ?? false
    }

    /// Parses the whole CRD and returns the schema of one version. Without one, any object is allowed.
    private static func schema(_ version: String, in kv: KeyValue) -> JSON {
        let tree = StoredObject(kv.value, revision: kv.modRevision)?.tree(kind)
        let entry = tree?["spec", "versions"]?.elements.first { $0["name"]?.string == version }
        return entry?["schema", "openAPIV3Schema"] ?? ["type": "object", "x-kubernetes-preserve-unknown-fields": true]
    }

    private static func resource(_ version: JSON, _ tree: JSON, _ custom: CustomKind) -> ResourceSchema {
        let names = tree["status", "acceptedNames"] ?? [:]
        let group = tree["spec", "group"]?.string ?? ""
        let name = custom.traits.version
        let kind = GroupVersionKind(group, name, names["kind"]?.string ?? "")
        var subresources: [SubresourceSchema] = []
        let verbs = ["get", "patch", "update"]
        if custom.traits.hasStatus { subresources.append(.init(name: "status", kind: kind, verbs: verbs)) }
        if custom.traits.scale != nil { subresources.append(.init(name: "scale", kind: Scale.kind, verbs: verbs)) }
        // The name of an OpenAPI definition begins with the group in reverse order: `com.example.v1.Widget`.
        let reversed = group.split(separator: ".").reversed().joined(separator: ".")
        return ResourceSchema(
            resource: GroupVersionResource(group, name, names["plural"]?.string ?? ""), kind: kind,
            singular: names["singular"]?.string ?? "", shortNames: strings(names["shortNames"]),
            isNamespaced: tree["spec", "scope"] == "Namespaced", verbs: Self.verbs,
            categories: strings(names["categories"]), isServed: version["served"] == true,
            definition: "\(reversed).\(name).\(kind.kind)", subresources: subresources, columns: columns(version),
            selectableFields: (version["selectableFields"]?.elements ?? []).compactMap { field in
                field["jsonPath"]?.string.map { String($0.drop { $0 == "." }) }
            }, custom: custom)
    }

    private static func strings(_ tree: JSON?) -> [String] { (tree?.elements ?? []).compactMap(\.string) }

    /// Fills in the subresources, printer columns and deprecation warning of one version. `tree` is the whole CRD.
    private static func readTraits(_ version: JSON, _ tree: JSON, _ traits: inout CustomKind.Traits) {
        traits.hasStatus = version["subresources", "status"] != nil
        if let scale = version["subresources", "scale"] {
            func path(_ name: String) -> [String]? {
                scale[name]?.string.map { $0.split(separator: ".").map(String.init) }
            }
            traits.scale = CustomKind.ScalePaths(
                specReplicas: path("specReplicasPath") ?? [], statusReplicas: path("statusReplicasPath") ?? [],
                selector: path("labelSelectorPath").flatMap { $0.isEmpty ? nil : $0 })
        }
        traits.columns = printerColumns(version).map { JSONPath($0["jsonPath"]?.string ?? "") }
        guard version["deprecated"] == true else { return }
        traits.deprecation = version["deprecationWarning"]?.string ?? deprecation(traits.version, tree)
    }

    private static func printerColumns(_ version: JSON) -> [JSON] {
        let declared = version["additionalPrinterColumns"]?.elements ?? []
        return declared.isEmpty
            ? [["name": "Age", "type": "date", "jsonPath": ".metadata.creationTimestamp"]] : declared
    }

    private static func columns(_ version: JSON) -> [ColumnSchema] {
        let name = ColumnSchema(name: "Name", type: "string", format: "name", priority: 0)
        return [name]
            + printerColumns(version).map { column in
                let text = "Custom resource definition column (in JSONPath format): \(column["jsonPath"]?.string ?? "")"
                return ColumnSchema(
                    name: column["name"]?.string ?? "", type: column["type"]?.string ?? "",
                    format: column["format"]?.string ?? "", priority: Int(column["priority"]?.int ?? 0),
                    description: column["description"]?.string ?? text)
            }
    }

    /// The deprecation warning. It recommends a newer version if one is served and not deprecated.
    private static func deprecation(_ version: String, _ tree: JSON) -> String {
        let group = tree["spec", "group"]?.string ?? ""
        let kind = tree["spec", "names", "kind"]?.string ?? ""
        let replacement = (tree["spec", "versions"]?.elements ?? []).filter {
            $0["served"] == true && $0["deprecated"] != true
        }
        .compactMap { $0["name"]?.string }.filter { VersionOrder.rank($0) > VersionOrder.rank(version) }
        .max { VersionOrder.rank($0) < VersionOrder.rank($1) }
        let text = "\(group)/\(version) \(kind) is deprecated"
        return replacement.map { "\(text); use \(group)/\($0) \(kind)" } ?? text
    }
}
