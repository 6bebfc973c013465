// Generates the OpenAPI v3 paths of a resource, with only what clients use: each operation's kind and query parameters.
// No I/O.
import API

enum OpenAPIPaths {
    static func paths(_ resource: ResourceSchema) -> [JSONObject.Member] {
        let base = OpenAPI.name(resource.group, resource.version)
        let scope = resource.isNamespaced ? "/namespaces/{namespace}" : ""
        let collection = "/\(base)\(scope)/\(resource.plural)"
        var members = [
            JSONObject.Member(
                key: collection, value: pathItem(resource.kind, resource, collectionVerbs(resource), isCollection: true)
            )
        ]
        if resource.isNamespaced && resource.verbs.contains("list") {
            members.append(
                .init(
                    key: "/\(base)/\(resource.plural)",
                    value: pathItem(resource.kind, resource, [("get", "list")], isCollection: true)))
        }
        if resource.verbs.contains("get") {
            members.append(
                .init(
                    key: "\(collection)/{name}",
                    value: pathItem(resource.kind, resource, objectVerbs(resource.verbs), isCollection: false)))
        }
        for subresource in resource.subresources {
            members.append(
                .init(
                    key: "\(collection)/{name}/\(subresource.name)",
                    value: pathItem(subresource.kind, resource, objectVerbs(subresource.verbs), isCollection: false)))
        }
        return members
    }

    private static func collectionVerbs(_ resource: ResourceSchema) -> [(method: String, action: String)] {
        [("get", "list"), ("post", "create"), ("delete", "deletecollection")].filter { resource.verbs.contains($0.1) }
    }

    private static func objectVerbs(_ verbs: [String]) -> [(method: String, action: String)] {
        [("get", "get"), ("put", "update"), ("patch", "patch"), ("delete", "delete"), ("post", "create")].filter {
            verbs.contains($0.1)
        }
    }

    /// An OpenAPI Path Item: one operation per HTTP method, and the parameters that they share.
    private static func pathItem(
        _ kind: GroupVersionKind, _ resource: ResourceSchema, _ verbs: [(method: String, action: String)],
        isCollection: Bool
    ) -> JSON {
        var json: JSON = [:]
        for (method, action) in verbs { json[method] = operation(kind, resource, action) }
        var parameters: [JSON] = []
        if resource.isNamespaced { parameters.append(pathParameter("namespace")) }
        if !isCollection { parameters.append(pathParameter("name")) }
        parameters.append(queryParameter("pretty", "string"))
        json["parameters"] = .array(parameters)
        return json
    }

    /// `kind` is that of the resource or subresource, and `action` a Kubernetes verb. `resource.definition` is the name
    /// of the resource's OpenAPI schema.
    private static func operation(_ kind: GroupVersionKind, _ resource: ResourceSchema, _ action: String) -> JSON {
        let definition = action == "list" ? resource.definition + "List" : resource.definition
        let content: JSON = ["application/json": ["schema": OpenAPISchemas.reference(definition)]]
        let parameters = parameters(action)
        var json: JSON = [
            "responses": ["200": ["description": "OK", "content": content]],
            "x-kubernetes-action": .string(action == "create" ? "post" : (action == "update" ? "put" : action)),
            "x-kubernetes-group-version-kind": OpenAPISchemas.groupVersionKind(kind)
        ]
        // Omits an empty list: clients drop it when they re-encode the document, so their copy would differ.
        if !parameters.isEmpty { json["parameters"] = .array(parameters) }
        if action == "create" || action == "update" {
            json["requestBody"] = ["content": ["*/*": ["schema": OpenAPISchemas.reference(definition)]]]
        }
        // From these types kubectl learns that it can merge lists by this document, also those that are new to it.
        if action == "patch" {
            let types: [String] = ["apply-patch+yaml", "json-patch+json", "merge-patch+json"]
            for type in types + (resource.custom == nil ? ["strategic-merge-patch+json"] : []) {
                json["requestBody", "content", "application/\(type)"] = ["schema": ["type": "object"]]
            }
        }
        return json
    }

    private static func parameters(_ action: String) -> [JSON] {
        switch action {
        case "create", "update":
            return [
                queryParameter("dryRun", "string"), queryParameter("fieldManager", "string"),
                queryParameter("fieldValidation", "string")
            ]
        case "patch":
            return [
                queryParameter("dryRun", "string"), queryParameter("fieldManager", "string"),
                queryParameter("fieldValidation", "string"),
                queryParameter("force", "boolean")
            ]
        case "delete", "deletecollection":
            return [
                queryParameter("dryRun", "string"), queryParameter("gracePeriodSeconds", "integer"),
                queryParameter("propagationPolicy", "string")
            ]
        case "list":
            return [
                "allowWatchBookmarks", "continue", "fieldSelector", "labelSelector", "limit", "resourceVersion",
                "timeoutSeconds", "watch"
            ]
            .map { queryParameter($0, listParameterType($0)) }
        default: return []
        }
    }

    private static func listParameterType(_ name: String) -> String {
        switch name {
        case "limit", "timeoutSeconds": "integer"
        case "watch", "allowWatchBookmarks": "boolean"
        default: "string"
        }
    }

    private static func queryParameter(_ name: String, _ type: String) -> JSON {
        ["name": .string(name), "in": "query", "schema": ["type": .string(type), "uniqueItems": true]]
    }

    private static func pathParameter(_ name: String) -> JSON {
        ["name": .string(name), "in": "path", "required": true, "schema": ["type": "string", "uniqueItems": true]]
    }
}
