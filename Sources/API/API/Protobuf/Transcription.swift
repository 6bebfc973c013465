// The inner loop of `ProtobufTranscoder`: one pass over compact JSON that writes protobuf, using the tables of
// `WireLayout`. Fields are written in the order of the JSON members, and sorted by field number at the end of each
// message. So a byte is copied at most three times per nesting level, and `CompactText.depthMax` bounds the levels. The
// output must equal that of `ProtobufEncoder` for the same text; where it might not, `NeedsFullParser` is thrown.
import System

struct Transcription: ~Copyable {
    /// The tokenizer, positioned at the next unread byte of the JSON.
    private var text: CompactText
    /// The protobuf bytes. `open(number)` begins a length-delimited field, and `close` fills in its length.
    var output = WireBuffer(capacity: 4096)
    /// The output range of each field of the open messages, by depth and field index.
    private let fieldRanges: UnsafeMutablePointer<Range<Int>>

    init() {
        // An empty text with its padding, until `run` replaces it.
        text = CompactText(padded: ("\0\0\0\0\0\0\0\0" as StaticString).utf8Start, count: 0)
        fieldRanges = .allocate(capacity: CompactText.depthMax * WireLayout.fieldsMax)
    }

    deinit { fieldRanges.deallocate() }

    /// Transcodes the one object in `input` and appends its fields to the output.
    mutating func run(_ input: CompactText, _ layout: UnsafePointer<WireLayout>) throws(NeedsFullParser) {
        text = input
        try writeFields(layout, depth: 0)
        guard text.isAtEnd else { throw NeedsFullParser() }
    }

    /// Transcodes one object. `seen` and `written` are bit masks of field indexes: the members that occurred, and those
    /// that produced output. If the output is out of order, a sorted copy is appended and the original removed.
    private mutating func writeFields(_ layout: UnsafePointer<WireLayout>, depth: Int) throws(NeedsFullParser) {
        guard depth < CompactText.depthMax, layout.pointee.isComplete else { throw NeedsFullParser() }
        guard try text.enter("{", "}") else { return }
        let start = output.count
        let fieldRanges = fieldRanges + depth * WireLayout.fieldsMax
        var seen: UInt64 = 0
        var written: UInt64 = 0
        var isOrdered = true
        repeat {
            let name = try text.plainString()
            try text.expect(":")
            guard let bytes = name.baseAddress, let index = layout.pointee.index(of: bytes, count: name.count) else {
                try text.skipValue(depth: depth + 1)
                continue
            }
            let bit: UInt64 = 1 &<< UInt64(truncatingIfNeeded: index)
            // A duplicate key.
            guard seen & bit == 0 else { throw NeedsFullParser() }
            seen |= bit
            let fieldStart = output.count
            if !text.consume(word: "null") { try writeMember(layout.pointee.fields[index], depth) }
            if output.count == fieldStart { continue }
            (fieldRanges + index).initialize(to: fieldStart..<output.count)
            // A field with a higher index came first, or this one belongs in an embedded message.
            if written > bit || layout.pointee.fields[index].outer.number != 0 { isOrdered = false }
            written |= bit
        } while try text.hasMore(before: "}")
        if isOrdered { return }
        let end = output.count
        appendOrdered(written, layout, fieldRanges, level: 0)
        output.remove(start..<end)
    }

    /// Appends copies of the written fields in the order of their numbers, wrapped in the embedded messages that JSON
    /// inlines.
    /// `fields` is a mask of field indexes, which ascend with the field numbers. `level` is the number of embedded
    /// messages that are open. A `group` is the field's embedded message at that level; number 0 means none.
    private mutating func appendOrdered(
        _ fields: UInt64, _ layout: UnsafePointer<WireLayout>, _ fieldRanges: UnsafePointer<Range<Int>>, level: Int
    ) {
        var remaining = fields
        while remaining != 0 {
            let index = remaining.trailingZeroBitCount
            let group = layout.pointee.fields[index].group(atLevel: level)
            if group.number == 0 {
                output.appendCopy(of: fieldRanges[index])
                remaining &= remaining &- 1  // clears the lowest set bit
            } else {
                let start = output.open(group.number)
                appendOrdered(remaining & group.fields, layout, fieldRanges, level: level + 1)
                output.close(start)
                remaining &= ~group.fields
            }
        }
    }

    @inline(__always)
    private mutating func writeMember(_ field: WireField, _ depth: Int) throws(NeedsFullParser) {
        switch field.shape {
        case .single: try writeValue(field.value, field.layout, field.number, depth)
        case .list: try writeList(field.value, field.layout, field.number, depth)
        case .map, .mapOfLists: try writeMapEntries(field, depth)
        }
    }

    private mutating func writeList(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ number: UInt32, _ depth: Int
    ) throws(NeedsFullParser) {
        guard try text.enter("[", "]") else { return }
        repeat { try writeValue(type, layout, number, depth) } while try text.hasMore(before: "]")
    }

