// Converts JSON text to protobuf without building a tree, for responses from stored objects. The result equals that of
// `encodeProtobuf` for the parsed text. Input that the single pass does not support (white space, a quantity as a
// number, more than 64 levels) goes through the parser and the tree encoder, which also report all errors. One
// transcoder serves all items of a list, so that an item allocates nothing. Pure.
import Protobuf

/// Transcodes objects of one type from the schema table.
package struct ProtobufTranscoder: ~Copyable {
    /// Keeps the memory of `layout` alive.
    private let table: SchemaTable
    private let schema: TypeSchema
    /// The fields of `schema`, compiled for lookup by the bytes of their JSON names.
    private let layout: UnsafePointer<WireLayout>
    private var input = WireBuffer(capacity: 4096)
    /// The single pass. It owns the output buffer.
    private var transcription = Transcription()
    /// The number of objects that needed the slow path through a tree.
    package private(set) var slowPathCount = 0

    /// `schema` must be a definition of `table`.
    package init(_ schema: TypeSchema, in table: SchemaTable) {
        self.table = table
        self.schema = schema
        layout = table.layout(schema.id)
    }

    /// Adds a part of the text of the next object.
    package mutating func add(_ text: UnsafeRawBufferPointer) { input.append(text) }

    /// Transcodes the text added so far, and calls `body` with the message encoded as field `number`. With `inner`,
    /// that field is a wrapper message whose field `inner` is the object. The bytes are valid only during the call.
    package mutating func finish(
        asField number: UInt32, inner: UInt32? = nil, _ body: (UnsafeRawBufferPointer) -> Void
    ) throws(ProtobufError) {
        try transcode(number, inner)
        body(transcription.output.bytes)
    }

    private mutating func transcode(_ number: UInt32, _ inner: UInt32?) throws(ProtobufError) {
        let count = input.count
        // The tokenizer `CompactText` needs zero bytes after the text, because it has no bounds checks.
        for _ in 0..<CompactText.paddingBytes { input.append(0) }
        defer { input.removeAll() }
        transcription.output.removeAll()
        // `open` begins a length-delimited field and returns the offset of its content; `close` fills in the length.
        let outer = transcription.output.open(number)
        let start = inner.map { transcription.output.open($0) } ?? outer
        do { try transcription.run(CompactText(padded: input.base, count: count), layout) } catch {
            slowPathCount += 1
            transcription.output.remove(start..<transcription.output.count)
            let bytes = try encodeViaTree(UnsafeRawBufferPointer(start: input.base, count: count))
            transcription.output.append(bytes, count: bytes.count)
        }
        if inner != nil { transcription.output.close(start) }
        transcription.output.close(outer)
    }

    private func encodeViaTree(_ text: UnsafeRawBufferPointer) throws(ProtobufError) -> [UInt8] {
        let json: JSON
        do { json = try JSON.parse(text) } catch { throw ProtobufError(message: error.message) }
        guard let object = json.object else { throw ProtobufError(message: "cannot encode \(Go.jsonType(json))") }
        return try table.encodeProtobuf(object, as: schema)
    }
}
