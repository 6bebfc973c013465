// The transcoder from JSON text to protobuf against the tree encoder: the same bytes for every definition and for
// every form of an answer, and an error or the same bytes for altered text.
import API
import Foundation
import KVCore
import NIOCore
import Objects
import Protobuf
import Testing

private let table = SchemaTable()
private let resources = table.resources.filter { table.hasProtobuf($0.kind) }

/// The transcoder's result for a text; `message` is nil for an error.
private func transcoded(_ text: [UInt8], _ schema: TypeSchema) -> (message: [UInt8]?, isThroughTree: Bool) {
    var transcoder = ProtobufTranscoder(schema, in: table)
    text.withUnsafeBytes { transcoder.add($0) }
    var field: [UInt8] = []
    do throws(ProtobufError) {
        try transcoder.finish(asField: 1) { field = Array($0) }
        var reader = ProtobufReader(field)
        _ = try reader.next()
        return (try reader.byteArray(), transcoder.slowPathCount > 0)
    } catch { return (nil, transcoder.slowPathCount > 0) }
}

/// The same by the parser and the tree encoder.
private func encoded(_ text: [UInt8], _ schema: TypeSchema) -> [UInt8]? {
    do { return try JSON.parse(text).object.map { try table.encodeProtobuf($0, as: schema) } } catch { return nil }
}

private func definition(_ suffix: String) throws -> TypeSchema {
    try #require(table.definitions.first { $0.hasSuffix(suffix) }.flatMap { table.type(named: $0) })
}

private func stored(_ object: JSON, _ revision: Int64) throws -> StoredObject {
    try #require(StoredObject(StoredObject.compressed(StoredObject.encode(object)), revision: Revision(revision)))
}

private func bytes(_ buffer: ByteBuffer?) -> [UInt8]? { buffer.map { Array($0.readableBytesView) } }

/// Requests and answers of a real API server, with times in place of their placeholders.
private func goldenObjects() throws -> [JSON] {
    let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    return try ["answers", "definitions"].flatMap { name in
        let text = try String(
            contentsOf: folder.appendingPathComponent("Data/Golden/api/\(name).jsonl"), encoding: .utf8)
        return try text.replacingOccurrences(of: "<time>", with: "2026-01-02T03:04:05Z").split(separator: "\n")
            .flatMap { line in
                let tree = try JSON.parse(String(line))
                return [tree["body"], tree["answer"]].compactMap { $0 }
            }
    }
}

@Suite struct TranscoderFuzzTests {
    @Test func `generated objects of every definition give the bytes of the tree encoder, without a tree`() throws {
        for seed in seeds(count: 6) {
            for name in table.definitions {
                let schema = try #require(table.type(named: name))
                var generator = ObjectGenerator(table, seed: seed * 1000 + schema.id.index)
                let text = generator.message(schema).serialized()
                let made = transcoded(text, schema)
                let isSame = made.message != nil && made.message == encoded(text, schema)
                try #require(isSame && !made.isThroughTree, "SEED=\(seed) \(name)")
            }
        }
    }

    @Test func `recorded objects give the bytes of the tree encoder`() throws {
        var direct = 0
        for object in try goldenObjects() {
            let kind = GroupVersionKind(apiVersion: object.apiVersion, kind: object.kind)
            guard let schema = table.type(of: kind) else { continue }
            let made = transcoded(object.serialized(), schema)
            #expect(made.message == encoded(object.serialized(), schema), "\(object.text)")
            if !made.isThroughTree { direct += 1 }
        }
        #expect(direct > 1000)
    }

