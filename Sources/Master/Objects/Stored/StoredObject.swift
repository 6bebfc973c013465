// The storage format of an API object: a short header, then its JSON without kind, apiVersion and resourceVersion.
// Responses splice those three fields in without parsing, so a list of 10,000 pods is only buffer copies. An unknown
// format gives nil and never traps. No I/O.
import API
import KVCore
import NIOCore

/// A stored value and the fields of its header. There are three formats.
///
/// Format 1 has the format number (1 byte), `resourceVersionOffset` and `metadataEnd` (4 bytes each, little-endian),
/// and then JSON that begins with `{"metadata":{`.
///
/// Format 2, for custom resources, adds the object's API version before the JSON, prefixed by its length (1 byte).
///
/// Format 3 wraps one of the other formats and compresses its JSON; see `StoredObject+Compression`.
package struct StoredObject: Sendable {
    static let format: UInt8 = 1
    static let versionedFormat: UInt8 = 2
    static let compressedFormat: UInt8 = 3
    private static let headerBytes = 9
    /// The positions of `resourceVersionOffset` and `metadataEnd` within the header.
    private static let resourceVersionField = 1, metadataEndField = 5
    static let metadataStart = 12  // after `{"metadata":`

    /// The bytes as they are stored.
    package let bytes: [UInt8]
    /// The offset of the JSON, or of its compressed form.
    let start: Int
    /// The size of the JSON.
    package let textBytes: Int
    /// The API version in which a custom resource was stored; empty if none was recorded.
    package let version: String
    /// Whether a webhook has converted the object to the requested version.
    package var isConverted = false
    /// The offset within the JSON at which `,"resourceVersion":"N"` is inserted for a response.
    let resourceVersionOffset: Int
    /// The offset within the JSON just after the closing brace of `metadata`.
    let metadataEnd: Int
    /// The store's revision of the value's last change, which is the object's resourceVersion.
    package let revision: Revision

    package init?(_ value: [UInt8], revision: Revision) {
        let isCompressed = value.first == Self.compressedFormat
        let headerStart = isCompressed ? Self.compressedHeaderBytes : 0
        let headerEnd = headerStart + Self.headerBytes
        guard value.count > headerEnd else { return nil }
        switch value[headerStart] {
        case Self.format:
            start = headerEnd
            version = ""
        case Self.versionedFormat:
            start = headerEnd + 1 + Int(value[headerEnd])
            guard start < value.count else { return nil }
            version = String(decoding: value[(headerEnd + 1)..<start], as: UTF8.self)
        default: return nil
        }
        resourceVersionOffset = Self.readUInt32(value, headerStart + Self.resourceVersionField)
        metadataEnd = Self.readUInt32(value, headerStart + Self.metadataEndField)
        textBytes = isCompressed ? Self.readUInt32(value, 1) : value.count - start
        guard resourceVersionOffset >= Self.metadataStart, resourceVersionOffset <= metadataEnd,
            metadataEnd < textBytes,
            !isCompressed || textBytes <= Self.compressedTextBytesMax
        else { return nil }
        bytes = value
        self.revision = revision
    }

    /// Whether a stored value contains its JSON as plain text, neither compressed nor encrypted.
    package static func isPlainText(_ value: [UInt8]) -> Bool {
        value.first == format || value.first == versionedFormat
    }

    private static func readUInt32(_ value: [UInt8], _ at: Int) -> Int {
        Int(value[at]) | Int(value[at + 1]) << 8 | Int(value[at + 2]) << 16 | Int(value[at + 3]) << 24
    }

    /// The maximum number of bytes that inserting the resourceVersion adds.
    package static let spliceBytesMax = 48

    /// Writes `"metadata":{...},...}`. The caller must already have written the opening brace and any members before
    /// these.
    /// If given, `revision` replaces the object's resourceVersion, here and in the other `write` methods.
    package func writeMembers(into buffer: inout ByteBuffer, revision: Revision? = nil) {
        let (bytes, start) = text
        bytes.withUnsafeBytes { raw in
            _ = buffer.writeBytes(UnsafeRawBufferPointer(rebasing: raw[(start + 1)..<(start + resourceVersionOffset)]))
            buffer.writeStaticString(",\"resourceVersion\":\"")
            buffer.writeDecimal((revision ?? self.revision).rawValue)
            buffer.writeStaticString("\"")
            _ = buffer.writeBytes(UnsafeRawBufferPointer(rebasing: raw[(start + resourceVersionOffset)...]))
        }
    }

    /// Writes the metadata object alone: `{...}`.
    package func writeMetadata(into buffer: inout ByteBuffer, revision: Revision? = nil) {
        let (bytes, start) = text
        bytes.withUnsafeBytes { raw in
            _ = buffer.writeBytes(
                UnsafeRawBufferPointer(rebasing: raw[(start + Self.metadataStart)..<(start + resourceVersionOffset)]))
            buffer.writeStaticString(",\"resourceVersion\":\"")
            buffer.writeDecimal((revision ?? self.revision).rawValue)
            buffer.writeStaticString("\"")
            _ = buffer.writeBytes(
                UnsafeRawBufferPointer(rebasing: raw[(start + resourceVersionOffset)..<(start + metadataEnd)]))
        }
    }

    /// The JSON text of the metadata, without the resourceVersion.
    package var metadataBytes: ArraySlice<UInt8> {
        let (bytes, start) = text
        return bytes[(start + Self.metadataStart)..<(start + metadataEnd)]
    }

    /// The whole object as a tree, with kind, apiVersion and resourceVersion.
    package func tree(_ kind: GroupVersionKind) -> JSON? {
        var buffer = ByteBuffer()
        buffer.reserveCapacity(textBytes + Self.spliceBytesMax + 128)
        writeObject(kind, into: &buffer)
        let tree = Wire.parse(buffer)
        return tree.map { StoredForm.fromStorageVersion($0, as: kind) }
    }

    /// The object as the given version of its resource serves it now.
    package func tree(_ resource: ResourceSchema) -> JSON? {
        tree(resource.kind).map { withCurrentDefinition($0, resource) }
    }

    /// The result of `tree(resource)` for each object.
    package static func trees(_ objects: [StoredObject], _ resource: ResourceSchema) -> [JSON?] {
        zip(objects, Wire.parseEach(objects) { $0.writeObject(resource.kind, into: &$1) }).map { object, tree in
            tree.map { object.withCurrentDefinition(StoredForm.fromStorageVersion($0, as: resource.kind), resource) }
        }
    }

    private func withCurrentDefinition(_ tree: JSON, _ resource: ResourceSchema) -> JSON {
        guard let custom = resource.custom, !resource.isServedAsStored(self) else { return tree }
        return custom.converted(tree, storedIn: version.isEmpty ? custom.traits.firstStoredVersion : version)
    }

    /// Writes the whole object: `{"kind":...,"apiVersion":...,"metadata":...}`.
    package func writeObject(_ kind: GroupVersionKind, into buffer: inout ByteBuffer, revision: Revision? = nil) {
        buffer.writeKind(kind.kind, kind.apiVersion)
        buffer.writeStaticString(",")
        writeMembers(into: &buffer, revision: revision)
    }
}

