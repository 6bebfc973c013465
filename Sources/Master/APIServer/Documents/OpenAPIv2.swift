// The OpenAPI v2 document: one for all groups, made from the v3 trees. Clients without v3 validate and merge by it;
// newer ones request it only for a kind that no v3 document has. No I/O.
import API

enum OpenAPIv2 {
    /// The document of all built-in kinds.
    static func document(_ schema: SchemaTable, version: String) -> JSON {
        var schemas = OpenAPISchemas(schema, isV2: true)
        var paths: [JSONObject.Member] = []
        let builtIn = schema.served.filter { $0.custom == nil }
        for resource in builtIn.sorted(by: { ($0.group, $0.plural) < ($1.group, $1.plural) }) {
            schemas.add(resource)
            paths += OpenAPIPaths.paths(resource)
        }
        schemas.add(kind: GroupVersionKind("", "v1", "DeleteOptions"))
        schemas.addReferencedDefinitions()
        let converted = paths.map { JSONObject.Member(key: $0.key, value: convertPathItem($0.value)) }
        return [
            "swagger": "2.0", "info": ["title": "Kubernetes", "version": .string(version)],
            "paths": .object(JSONObject(uniqueMembers: converted)), "definitions": definitions(schemas.tree, [])
        ]
    }

    /// The definitions of custom resources and their lists. Only v3 has their paths.
    static func custom(_ schema: SchemaTable) -> JSONObject {
        var schemas = OpenAPISchemas(schema, isV2: true)
        let custom = schema.served.filter { $0.custom != nil }
        for resource in custom { schemas.add(resource) }
        return definitions(schemas.tree, Set(custom.map(\.definition))).object ?? [:]
    }

    /// The paths and definitions that custom resources and aggregated API servers add to the document. If a definition
    /// name occurs more than once, this server's definition wins.
    static func additions(
        _ schema: SchemaTable, _ remote: [RemoteDocument]
    ) -> (paths: JSONObject, definitions: JSONObject) {
        let custom = custom(schema)
        // The document also has definitions that the table lacks: times, quantities and some lists.
        let unlisted = OpenAPISchemas.wellKnown.map(\.0) + schema.served.map { $0.definition + "List" }
        var seenNames = Set(schema.definitions + custom.keys + unlisted)
        let remoteDefinitions = remote.flatMap { $0.definitions.filter { seenNames.insert($0.key).inserted } }
        var seenPaths: Set<String> = []
        let paths = remote.flatMap { $0.paths.filter { seenPaths.insert($0.key).inserted } }
        return (JSONObject(uniqueMembers: paths), JSONObject(uniqueMembers: custom.members + remoteDefinitions))
    }

    /// Converts schemas to v2 definitions. Those named in `custom` already have that form.
    private static func definitions(_ schemas: JSON, _ custom: Set<String>) -> JSON {
        let members = (schemas.object ?? [:]).map { member in
            if custom.contains(member.key) { return member }
            return JSONObject.Member(key: member.key, value: wellKnown[member.key] ?? convertSchema(member.value))
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    /// Replacements for the types that v3 describes with `oneOf`, which v2 does not have.
    private static let wellKnown: [String: JSON] = [
        "io.k8s.apimachinery.pkg.api.resource.Quantity": ["type": "string"],
        "io.k8s.apimachinery.pkg.util.intstr.IntOrString": ["type": "string", "format": "int-or-string"]
    ]

    private static func convertSchema(_ json: JSON) -> JSON {
        guard case .object(let object) = json else { return json }
        var members: [JSONObject.Member] = []
        for member in object {
            switch (member.key, member.value) {
            case ("allOf", .array(let parts)):
                // The v3 schemas use `allOf` only to wrap a single `$ref`, which v2 has directly.
                let inner = parts.first?.object ?? [:]
                members += inner.map { .init(key: $0.key, value: convertReference($0.key, $0.value)) }
            // Drops defaults that are objects, such as the `{}` of a struct field.
            case ("default", .object): continue
            case ("properties", .object(let properties)):
                let convertedProperties = properties.map {
                    JSONObject.Member(key: $0.key, value: convertSchema($0.value))
                }
                members.append(.init(key: member.key, value: .object(JSONObject(uniqueMembers: convertedProperties))))
            case ("items", _), ("additionalProperties", _):
                members.append(.init(key: member.key, value: convertSchema(member.value)))
            default: members.append(.init(key: member.key, value: convertReference(member.key, member.value)))
            }
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    /// Points a `$ref` to v2's `#/definitions/`. The value of any other key is returned unchanged.
    private static func convertReference(_ key: String, _ value: JSON) -> JSON {
        guard key == "$ref", let text = value.string else { return value }
        return .string("#/definitions/" + (text.split(separator: "/").last ?? ""))
    }

    private static func convertPathItem(_ item: JSON) -> JSON {
        let members = (item.object ?? [:]).map { member in
            let value = member.key == "parameters" ? convertParameters(member.value) : convertOperation(member.value)
            return JSONObject.Member(key: member.key, value: value)
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    private static func convertOperation(_ json: JSON) -> JSON {
        var converted = json
        var parameterList = convertParameters(json["parameters"] ?? []).elements
        if let body = json["requestBody", "content", "*/*"]?["schema"] {
            parameterList.append(["name": "body", "in": "body", "required": true, "schema": convertSchema(body)])
        }
        converted["requestBody"] = nil
        converted["parameters"] = .array(parameterList)
        let responseSchema = json["responses", "200", "content", "application/json"]?["schema"] ?? [:]
        converted["responses"] = ["200": ["description": "OK", "schema": convertSchema(responseSchema)]]
        converted["consumes"] = .array((json["requestBody", "content"]?.object?.keys ?? ["*/*"]).map { .string($0) })
        converted["produces"] = ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"]
        return converted
    }

    /// Converts parameters to v2, where the type is beside the name instead of in a schema.
    private static func convertParameters(_ json: JSON) -> JSON {
        .array(
            json.elements.map { parameter in
                var converted = parameter
                converted["schema"] = nil
                for member in parameter["schema"]?.object ?? [:] { converted[member.key] = member.value }
                return converted
            })
    }
}
