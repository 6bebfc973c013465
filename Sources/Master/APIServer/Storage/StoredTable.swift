// Writes the Table of a list as JSON, for `kubectl get`. The object in each row is copied from the stored bytes, and
// objects are parsed only for their cells. The result must equal that of `Renderer.table` byte for byte. No I/O.
import API
import Glibc
import NIOCore
import Objects

/// The Table of objects that are served as they are stored.
package struct StoredTable {
    /// The number of objects that are parsed together, and whose trees are in memory at once.
    private static let objectsPerPage: Int = 250
    /// The usual size of a row without its object; it only sizes the buffer.
    private static let rowBytes: Int = 320
    /// Quotes within strings are escaped, and labels and annotations are strings. So this text can only be the member.
    private static let managedFields: StaticString = ",\"managedFields\":["

    private let resource: ResourceSchema
    private let schema: SchemaTable
    private let apiVersion: String
    private let rows: RowObject
    private let now: Double

    /// `version` is that of `meta.k8s.io`, `rows` is `includeObject`, and `now` is in seconds since 1970.
    package init(_ resource: ResourceSchema, in schema: SchemaTable, version: String, rows: RowObject, now: Double) {
        self.resource = resource
        self.schema = schema
        apiVersion = "meta.k8s.io/\(version)"
        self.rows = rows
        self.now = now
    }

    /// `metadata` is the Table's own. Returns nil if an object cannot be parsed.
    package func list(_ objects: [StoredObject], metadata: JSON) -> ByteBuffer? {
        let head: JSON = [
            "kind": "Table", "apiVersion": .string(apiVersion), "metadata": metadata,
            "columnDefinitions": schema.columnDefinitions(resource)
        ]
        var text: [UInt8] = head.serialized()
        let objectBytes: Int = objects.reduce(0) { $0 + copiedBytes(of: $1) }
        var buffer: ByteBuffer = ByteBuffer.forList(bytes: text.count + objects.count * Self.rowBytes + objectBytes)
        buffer.writeBytes(text.dropLast())
        buffer.writeStaticString(",\"rows\":[")
        var isFirst: Bool = true
        for start in stride(from: 0, to: objects.count, by: Self.objectsPerPage) {
            let page: [StoredObject] = Array(objects[start...].prefix(Self.objectsPerPage))
            for (object, tree) in zip(page, Wire.parseEach(page, writeForCells)) {
                guard let tree else { return nil }
                buffer.writeStaticString(isFirst ? "{\"cells\":" : ",{\"cells\":")
                isFirst = false
                write(schema.tableRow(tree, of: resource, now: now), using: &text, into: &buffer)
                writeRowObject(object, into: &buffer)
                buffer.writeStaticString("}")
            }
        }
        buffer.writeStaticString("]}\n")
        return buffer
    }

    private func copiedBytes(of object: StoredObject) -> Int {
        switch rows {
        case .none: 0
        case .metadata where StoredObject.isPlainText(object.bytes): object.metadataBytes.count
        case .metadata, .object: object.textBytes
        }
    }

    /// Writes the JSON from which the cells are computed. No cell of a built-in kind shows the kind, the
    /// resourceVersion or `managedFields`, which is the last member of the metadata and often half of the object. The
    /// columns of a custom resource may show any field.
    private func writeForCells(_ object: StoredObject, into buffer: inout ByteBuffer) {
        guard resource.custom == nil, StoredObject.isPlainText(object.bytes) else {
            return object.writeObject(resource.kind, into: &buffer)
        }
        // For plain text this is a slice of `bytes`.
        let metadata: ArraySlice<UInt8> = object.metadataBytes
        let end: Int = Self.startOfManagedFields(in: metadata) ?? metadata.endIndex - 1
        buffer.writeStaticString("{\"metadata\":")
        object.bytes.withUnsafeBytes { (bytes: UnsafeRawBufferPointer) in
            buffer.writeBytes(
                UnsafeRawBufferPointer(rebasing: bytes[metadata.startIndex..<max(end, metadata.startIndex)]))
            // The rest begins with the closing brace of the metadata.
            buffer.writeBytes(UnsafeRawBufferPointer(rebasing: bytes[(metadata.endIndex - 1)...]))
        }
    }

    private static func startOfManagedFields(in metadata: ArraySlice<UInt8>) -> Int? {
        let length: Int = managedFields.utf8CodeUnitCount
        return metadata.withUnsafeBufferPointer { (bytes: UnsafeBufferPointer<UInt8>) -> Int? in
            guard let base = bytes.baseAddress, bytes.count >= length else { return nil }
            // The pattern ends with a bracket, and few others come before it.
            var from: Int = length - 1
            while let found = memchr(base + from, Int32(UInt8(ascii: "[")), bytes.count - from) {
                from = UnsafeRawPointer(base).distance(to: UnsafeRawPointer(found)) + 1
                if memcmp(base + (from - length), managedFields.utf8Start, length) == 0 {
                    return metadata.startIndex + from - length
                }
            }
            return nil
        }
    }

    /// Writes the cells and the conditions. `text` is scratch space.
    private func write(_ row: TableRow, using text: inout [UInt8], into buffer: inout ByteBuffer) {
        text.removeAll(keepingCapacity: true)
        JSON.array(row.cells).write(into: &text)
        if !row.conditions.isEmpty {
            text.append(UInt8(ascii: ","))
            Wire.append(JSONObject.Member(key: "conditions", value: .array(row.conditions)), to: &text)
        }
        buffer.writeBytes(text)
    }

    private func writeRowObject(_ object: StoredObject, into buffer: inout ByteBuffer) {
        buffer.writeStaticString(",\"object\":")
        switch rows {
        case .none: buffer.writeStaticString("null")
        case .object: object.writeObject(resource.kind, into: &buffer)
        case .metadata:
            buffer.writeKind("PartialObjectMetadata", apiVersion)
            buffer.writeStaticString(",\"metadata\":")
            object.writeMetadata(into: &buffer)
            buffer.writeStaticString("}")
        }
    }
}
