// Turns a CRD's schema into its OpenAPI definition, adding the fields that every resource has (`apiVersion`, `kind`,
// `metadata`). For OpenAPI v2 it removes constructs that v2 lacks; v2 clients treat a schema without a type as
// "anything". No I/O.
import API

struct CustomSchemaForm {
    let isV2: Bool

    /// The definition of a whole resource.
    func definition(_ custom: CustomKind, _ resource: ResourceSchema) -> JSON {
        let source = custom.source
        var tree: JSON
        if isV2 && Self.isOpen(source) {
            // Lists no properties, because v2 clients would then refuse all unlisted fields.
            tree = ["type": "object"]
        } else {
            tree = schema(source)
            tree["type"] = "object"
            addResourceMembers(&tree)
        }
        tree["x-kubernetes-group-version-kind"] = [OpenAPISchemas.tree(resource.kind)]
        if !resource.selectableFields.isEmpty {
            tree["x-kubernetes-selectable-fields"] = .array(
                resource.selectableFields.map { ["fieldPath": .string($0)] })
        }
        return tree
    }

    private static func isOpen(_ tree: JSON) -> Bool { tree["x-kubernetes-preserve-unknown-fields"] == true }

    private func addResourceMembers(_ tree: inout JSON) {
        let reference: JSON =
            isV2
            ? ["$ref": .string("#/definitions/\(ObjectNormalizer.metadataType)")]
            : ["allOf": [OpenAPISchemas.reference(ObjectNormalizer.metadataType)]]
        var metadata = reference
        metadata["description"] = .string(FieldTexts.metadata)
        tree["properties", "apiVersion"] = ["type": "string", "description": .string(FieldTexts.apiVersion)]
        tree["properties"]?["kind"] = ["type": "string", "description": .string(FieldTexts.kind)]
        tree["properties"]?["metadata"] = metadata
    }

    private func schema(_ given: JSON) -> JSON {
        guard case .object(let object) = given else { return given }
        var tree: JSON = .object(JSONObject(uniqueMembers: object.compactMap(member)))
        if isV2 { Self.loosen(&tree, given) }
        if given["x-kubernetes-embedded-resource"] == true, !(isV2 && Self.isOpen(given)) {
            addResourceMembers(&tree)
            let required = tree["required"]?.elements ?? []
            tree["required"] = .array(required + ["kind", "apiVersion"].filter { !required.contains($0) })
        }
        return tree
    }

    /// The schema keywords that are removed for OpenAPI v2, because v2 lacks them or they do not constrain values.
    private static let dropped: Set<String> = ["allOf", "anyOf", "oneOf", "not", "nullable", "example", "externalDocs"]

    private func member(_ member: JSONObject.Member) -> JSONObject.Member? {
        if isV2 && Self.dropped.contains(member.key) { return nil }
        switch (member.key, member.value) {
        case ("properties", .object(let properties)):
            let shown = properties.map { JSONObject.Member(key: $0.key, value: schema($0.value)) }
            return .init(key: member.key, value: .object(JSONObject(uniqueMembers: shown)))
        case ("items", _), ("additionalProperties", _): return .init(key: member.key, value: schema(member.value))
        default: return member
        }
    }

    /// Removes members that clients of OpenAPI v2 would misread.
    private static func loosen(_ tree: inout JSON, _ given: JSON) {
        let isNullable = given["nullable"] == true
        if isNullable || isOpen(given) {
            tree["items"] = nil
            tree["properties"] = nil
            if isNullable || tree["type"] == "object" { tree["type"] = nil }
        }
        if tree["type"] == "array" && tree["items"] == nil { tree["type"] = nil }
        guard let required = tree["required"]?.elements else { return }
        let kept = required.filter { given["properties"]?[$0.string ?? ""]?["nullable"] != true }
        tree["required"] = .array(kept)
        if kept.isEmpty || given["additionalProperties", "nullable"] == true { tree["required"] = nil }
    }
}