    @Test(arguments: [nil, "v1", "v1beta1"])
    func `stored objects and lists of every kind give the envelopes of their trees`(version: String?) throws {
        func shaped(_ tree: JSON, _ kind: String) -> JSON {
            guard let version else { return tree }
            var tree = tree
            tree["kind"] = .string(kind)
            tree["apiVersion"] = .string("meta.k8s.io/\(version)")
            return tree
        }
        for seed in seeds(count: 1) {
            for (index, resource) in resources.enumerated() where resource.verbs.contains("list") {
                let form = try #require(StoredProtobuf(resource, metadataVersion: version, in: table))
                var generator = ObjectGenerator(table, seed: seed * 1000 + index)
                let items = try [9, .max].map { try stored(generator.object(of: resource), $0) }
                let trees = try items.map { try #require($0.tree(resource)) }
                let metadata: JSON = ["resourceVersion": "7", "continue": "a", "remainingItemCount": 3]
                let list: JSON = [
                    "kind": .string(resource.listKind), "apiVersion": .string(resource.kind.apiVersion),
                    "metadata": metadata, "items": .array(trees)
                ]
                let isServed = resource.isServedAsStored(items[0])
                let wanted = try [shaped(trees[0], "PartialObjectMetadata"), shaped(list, "PartialObjectMetadataList")]
                    .map { isServed ? try table.encodeProtobuf($0) : nil }
                let made = [form.object(items[0]), form.list(items, storedBytes: 0, metadata: metadata)].map(bytes)
                let isSame = made == wanted
                #expect(isSame, "SEED=\(seed) \(resource.kind)")
            }
        }
    }

    @Test func `a deleted object takes the revision of its deletion`() throws {
        let pods = try #require(table.resource(.pods))
        let pod = try stored(["metadata": ["name": "p"]], 4)
        let made = bytes(StoredProtobuf(pods, in: table)?.object(pod, revision: Revision(5)))
        #expect(try table.decodeProtobuf(try #require(made)).resourceVersion == "5")
    }

    @Test(arguments: [
        #"{ "name": "a" }"#, #"{"name":"a","name":"b"}"#, #"{"n\u0061me":"a"}"#, #"{"name":"\ud83d\ude00\ud83d"}"#,
        #"{"resources":{"limits":{"cpu":1,"memory":0.5}}}"#, #"{"name":1}"#, #"{"args":[null]}"#, #"{"name":"a"}x"#,
        #"{"ports":[{"hostPort":9223372036854775808}]}"#, #"{"ports":[{"hostPort":1.0}]}"#, #"{"x":1e999}"#, "[]", ""
    ])
    func `unusual text goes through the tree, with its result or its error`(text: String) throws {
        let container = try definition("core.v1.Container")
        let made = transcoded(Array(text.utf8), container)
        #expect(made.isThroughTree && made.message == encoded(Array(text.utf8), container))
    }

    @Test func `altered text gives an error or the bytes of the tree encoder`() throws {
        for name in ["core.v1.Pod", "core.v1.Secret", "v1.JSONSchemaProps", "meta.v1.ObjectMeta"] {
            let schema = try definition(name)
            let corpus = (0..<40).map { seed in
                var generator = ObjectGenerator(table, seed: seed)
                return generator.message(schema).serialized()
            }
            try fuzz("transcoder", corpus.filter { $0.count < 3000 }, count: 1000) { text in
                let (made, wanted) = (transcoded(text, schema).message, encoded(text, schema))
                if made == wanted { return }
                // Raw values and doubled keys of maps pass as they are written; a stored text has neither oddity.
                let isAsWritten = try JSON.parse(text).serialized() == text
                #expect(made != nil && wanted != nil && !isAsWritten, "\(String(decoding: text, as: UTF8.self))")
            }
        }
    }

    @Test func `altered stored values give an envelope or nothing`() throws {
        let pods = try #require(table.resource(.pods))
        let forms = [nil, "v1"].compactMap { StoredProtobuf(pods, metadataVersion: $0, in: table) }
        let pod: JSON = ["metadata": ["name": "p", "labels": ["a": "b"]], "spec": ["containers": [["name": "c"]]]]
        fuzz("stored protobuf", [StoredObject.encode(pod)], count: 2000) { value in
            guard let object = StoredObject(value, revision: Revision(1)) else { return }
            for form in forms { #expect(bytes(form.object(object))?.starts(with: SchemaTable.protobufMagic) != false) }
        }
    }

    @Test(arguments: ["not", "default", "unknown"])
    func `nesting beyond the limit goes through the tree, which refuses it beyond its own`(member: String) throws {
        let schema = try definition("v1.JSONSchemaProps")
        func nested(_ depth: Int) -> [UInt8] {
            Array(
                (String(repeating: "{\"\(member)\":", count: depth) + "{}" + String(repeating: "}", count: depth)).utf8)
        }
        for depth in [63, 64] {
            let made = transcoded(nested(depth), schema)
            #expect(made.message == encoded(nested(depth), schema) && made.isThroughTree == (depth == 64))
        }
        #expect(transcoded(nested(100_000), schema).message == nil)
    }
}
