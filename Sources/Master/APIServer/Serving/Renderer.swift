// Encodes objects, lists and watch events in the format that the client asked for. JSON is copied from the stored
// bytes, and protobuf is transcoded from them. The cells of a Table, YAML and converted versions are built from parsed
// trees. Its only side effect is reading the clock for the ages in tables.
import API
import KVCore
import NIOCore
import Objects

/// The members of a list's metadata.
struct ListMeta: Sendable {
    var revision: Revision
    var continueToken = ""
    /// The number of objects after this page; nil if it is unknown or the list is complete.
    var remaining: Int?

    var tree: JSON {
        var json: JSON = ["resourceVersion": .string("\(revision)")]
        if !continueToken.isEmpty { json["continue"] = .string(continueToken) }
        if let remaining { json["remainingItemCount"] = .int(Int64(remaining)) }
        return json
    }

    /// The metadata of a list of whole objects. That of custom resources always has `continue`, as in Kubernetes.
    func tree(ofListOf resource: ResourceSchema) -> JSON {
        var json: JSON = tree
        if resource.custom != nil { json["continue"] = .string(continueToken) }
        return json
    }
}

struct Renderer: Sendable {
    let schema: SchemaTable
    let now: @Sendable () -> Double

    /// Encodes any JSON value in the requested encoding. Falls back to JSON if the kind has no protobuf encoding.
    func bytes(_ json: JSON, _ representation: Representation) -> (body: ByteBuffer, encoding: Encoding) {
        switch representation.encoding {
        case .json: return (encodeJSON(json, pretty: representation.isPretty), .json)
        case .yaml: return (ByteBuffer(bytes: YAML.write(json)), .yaml)
        case .protobuf:
            do { return (ByteBuffer(bytes: try schema.encodeProtobuf(json)), .protobuf) } catch {
                return (encodeJSON(json, pretty: false), .json)
            }
        }
    }

    private func encodeJSON(_ json: JSON, pretty: Bool) -> ByteBuffer {
        var bytes = json.serialized()
        bytes.append(UInt8(ascii: "\n"))
        return pretty ? PrettyJSON.indent(ByteBuffer(bytes: bytes)) : ByteBuffer(bytes: bytes)
    }

    /// Converts one object to the requested form. Throws 406 if a list form was requested.
    func shaped(_ object: JSON, _ resource: ResourceSchema, _ form: Form, rows: RowObject) throws(StatusError) -> JSON {
        // `.metadata` is PartialObjectMetadata, and `version` is that of `meta.k8s.io`.
        switch form {
        case .object: return object
        case .table(let version):
            return table([object], resource, version, ["resourceVersion": .string(object.resourceVersion)], rows)
        case .metadata(let version): return Self.partial(object, version)
        case .metadataList:
            throw Status.notAcceptable(
                message:
                    "you requested PartialObjectMetadataList, but the requested object is not a list "
                    + "(*\(resource.kind.goPackage).\(resource.kind.kind))"
            )
        }
    }

    /// A stored object in the requested form.
    func object(
        _ stored: StoredObject, _ resource: ResourceSchema, _ representation: Representation, rows: RowObject
    ) throws(StatusError) -> (body: ByteBuffer, encoding: Encoding) {
        if representation.encoding == .json && representation.form == .object && !representation.isPretty
            && resource.isServedAsStored(stored)
        {
            var buffer = ByteBuffer()
            // The stored JSON lacks the resourceVersion (at most `spliceBytesMax`), `kind` and `apiVersion`.
            buffer.reserveCapacity(stored.textBytes + StoredObject.spliceBytesMax + 128)
            stored.writeObject(resource.kind, into: &buffer)
            buffer.writeStaticString("\n")
            return (buffer, .json)
        }
        if let body = protobufTranscoder(resource, representation, isList: false)?.object(stored) {
            return (body, .protobuf)
        }
        let json = try shaped(stored.tree(resource) ?? .null, resource, representation.form, rows: rows)
        return bytes(json, representation)
    }

    /// A list in the requested form.
    /// `storedBytes` is the size of all its objects, and only sizes the buffer.
    func list(
        _ objects: [FeedObject], storedBytes: Int, _ meta: ListMeta, _ resource: ResourceSchema,
        _ representation: Representation, rows: RowObject
    ) throws(StatusError) -> (body: ByteBuffer, encoding: Encoding) {
        if case .metadata = representation.form {
            throw Status.notAcceptable(
                message:
                    "you requested PartialObjectMetadata, but the requested object is a list "
                    + "(*\(resource.kind.goPackage).\(resource.listKind))"
            )
        }
        if representation.encoding == .json && representation.isPretty {
            let compact = Representation(form: representation.form)
            let body = try list(objects, storedBytes: storedBytes, meta, resource, compact, rows: rows).body
            return (PrettyJSON.indent(body), .json)
        }
        if representation.encoding == .json && objects.allSatisfy({ resource.isServedAsStored($0.stored) }) {
            if representation.form == .object {
                return (listFromStoredBytes(objects, storedBytes, meta, resource), .json)
            }
            if case .table(let version) = representation.form {
                let table: StoredTable = StoredTable(resource, in: schema, version: version, rows: rows, now: now())
                if let body = table.list(objects.map(\.stored), metadata: meta.tree) { return (body, .json) }
            }
        }
        if let transcoder = protobufTranscoder(resource, representation, isList: true),
            let body = transcoder.list(objects.lazy.map(\.stored), storedBytes: storedBytes, metadata: meta.tree)
        {
            return (body, .protobuf)
        }
        return bytes(
            listTree(objects.map { $0.tree(resource) }, meta, resource, representation.form, rows), representation)
    }

