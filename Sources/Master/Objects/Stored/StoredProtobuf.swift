// Encodes protobuf responses directly from stored JSON, without building trees: one object, a list, or only their
// metadata. The output equals that of `encodeProtobuf`. The result is nil for a kind without protobuf, a version other
// than the stored one, or corrupt JSON; the caller then falls back to trees. No I/O.
import API
import KVCore
import NIOCore

/// The protobuf form of the objects of one resource.
package struct StoredProtobuf: Sendable {
    private let table: SchemaTable
    private let resource: ResourceSchema
    /// The version of `PartialObjectMetadata`; nil for whole objects.
    private let metadataVersion: String?
    /// The type that is transcoded: that of the object, or of its metadata.
    private let schema: TypeSchema

    private static let definitionPrefix = "io.k8s.apimachinery.pkg.apis.meta.v1."

    /// Returns nil if the type has no protobuf fields (`wire.targets`), or for whole objects of a custom resource.
    package init?(_ resource: ResourceSchema, metadataVersion: String? = nil, in table: SchemaTable) {
        let typeSchema =
            metadataVersion == nil
            ? table.type(of: resource.kind) : table.type(named: Self.definitionPrefix + "ObjectMeta")
        guard let typeSchema, !typeSchema.wire.targets.isEmpty, metadataVersion != nil || resource.custom == nil else {
            return nil
        }
        self.table = table
        self.resource = resource
        self.metadataVersion = metadataVersion
        schema = typeSchema
    }

    /// Encodes one object in the protobuf envelope. If given, `revision` is used as its resourceVersion.
    package func object(_ stored: StoredObject, revision: Revision? = nil) -> ByteBuffer? {
        guard resource.isServedAsStored(stored) else { return nil }
        var transcoder = ProtobufTranscoder(schema, in: table)
        var buffer = ByteBuffer()
        buffer.reserveCapacity(stored.textBytes + 256)
        buffer.writeBytes(head(metadataVersion == nil ? resource.kind.kind : "PartialObjectMetadata"))
        guard append(stored, revision, asField: ProtobufEnvelope.bodyField, &transcoder, to: &buffer) else {
            return nil
        }
        buffer.writeBytes(ProtobufEnvelope.tail)
        return buffer
    }

    /// Encodes a list in the protobuf envelope. `storedBytes` is the total size of the objects, for sizing the buffer.
    package func list(_ objects: some Sequence<StoredObject>, storedBytes: Int, metadata: JSON) -> ByteBuffer? {
        // `PartialObjectMetadataList` of `v1beta1` has the two fields in the other order.
        let (metadataField, itemField): (UInt32, UInt32) = metadataVersion == "v1beta1" ? (2, 1) : (1, 2)
        var head = head(metadataVersion == nil ? resource.listKind : "PartialObjectMetadataList")
        // The header ends with the body's length, which is not known yet. Leave space for the header, and write it
        // last, directly before the body.
        let headerSpace = head.count + ProtobufEnvelope.bodyHeadBytesMax
        var buffer = ByteBuffer.forList(bytes: headerSpace + storedBytes + 512)
        buffer.writeRepeatingByte(0, count: headerSpace)
        guard append(listMetadata: metadata, asField: metadataField, to: &buffer) else { return nil }
        var transcoder = ProtobufTranscoder(schema, in: table)
        let isBuiltIn = resource.custom == nil
        guard !isBuiltIn || !StoredForm.isConverted(resource.kind) else { return nil }
        for stored in objects {
            guard isBuiltIn || resource.isServedAsStored(stored),
                append(stored, nil, asField: itemField, &transcoder, to: &buffer)
            else { return nil }
        }
        head += ProtobufEnvelope.bodyHead(bytes: buffer.writerIndex - headerSpace)
        buffer.writeBytes(ProtobufEnvelope.tail)
        buffer.setBytes(head, at: headerSpace - head.count)
        buffer.moveReaderIndex(to: headerSpace - head.count)
        return buffer.slice()
    }

    /// The start of the protobuf envelope, which names the apiVersion and the kind.
    private func head(_ kind: String) -> [UInt8] {
        ProtobufEnvelope.head(
            apiVersion: metadataVersion.map { "meta.k8s.io/\($0)" } ?? resource.kind.apiVersion, kind: kind)
    }

    private func append(listMetadata: JSON, asField number: UInt32, to buffer: inout ByteBuffer) -> Bool {
        guard let schema = table.type(named: Self.definitionPrefix + "ListMeta") else { return false }
        var transcoder = ProtobufTranscoder(schema, in: table)
        listMetadata.serialized().withUnsafeBytes { transcoder.add($0) }
        do { try transcoder.finish(asField: number) { buffer.writeBytes($0) } } catch { return false }
        return true
    }

    /// Appends one object as the field `number`, with its resourceVersion spliced in. Returns false for corrupt JSON.
    private func append(
        _ stored: StoredObject, _ revision: Revision?, asField number: UInt32, _ transcoder: inout ProtobufTranscoder,
        to buffer: inout ByteBuffer
    ) -> Bool {
        let isWholeObject = metadataVersion == nil
        let (bytes, start) = stored.text
        bytes.withUnsafeBytes { raw in
            let first = isWholeObject ? start : start + StoredObject.metadataStart
            let end = isWholeObject ? raw.count : start + stored.metadataEnd
            transcoder.add(UnsafeRawBufferPointer(rebasing: raw[first..<(start + stored.resourceVersionOffset)]))
            transcoder.add(",\"resourceVersion\":\"")
            (revision ?? stored.revision).rawValue.withDecimalDigits { transcoder.add($0) }
            transcoder.add("\"")
            transcoder.add(UnsafeRawBufferPointer(rebasing: raw[(start + stored.resourceVersionOffset)..<end]))
        }
        // Metadata alone is wrapped as field 1 of a `PartialObjectMetadata`.
        do { try transcoder.finish(asField: number, inner: isWholeObject ? nil : 1) { buffer.writeBytes($0) } } catch {
            return false
        }
        return true
    }
}

extension ProtobufTranscoder {
    fileprivate mutating func add(_ text: StaticString) {
        add(UnsafeRawBufferPointer(start: text.utf8Start, count: text.utf8CodeUnitCount))
    }
}
