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
        let all = (document["paths"]?.object ?? [:]).filter { $0.key == path || $0.key.hasPrefix(path + "/") }
        let shown = all.map { JSONObject.Member(key: $0.key, value: Self.item($0.value, parameters)) }
        paths = JSONObject(uniqueMembers: shown)
        definitions = Self.used(by: .object(paths), of: document["definitions"]?.object ?? [:])
        hash = Fingerprint.text([Wire.buffer(.object(paths)), Wire.buffer(.object(definitions))])
    }

    private static func item(_ given: JSON, _ parameters: JSON) -> JSON {
        guard case .object(let object) = given else { return given }
        return .object(
            JSONObject(
                uniqueMembers: object.map { member in
                    switch member.value {
                    case .array(let list) where member.key == "parameters":
                        return .init(key: member.key, value: .array(list.map { parameter($0, parameters) }))
                    case .object: return .init(key: member.key, value: item(member.value, parameters))
                    default: return member
                    }
                }))
    }

    private static func parameter(_ given: JSON, _ shared: JSON) -> JSON {
        let start = "#/parameters/"
        guard let reference = given["$ref"]?.string, reference.hasPrefix(start) else { return given }
        return shared[String(reference.dropFirst(start.count))] ?? given
    }

    /// The definitions to which a tree refers, also through other definitions.
    private static func used(by tree: JSON, of definitions: JSONObject) -> JSONObject {
        let all = Dictionary(definitions.map { ($0.key, $0.value) }, uniquingKeysWith: { first, _ in first })
        var found: Set<String> = []
        var open = [tree]
        while let next = open.popLast() {
            for name in references(next) where found.insert(name).inserted { open.append(all[name] ?? .null) }
        }
        return JSONObject(uniqueMembers: definitions.filter { found.contains($0.key) })
    }

    private static func references(_ tree: JSON) -> [String] {
        let start = "#/definitions/"
        switch tree {
        case .array(let values): return values.flatMap(references)
        case .object(let object):
            return object.flatMap { member -> [String] in
                guard member.key == "$ref", let text = member.value.string else { return references(member.value) }
                return text.hasPrefix(start) ? [String(text.dropFirst(start.count))] : []
            }
        default: return []
        }
    }
}
