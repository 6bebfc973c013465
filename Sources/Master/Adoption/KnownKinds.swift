// The built-in kinds and fields that the adopted kube-apiserver has, from its OpenAPI document. A master is newer, so it
// may store what kube-apiserver would drop without a word. No I/O.
import API

package struct KnownKinds: Hashable, Sendable, Codable {
    /// For each type, its fields, each with the type of its value or of its elements; "" if that has no fields.
    private var types: [String: [String: String]] = [:]
    /// The type of each `apiVersion kind`.
    private var kinds: [String: String] = [:]
    /// The fields behind closed gates, each after the name of its type or of the field that has it.
    private var closed: Set<String>?

    package init() {}

    package func without(_ fields: Set<String>) -> KnownKinds {
        var known: KnownKinds = self
        known.closed = fields
        return known
    }

    /// `document` is the answer to `/openapi/v2`.
    package init(openAPI document: JSON) {
        for definition in document["definitions"]?.object ?? [:] where definition.key.hasPrefix("io.k8s.") {
            for kind in definition.value["x-kubernetes-group-version-kind"]?.elements ?? [] {
                let name: GroupVersionKind = GroupVersionKind(
                    kind["group"]?.string ?? "", kind["version"]?.string ?? "", kind.kind)
                kinds["\(name.apiVersion) \(name.kind)"] = definition.key
            }
            for field in definition.value["properties"]?.object ?? [:] {
                let reference: String = (field.value["items"] ?? field.value)["$ref"]?.string ?? ""
                types[definition.key, default: [:]][field.key] = String(reference.split(byte: "/").last ?? "")
            }
        }
    }

    /// The paths of the fields that kube-apiserver lacks; nil if it lacks the kind.
    package func unknownFields(_ object: JSON) -> [String]? {
        kinds["\(object.apiVersion) \(object.kind)"].map { unknownFields(object, type: $0, at: "") }
    }

    private func unknownFields(_ value: JSON, type: String, at path: String) -> [String] {
        guard let fields = types[type] else { return [] }
        if let elements = value.array { return elements.flatMap { unknownFields($0, type: type, at: path) } }
        let holders: [Substring] = [type, path].compactMap { $0.split(byte: ".").last }
        return (value.object ?? [:]).members.flatMap { member -> [String] in
            let isClosed: Bool = holders.contains { closed?.contains("\($0).\(member.key)") == true }
            guard let inner = fields[member.key], !isClosed else {
                return member.value.isNull ? [] : [path + member.key]
            }
            return inner.isEmpty ? [] : unknownFields(member.value, type: inner, at: "\(path)\(member.key).")
        }
    }
}
