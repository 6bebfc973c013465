// The part of an aggregated server's OpenAPI v2 document that describes one version of a group: its paths and the
// definitions that they use. This server adds it to its own document. No I/O.
import API
import NIOCore
import Objects

struct RemoteDocument: Sendable, Hashable {
    let paths: JSONObject
    let definitions: JSONObject
    /// Identifies the content.
    let hash: String

    /// Extracts the part of a document below `path`, the path of an API version. Shared parameters are copied into each
    /// path that uses them.
    init(_ document: JSON, below path: String) {
        let parameters = document["parameters"] ?? [:]
        let ownPaths = (document["paths"]?.object ?? [:]).filter { $0.key == path || $0.key.hasPrefix(path + "/") }
        let inlined = ownPaths.map {
            JSONObject.Member(key: $0.key, value: Self.inliningParameters($0.value, parameters))
        }
        paths = JSONObject(uniqueMembers: inlined)
        definitions = Self.referencedDefinitions(by: .object(paths), of: document["definitions"]?.object ?? [:])
        hash = Fingerprint.text([Wire.buffer(.object(paths)), Wire.buffer(.object(definitions))])
    }

    private static func inliningParameters(_ value: JSON, _ parameters: JSON) -> JSON {
        guard case .object(let object) = value else { return value }
        return .object(
            JSONObject(
                uniqueMembers: object.map { member in
                    switch member.value {
                    case .array(let list) where member.key == "parameters":
                        return .init(key: member.key, value: .array(list.map { resolvedParameter($0, parameters) }))
                    case .object: return .init(key: member.key, value: inliningParameters(member.value, parameters))
                    default: return member
                    }
                }))
    }

    private static func resolvedParameter(_ value: JSON, _ shared: JSON) -> JSON {
        let prefix = "#/parameters/"
        guard let reference = value["$ref"]?.string, reference.hasPrefix(prefix) else { return value }
        return shared[String(reference.dropFirst(prefix.count))] ?? value
    }

    /// The definitions to which a tree refers, also through other definitions.
    private static func referencedDefinitions(by json: JSON, of definitions: JSONObject) -> JSONObject {
        let definitionsByName = Dictionary(
            definitions.map { ($0.key, $0.value) }, uniquingKeysWith: { first, _ in first })
        var usedNames: Set<String> = []
        var pending = [json]
        while let next = pending.popLast() {
            for name in references(next) where usedNames.insert(name).inserted {
                pending.append(definitionsByName[name] ?? .null)
            }
        }
        return JSONObject(uniqueMembers: definitions.filter { usedNames.contains($0.key) })
    }

    private static func references(_ json: JSON) -> [String] {
        let prefix = "#/definitions/"
        switch json {
        case .array(let values): return values.flatMap(references)
        case .object(let object):
            return object.flatMap { member -> [String] in
                guard member.key == "$ref", let text = member.value.string else { return references(member.value) }
                return text.hasPrefix(prefix) ? [String(text.dropFirst(prefix.count))] : []
            }
        default: return []
        }
    }
}
