// Turns a CRD's schema into its OpenAPI definition, adding the fields that every resource has (`apiVersion`, `kind`,
// `metadata`). For OpenAPI v2 it removes constructs that v2 lacks; v2 clients treat a schema without a type as
// "anything". No I/O.
import API

struct CustomSchemaConverter {
    let isV2: Bool

    /// The definition of a whole resource.
    func definition(_ custom: CustomKind, _ resource: ResourceSchema) -> JSON {
        // The `openAPIV3Schema` of this version of the CRD.
        let source = custom.source
        var json: JSON
        if isV2 && Self.preservesUnknownFields(source) {
            // Lists no properties, because v2 clients would then refuse all unlisted fields.
            json = ["type": "object"]
        } else {
            json = convertSchema(source)
            json["type"] = "object"
            addStandardFields(&json)
        }
        json["x-kubernetes-group-version-kind"] = [OpenAPISchemas.groupVersionKind(resource.kind)]
        if !resource.selectableFields.isEmpty {
            json["x-kubernetes-selectable-fields"] = .array(
                resource.selectableFields.map { ["fieldPath": .string($0)] })
        }
        return json
    }

    private static func preservesUnknownFields(_ json: JSON) -> Bool {
        json["x-kubernetes-preserve-unknown-fields"] == true
    }

    private func addStandardFields(_ json: inout JSON) {
        let reference: JSON =
            isV2
            ? ["$ref": .string("#/definitions/\(ObjectNormalizer.metadataType)")]
            : ["allOf": [OpenAPISchemas.reference(ObjectNormalizer.metadataType)]]
        var metadata = reference
        metadata["description"] = .string(FieldDescriptions.metadata)
        json["properties", "apiVersion"] = ["type": "string", "description": .string(FieldDescriptions.apiVersion)]
        json["properties"]?["kind"] = ["type": "string", "description": .string(FieldDescriptions.kind)]
        json["properties"]?["metadata"] = metadata
    }

    private func convertSchema(_ source: JSON) -> JSON {
        guard case .object(let object) = source else { return source }
        var json: JSON = .object(JSONObject(uniqueMembers: object.compactMap(convertMember)))
        if isV2 { Self.relaxForV2(&json, source) }
        if source["x-kubernetes-embedded-resource"] == true, !(isV2 && Self.preservesUnknownFields(source)) {
            addStandardFields(&json)
            let required = json["required"]?.elements ?? []
            json["required"] = .array(required + ["kind", "apiVersion"].filter { !required.contains($0) })
        }
        return json
    }

    /// The schema keywords that are removed for OpenAPI v2, because v2 lacks them or they do not constrain values.
    private static let keywordsDroppedInV2: Set<String> = [
        "allOf", "anyOf", "oneOf", "not", "nullable", "example", "externalDocs"
    ]

    private func convertMember(_ member: JSONObject.Member) -> JSONObject.Member? {
        if isV2 && Self.keywordsDroppedInV2.contains(member.key) { return nil }
        switch (member.key, member.value) {
        case ("properties", .object(let properties)):
            let converted = properties.map { JSONObject.Member(key: $0.key, value: convertSchema($0.value)) }
            return .init(key: member.key, value: .object(JSONObject(uniqueMembers: converted)))
        case ("items", _), ("additionalProperties", _):
            return .init(key: member.key, value: convertSchema(member.value))
        default: return member
        }
    }

    /// Removes members that clients of OpenAPI v2 would misread.
    private static func relaxForV2(_ json: inout JSON, _ source: JSON) {
        let isNullable = source["nullable"] == true
        if isNullable || preservesUnknownFields(source) {
            json["items"] = nil
            json["properties"] = nil
            if isNullable || json["type"] == "object" { json["type"] = nil }
        }
        if json["type"] == "array" && json["items"] == nil { json["type"] = nil }
        guard let required = json["required"]?.elements else { return }
        let nonNullable = required.filter { source["properties"]?[$0.string ?? ""]?["nullable"] != true }
        json["required"] = .array(nonNullable)
        if nonNullable.isEmpty || source["additionalProperties", "nullable"] == true { json["required"] = nil }
    }
}