extension StoredObject {
    /// The order of the metadata's members in stored JSON. The empty string marks the position of the resourceVersion.
    private static let metadataOrder = [
        "name", "generateName", "namespace", "uid", "", "generation", "creationTimestamp", "deletionTimestamp",
        "deletionGracePeriodSeconds",
        "labels", "annotations", "ownerReferences", "finalizers", "managedFields"
    ]
    /// The order of the metadata's members in responses.
    package static let responseMetadataOrder = metadataOrder.map { $0.isEmpty ? "resourceVersion" : $0 }

    /// Encodes an object for storage, without its selfLink and resourceVersion. Pass `version` only for a custom
    /// resource, whose API version is stored with it.
    package static func encode(_ input: JSON, version: String? = nil) -> [UInt8] {
        let object = StoredForm.toStorageVersion(input)
        // The header's two offsets are filled in at the end.
        var out: [UInt8] = [format, 0, 0, 0, 0, 0, 0, 0, 0]
        if let name = version?.utf8.prefix(Int(UInt8.max)) {
            out[0] = versionedFormat
            out.append(UInt8(name.count))
            out.append(contentsOf: name)
        }
        let start = out.count
        out.append(contentsOf: Array("{\"metadata\":".utf8))
        let metadata = object["metadata"]?.object ?? [:]
        let resourceVersionOffset = appendMetadata(metadata, to: &out) - start
        let metadataEnd = out.count - start
        for member in object.object ?? [:] where !["kind", "apiVersion", "metadata"].contains(member.key) {
            out.append(UInt8(ascii: ","))
            Wire.append(member, to: &out)
        }
        out.append(UInt8(ascii: "}"))
        writeUInt32(resourceVersionOffset, at: resourceVersionField, in: &out)
        writeUInt32(metadataEnd, at: metadataEndField, in: &out)
        return out
    }

    /// Appends the metadata as JSON. Returns the offset in `out` at which the resourceVersion belongs.
    private static func appendMetadata(_ metadata: JSONObject, to out: inout [UInt8]) -> Int {
        out.append(UInt8(ascii: "{"))
        var resourceVersionOffset = 0
        var isFirst = true
        for key in metadataOrder {
            if key.isEmpty {
                resourceVersionOffset = out.count
                continue
            }
            guard let value = metadata[key], value != .null, key != "managedFields" || value != [] else { continue }
            if !isFirst { out.append(UInt8(ascii: ",")) }
            isFirst = false
            Wire.append(JSONObject.Member(key: key, value: value), to: &out)
        }
        out.append(UInt8(ascii: "}"))
        return resourceVersionOffset
    }

    static func writeUInt32(_ value: Int, at: Int, in out: inout [UInt8]) {
        for i in 0..<4 { out[at + i] = UInt8(truncatingIfNeeded: value >> (8 * i)) }
    }
}

extension Int64 {
    /// Calls `body` with the number's decimal digits, without allocating a String.
    func withDecimalDigits(_ body: (UnsafeRawBufferPointer) -> Void) {
        // 24 bytes on the stack: enough for a sign and 19 digits.
        var digits: (UInt64, UInt64, UInt64) = (0, 0, 0)
        withUnsafeMutableBytes(of: &digits) { raw in
            var at = raw.count
            var rest = magnitude
            repeat {
                at -= 1
                raw[at] = UInt8(ascii: "0") &+ UInt8(rest % 10)
                rest /= 10
            } while rest > 0
            if self < 0 {
                at -= 1
                raw[at] = UInt8(ascii: "-")
            }
            body(UnsafeRawBufferPointer(rebasing: raw[at...]))
        }
    }
}

extension ByteBuffer {
    mutating func writeDecimal(_ value: Int64) { value.withDecimalDigits { writeBytes($0) } }

    /// Writes `{"kind":"K","apiVersion":"V"`, without a closing brace.
    package mutating func writeKind(_ kind: String, _ apiVersion: String) {
        writeStaticString("{\"kind\":\"")
        writeString(kind)
        writeStaticString("\",\"apiVersion\":\"")
        writeString(apiVersion)
        writeStaticString("\"")
    }
}