    /// The transcoder from stored JSON to protobuf; nil if the response is not protobuf or needs parsed objects.
    private func protobufTranscoder(
        _ resource: ResourceSchema, _ representation: Representation, isList: Bool
    ) -> StoredProtobuf? {
        guard representation.encoding == .protobuf else { return nil }
        switch (representation.form, isList) {
        case (.object, _): return StoredProtobuf(resource, in: schema)
        case (.metadata(let version), false), (.metadataList(let version), true):
            return StoredProtobuf(resource, metadataVersion: version, in: schema)
        default: return nil
        }
    }

    /// Builds a JSON list by copying the stored bytes of its objects, without parsing them.
    private func listFromStoredBytes(
        _ objects: [FeedObject], _ storedBytes: Int, _ meta: ListMeta, _ resource: ResourceSchema
    )
        -> ByteBuffer
    {
        // Only the items of custom resources name their kind. This is the beginning of each item.
        var opening = ByteBuffer()
        if resource.custom == nil {
            opening.writeStaticString("{")
        } else {
            opening.writeKind(resource.kind.kind, resource.resource.apiVersion)
            opening.writeStaticString(",")
        }
        let extraBytes: Int = StoredObject.spliceBytesMax + opening.readableBytes
        var buffer = ByteBuffer.forList(bytes: storedBytes + objects.count * extraBytes + 512)
        buffer.writeKind(resource.listKind, resource.resource.apiVersion)
        buffer.writeStaticString(",\"metadata\":")
        buffer.writeBytes(meta.tree(ofListOf: resource).serialized())
        buffer.writeStaticString(",\"items\":[")
        var isFirst = true
        for object in objects {
            if !isFirst { buffer.writeStaticString(",") }
            buffer.writeImmutableBuffer(opening)
            isFirst = false
            // Also writes the object's closing brace.
            object.stored.writeMembers(into: &buffer)
        }
        buffer.writeStaticString("]}\n")
        return buffer
    }

    func listTree(
        _ items: [JSON], _ meta: ListMeta, _ resource: ResourceSchema, _ form: Form, _ rows: RowObject
    )
        -> JSON
    {
        switch form {
        case .table(let version): return table(items, resource, version, meta.tree, rows)
        case .metadataList(let version), .metadata(let version):
            return [
                "kind": "PartialObjectMetadataList", "apiVersion": .string("meta.k8s.io/\(version)"),
                "metadata": meta.tree,
                "items": .array(items.map { Self.partial($0, version) })
            ]
        case .object:
            let listed: [JSON] = items.map { item in
                if resource.custom != nil { return item }
                var item = item
                item["kind"] = nil
                item["apiVersion"] = nil
                return item
            }
            return [
                "kind": .string(resource.listKind), "apiVersion": .string(resource.resource.apiVersion),
                "metadata": meta.tree(ofListOf: resource),
                "items": .array(listed)
            ]
        }
    }

    /// The object as a PartialObjectMetadata.
    static func partial(_ object: JSON, _ version: String) -> JSON {
        [
            "kind": "PartialObjectMetadata", "apiVersion": .string("meta.k8s.io/\(version)"),
            "metadata": object["metadata"] ?? [:]
        ]
    }

    /// The object that `includeObject` puts beside a row's cells.
    static func rowObject(_ object: JSON, _ version: String, _ rows: RowObject) -> JSON {
        switch rows {
        case .none: .null
        case .metadata: partial(object, version)
        case .object: object
        }
    }

    /// Builds a Table of `meta.k8s.io/<version>`. `metadata` is the Table's own, and `rows` is `includeObject`. A watch
    /// sets `includesColumns` only for its first event.
    func table(
        _ objects: [JSON], _ resource: ResourceSchema, _ version: String, _ metadata: JSON, _ rows: RowObject,
        includesColumns: Bool = true
    ) -> JSON {
        let now = now()
        let tableRows = objects.map { object -> JSON in
            let row = schema.tableRow(object, of: resource, now: now)
            var json: JSON = ["cells": .array(row.cells)]
            if !row.conditions.isEmpty { json["conditions"] = .array(row.conditions) }
            json["object"] = .some(Self.rowObject(object, version, rows))
            return json
        }
        return [
            "kind": "Table", "apiVersion": .string("meta.k8s.io/\(version)"), "metadata": metadata,
            "columnDefinitions": includesColumns ? schema.columnDefinitions(resource) : .null, "rows": .array(tableRows)
        ]
    }
}
