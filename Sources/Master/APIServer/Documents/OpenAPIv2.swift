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
        schemas.close()
        let converted = paths.map { JSONObject.Member(key: $0.key, value: path($0.value)) }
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
    static func others(
        _ schema: SchemaTable, _ remote: [RemoteDocument]
    ) -> (paths: JSONObject, definitions: JSONObject) {
        let custom = custom(schema)
        // The document also has definitions that the table lacks: times, quantities and some lists.
        let unlisted = OpenAPISchemas.wellKnown.map(\.0) + schema.served.map { $0.definition + "List" }
        var known = Set(schema.definitions + custom.keys + unlisted)
        let more = remote.flatMap { $0.definitions.filter { known.insert($0.key).inserted } }
        var seenPaths: Set<String> = []
        let paths = remote.flatMap { $0.paths.filter { seenPaths.insert($0.key).inserted } }
        return (JSONObject(uniqueMembers: paths), JSONObject(uniqueMembers: custom.members + more))
    }

    /// Converts schemas to v2 definitions. Those named in `custom` already have that form.
    private static func definitions(_ schemas: JSON, _ custom: Set<String>) -> JSON {
        let members = (schemas.object ?? [:]).map { member in
            if custom.contains(member.key) { return member }
            return JSONObject.Member(key: member.key, value: wellKnown[member.key] ?? schemaTree(member.value))
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    /// Replacements for the types that v3 describes with `oneOf`, which v2 does not have.
    private static let wellKnown: [String: JSON] = [
        "io.k8s.apimachinery.pkg.api.resource.Quantity": ["type": "string"],
        "io.k8s.apimachinery.pkg.util.intstr.IntOrString": ["type": "string", "format": "int-or-string"]
    ]

    private static func schemaTree(_ tree: JSON) -> JSON {
        guard case .object(let object) = tree else { return tree }
        var members: [JSONObject.Member] = []
        for member in object {
            switch (member.key, member.value) {
            case ("allOf", .array(let parts)):
                let inner = parts.first?.object ?? [:]
                members += inner.map { .init(key: $0.key, value: reference($0.key, $0.value)) }
            case ("default", .object): continue
            case ("properties", .object(let properties)):
                let shown = properties.map { JSONObject.Member(key: $0.key, value: schemaTree($0.value)) }
                members.append(.init(key: member.key, value: .object(JSONObject(uniqueMembers: shown))))
            case ("items", _), ("additionalProperties", _):
                members.append(.init(key: member.key, value: schemaTree(member.value)))
            default: members.append(.init(key: member.key, value: reference(member.key, member.value)))
            }
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    private static func reference(_ key: String, _ value: JSON) -> JSON {
        guard key == "$ref", let text = value.string else { return value }
        return .string("#/definitions/" + (text.split(separator: "/").last ?? ""))
    }

    private static func path(_ item: JSON) -> JSON {
        let members = (item.object ?? [:]).map { member in
            let value = member.key == "parameters" ? parameters(member.value) : operation(member.value)
            return JSONObject.Member(key: member.key, value: value)
        }
        return .object(JSONObject(uniqueMembers: members))
    }

    private static func operation(_ tree: JSON) -> JSON {
        var made = tree
        var all = parameters(tree["parameters"] ?? []).elements
        if let body = tree["requestBody", "content", "*/*"]?["schema"] {
            all.append(["name": "body", "in": "body", "required": true, "schema": schemaTree(body)])
        }
        made["requestBody"] = nil
        made["parameters"] = .array(all)
        let shown = tree["responses", "200", "content", "application/json"]?["schema"] ?? [:]
        made["responses"] = ["200": ["description": "OK", "schema": schemaTree(shown)]]
        made["consumes"] = ["*/*"]
        made["produces"] = ["application/json", "application/yaml", "application/vnd.kubernetes.protobuf"]
        return made
    }

    /// Converts parameters to v2, where the type is beside the name instead of in a schema.
    private static func parameters(_ tree: JSON) -> JSON {
        .array(
            tree.elements.map { parameter in
                var made = parameter
                made["schema"] = nil
                for member in parameter["schema"]?.object ?? [:] { made[member.key] = member.value }
                return made
            })
    }
}
