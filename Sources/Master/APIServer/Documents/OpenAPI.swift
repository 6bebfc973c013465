// The OpenAPI v3 documents, one per group and version, built from the schema table on first use. kubectl reads them for
// `explain`, for list merge strategies, and to detect field validation and dry run. Built-in kinds have no field
// descriptions.
import API
import NIOCore
import Objects
import Synchronization

final class OpenAPI: Sendable {
    static let documentsKeptMax = 6

    /// A document above this size is not cached, but built again for each request.
    static let documentBytesMax = 16 << 20

    private let schema: SchemaTable
    private let remote: [RemoteVersion]
    private let version: String
    private let older: OpenAPIv2Base
    let index: ByteBuffer
    /// A hash over all documents. It is the ETag of the v2 document.
    let hash: String
    private let names: [String: Name]
    private let kept = Mutex<[String: ByteBuffer]>([:])

    private struct Name {
        var group: String
        var version: String
        var hash: String
    }

    init(_ schema: SchemaTable, version: String, remote: [RemoteVersion] = [], older: OpenAPIv2Base) {
        self.older = older
        self.schema = schema
        self.remote = remote
        self.version = version
        let shapes = Fingerprint.text([ByteBuffer(string: version + schema.definitions.joined())])
        var names: [String: Name] = [:]
        for (name, resources) in Dictionary(grouping: schema.served, by: { Self.name($0.group, $0.version) }) {
            let state =
                shapes + resources.map { $0.plural + ($0.custom?.traits.edition ?? "") }.sorted().joined(separator: " ")
            names[name] = Name(
                group: resources[0].group, version: resources[0].version,
                hash: Fingerprint.text([ByteBuffer(string: state)]))
        }
        self.names = names
        let sorted = names.sorted { $0.key < $1.key }
        let states = sorted.map { $0.key + $0.value.hash } + remote.compactMap { $0.older?.hash }
        hash = Fingerprint.text(states.map { ByteBuffer(string: $0) })
        let paths = sorted.map { name, state in
            JSONObject.Member(
                key: name, value: ["serverRelativeURL": .string("/openapi/v3/\(name)?hash=\(state.hash)")])
        }
        let others = remote.compactMap { other -> JSONObject.Member? in
            let name = Self.name(other.group, other.version)
            guard let url = other.openAPI, names[name] == nil else { return nil }
            return JSONObject.Member(key: name, value: ["serverRelativeURL": .string(url)])
        }
        index = Wire.buffer(["paths": .object(JSONObject(uniqueMembers: paths + others))])
    }

    static func name(_ group: String, _ version: String) -> String {
        group.isEmpty ? "api/\(version)" : "apis/\(group)/\(version)"
    }

    /// The hash of one v3 document, for its ETag and URL; nil if the name is unknown.
    func hash(_ name: String) -> String? { names[name]?.hash }

    func url(_ name: String) -> String { "/openapi/v3/\(name)?hash=\(hash(name) ?? "")" }

    /// The v3 document with a name such as `apis/apps/v1`; nil if the name is unknown.
    func document(_ name: String) -> ByteBuffer? {
        guard let found = names[name] else { return nil }
        return kept(name, make: { Wire.buffer(make(found.group, found.version)) })
    }

    /// The v2 document, as JSON or as the protobuf message that Go clients ask for.
    func v2(protobuf: Bool) -> ByteBuffer {
        kept(Self.olderName(protobuf)) {
            let (paths, definitions) = OpenAPIv2.others(schema, remote.compactMap(\.older))
            return ByteBuffer(
                bytes: protobuf
                    ? older.protobuf.adding(paths: paths, definitions: definitions)
                    : older.json.adding(paths: paths, definitions: definitions))
        }
    }

    private static func olderName(_ protobuf: Bool) -> String { protobuf ? "v2.pb" : "v2" }

    /// The v2 document if it is cached; otherwise nil. Use it on an event loop, where building would take too long.
    func ready(protobuf: Bool) -> ByteBuffer? { kept.withLock { $0[Self.olderName(protobuf)] } }

    private func kept(_ name: String, make: () -> ByteBuffer) -> ByteBuffer {
        if let found = kept.withLock({ $0[name] }) { return found }
        let made = make()
        if made.readableBytes > Self.documentBytesMax { return made }
        kept.withLock { kept in
            if kept.count >= Self.documentsKeptMax { kept.removeAll() }
            kept[name] = made
        }
        return made
    }

    private func make(_ group: String, _ version: String) -> JSON {
        let resources = schema.served.filter { $0.group == group && $0.version == version }.sorted {
            $0.plural < $1.plural
        }
        var schemas = OpenAPISchemas(schema)
        for resource in resources { schemas.add(resource) }
        schemas.add(kind: GroupVersionKind("", "v1", "DeleteOptions"))
        schemas.close()
        var paths: [JSONObject.Member] = []
        for resource in resources { paths += OpenAPIPaths.paths(resource) }
        return [
            "openapi": "3.0.0", "info": ["title": "Kubernetes", "version": .string(self.version)],
            "paths": .object(JSONObject(uniqueMembers: paths)), "components": ["schemas": schemas.tree]
        ]
    }
}