    /// Writes a map. Each entry is a message with the key as field 1 and the value as field 2. A list value is wrapped
    /// in a message with the items as field 1.
    private mutating func writeMapEntries(_ field: WireField, _ depth: Int) throws(NeedsFullParser) {
        guard try text.enter("{", "}") else { return }
        repeat {
            let entry = output.open(field.number)
            try writeString(1)
            try text.expect(":")
            if field.shape == .mapOfLists {
                let items = output.open(2)
                try writeList(field.value, field.layout, 1, depth)
                output.close(items)
            } else {
                try writeValue(field.value, field.layout, 2, depth)
            }
            output.close(entry)
        } while try text.hasMore(before: "}")
    }
}

// Values.
extension Transcription {
    /// Writes one value, or one element of a list or map, as field `number`. `layout` is the value's own layout if it
    /// is a message.
    @inline(__always)
    private mutating func writeValue(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ number: UInt32, _ depth: Int
    ) throws(NeedsFullParser) {
        switch type {
        case .string: try writeString(number)
        case .integer: output.field(number, varint: UInt64(bitPattern: try text.integer()))
        case .bool: output.field(number, varint: try text.bool() ? 1 : 0)
        case .double: output.field(number, double: try text.double())
        default: try writeDelimited(type, layout, number, depth)
        }
    }

    private mutating func writeString(_ number: UInt32) throws(NeedsFullParser) {
        let start = output.open(number)
        try text.copyString(into: &output)
        output.close(start)
    }

    /// Writes a length-delimited value: a message or bytes.
    private mutating func writeDelimited(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ number: UInt32, _ depth: Int
    ) throws(NeedsFullParser) {
        let start = output.open(number)
        switch type {
        case .message:
            guard let layout else { throw NeedsFullParser() }
            try writeFields(layout, depth: depth + 1)
        // A Quantity is a message with its text as field 1.
        case .quantity: try writeString(1)
        case .intOrString: try writeIntOrString()
        case .time: try writeTime()
        case .bytes: try writeBase64()
        case .raw: try writeRawJSON(depth)
        case .messageOrFlag, .messageOrList, .messageOrStrings: try writeUnion(type, layout, depth)
        case .string, .integer, .bool, .double, .other: throw NeedsFullParser()
        }
        output.close(start)
    }

    /// Writes an IntOrString: field 1 is the type (0 integer, 1 string), 2 the integer and 3 the string.
    private mutating func writeIntOrString() throws(NeedsFullParser) {
        let isString = text.isAt("\"")
        output.field(1, varint: isString ? 1 : 0)
        output.field(2, varint: isString ? 0 : UInt64(bitPattern: try text.integer()))
        // The unused one of the two values is written too, as 0 or as an empty string.
        if isString { try writeString(3) } else { output.close(output.open(3)) }
    }

    /// Writes a Time or MicroTime: field 1 is the seconds and 2 the nanoseconds.
    private mutating func writeTime() throws(NeedsFullParser) {
        guard let parts = Timestamp.parts(utf8: try text.plainString()) else { throw NeedsFullParser() }
        output.field(1, varint: UInt64(bitPattern: parts.seconds))
        output.field(2, varint: UInt64(bitPattern: parts.nanoseconds))
    }

    /// Writes a RawExtension or FieldsV1, whose field 1 holds the JSON text itself.
    private mutating func writeRawJSON(_ depth: Int) throws(NeedsFullParser) {
        let first = text.cursor
        try text.skipValue(depth: depth + 1)
        let start = output.open(1)
        output.append(first, count: text.cursor - first)
        output.close(start)
    }

    /// Writes a union type. With a flag, field 1 is the flag and 2 the message; otherwise 1 is the message and 2 the
    /// list.
    private mutating func writeUnion(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ depth: Int
    ) throws(NeedsFullParser) {
        let isMessage = text.isAt("{")
        if type == .messageOrFlag {
            let isAllowed = isMessage ? true : try text.bool()
            output.field(1, varint: isAllowed ? 1 : 0)
            if isMessage { try writeDelimited(.message, layout, 2, depth) }
        } else if isMessage {
            try writeDelimited(.message, layout, 1, depth)
        } else {
            try writeList(type == .messageOrList ? .message : .string, layout, 2, depth)
        }
    }

    /// Decodes a base64 string into the output. Throws for line breaks and for any input that `Base64.decode` rejects.
    private mutating func writeBase64() throws(NeedsFullParser) {
        let digits = try text.plainString()
        guard digits.count % 4 == 0 else { throw NeedsFullParser() }
        var count = digits.count
        while count > 0, digits.count - count < 2, digits[count - 1] == UInt8(ascii: "=") { count -= 1 }
        let values = Base64Alphabet.standard.values
        var (bits, pendingBits): (UInt32, UInt32) = (0, 0)
        for index in 0..<count {
            let value = values[Int(digits[index])]
            // 0xFF marks a byte that is no base64 digit.
            guard value != 0xFF else { throw NeedsFullParser() }
            bits = bits &<< 6 | UInt32(value)
            pendingBits &+= 6
            if pendingBits < 8 { continue }
            pendingBits &-= 8
            output.append(UInt8(truncatingIfNeeded: bits &>> pendingBits))
        }
    }
}
