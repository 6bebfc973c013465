// The inner loop of `ProtobufTranscoder`: one pass over compact JSON that writes protobuf, using the tables of
// `WireLayout`. Fields are written in the order of the JSON members, and sorted by field number at the end of each
// message. So a byte is copied at most three times per nesting level, and `CompactText.depthMax` bounds the levels. The
// output must equal that of `ProtobufEncoder` for the same text; where it might not, `UnusualText` is thrown.
import System

struct Transcription: ~Copyable {
    private var text: CompactText
    var output = WireBuffer(capacity: 4096)
    /// The output range of each field of the open messages, by depth and field index.
    private let places: UnsafeMutablePointer<Range<Int>>

    init() {
        text = CompactText(padded: ("\0\0\0\0\0\0\0\0" as StaticString).utf8Start, count: 0)
        places = .allocate(capacity: CompactText.depthMax * WireLayout.fieldsMax)
    }

    deinit { places.deallocate() }

    /// Transcodes the one object in `whole` and appends its fields to the output.
    mutating func run(_ whole: CompactText, _ layout: UnsafePointer<WireLayout>) throws(UnusualText) {
        text = whole
        try fields(layout, depth: 0)
        guard text.isAtEnd else { throw UnusualText() }
    }

    /// Transcodes one object. `seen` and `written` are bit masks of field indexes: the members that occurred, and those
    /// that produced output. If the output is out of order, a sorted copy is appended and the original removed.
    private mutating func fields(_ layout: UnsafePointer<WireLayout>, depth: Int) throws(UnusualText) {
        guard depth < CompactText.depthMax, layout.pointee.isComplete else { throw UnusualText() }
        guard try text.enter("{", "}") else { return }
        let start = output.count
        let places = places + depth * WireLayout.fieldsMax
        var (seen, written, isOrdered): (UInt64, UInt64, Bool) = (0, 0, true)
        repeat {
            let name = try text.plainString()
            try text.expect(":")
            guard let bytes = name.baseAddress, let index = layout.pointee.index(of: bytes, count: name.count) else {
                try text.skipValue(depth: depth + 1)
                continue
            }
            let bit: UInt64 = 1 &<< UInt64(truncatingIfNeeded: index)
            guard seen & bit == 0 else { throw UnusualText() }
            seen |= bit
            let before = output.count
            if !text.take(word: "null") { try member(layout.pointee.fields[index], depth) }
            if output.count == before { continue }
            (places + index).initialize(to: before..<output.count)
            if written > bit || layout.pointee.fields[index].outer.number != 0 { isOrdered = false }
            written |= bit
        } while try text.hasMore(before: "}")
        if isOrdered { return }
        let end = output.count
        appendOrdered(written, layout, places, level: 0)
        output.remove(start..<end)
    }

    /// Appends copies of the written fields in the order of their numbers, wrapped in the embedded messages that JSON
    /// inlines.
    private mutating func appendOrdered(
        _ fields: UInt64, _ layout: UnsafePointer<WireLayout>, _ places: UnsafePointer<Range<Int>>, level: Int
    ) {
        var rest = fields
        while rest != 0 {
            let index = rest.trailingZeroBitCount
            let group = layout.pointee.fields[index].group(atLevel: level)
            if group.number == 0 {
                output.appendCopy(of: places[index])
                rest &= rest &- 1
            } else {
                let start = output.open(group.number)
                appendOrdered(rest & group.fields, layout, places, level: level + 1)
                output.close(start)
                rest &= ~group.fields
            }
        }
    }

    @inline(__always)
    private mutating func member(_ field: WireField, _ depth: Int) throws(UnusualText) {
        switch field.shape {
        case .single: try value(field.value, field.layout, field.number, depth)
        case .list: try list(field.value, field.layout, field.number, depth)
        case .map, .mapOfLists: try entries(field, depth)
        }
    }

    private mutating func list(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ number: UInt32, _ depth: Int
    ) throws(UnusualText) {
        guard try text.enter("[", "]") else { return }
        repeat { try value(type, layout, number, depth) } while try text.hasMore(before: "]")
    }

    private mutating func entries(_ field: WireField, _ depth: Int) throws(UnusualText) {
        guard try text.enter("{", "}") else { return }
        repeat {
            let entry = output.open(field.number)
            try string(1)
            try text.expect(":")
            if field.shape == .mapOfLists {
                let items = output.open(2)
                try list(field.value, field.layout, 1, depth)
                output.close(items)
            } else {
                try value(field.value, field.layout, 2, depth)
            }
            output.close(entry)
        } while try text.hasMore(before: "}")
    }
}

// Values.
extension Transcription {
    @inline(__always)
    private mutating func value(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ number: UInt32, _ depth: Int
    ) throws(UnusualText) {
        switch type {
        case .string: try string(number)
        case .integer: output.field(number, varint: UInt64(bitPattern: try text.integer()))
        case .bool: output.field(number, varint: try text.bool() ? 1 : 0)
        case .double: output.field(number, double: try text.double())
        default: try delimited(type, layout, number, depth)
        }
    }

    private mutating func string(_ number: UInt32) throws(UnusualText) {
        let start = output.open(number)
        try text.copyString(into: &output)
        output.close(start)
    }

    /// Writes a length-delimited value: a message or bytes.
    private mutating func delimited(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ number: UInt32, _ depth: Int
    ) throws(UnusualText) {
        let start = output.open(number)
        switch type {
        case .message:
            guard let layout else { throw UnusualText() }
            try fields(layout, depth: depth + 1)
        case .quantity: try string(1)
        case .intOrString: try intOrString()
        case .time: try time()
        case .bytes: try base64()
        case .raw: try raw(depth)
        case .messageOrFlag, .messageOrList, .messageOrStrings: try either(type, layout, depth)
        case .string, .integer, .bool, .double, .other: throw UnusualText()
        }
        output.close(start)
    }

    private mutating func intOrString() throws(UnusualText) {
        let isString = text.isAt("\"")
        output.field(1, varint: isString ? 1 : 0)
        output.field(2, varint: isString ? 0 : UInt64(bitPattern: try text.integer()))
        if isString { try string(3) } else { output.close(output.open(3)) }
    }

    private mutating func time() throws(UnusualText) {
        guard let parts = Timestamp.parts(utf8: try text.plainString()) else { throw UnusualText() }
        output.field(1, varint: UInt64(bitPattern: parts.seconds))
        output.field(2, varint: UInt64(bitPattern: parts.nanoseconds))
    }

    /// Writes a RawExtension or FieldsV1, whose field 1 holds the JSON text itself.
    private mutating func raw(_ depth: Int) throws(UnusualText) {
        let first = text.at
        try text.skipValue(depth: depth + 1)
        let start = output.open(1)
        output.append(first, count: text.at - first)
        output.close(start)
    }

    private mutating func either(
        _ type: WireField.Value, _ layout: UnsafePointer<WireLayout>?, _ depth: Int
    ) throws(UnusualText) {
        let isMessage = text.isAt("{")
        if type == .messageOrFlag {
            let isAllowed = isMessage ? true : try text.bool()
            output.field(1, varint: isAllowed ? 1 : 0)
            if isMessage { try delimited(.message, layout, 2, depth) }
        } else if isMessage {
            try delimited(.message, layout, 1, depth)
        } else {
            try list(type == .messageOrList ? .message : .string, layout, 2, depth)
        }
    }

    /// Decodes a base64 string into the output. Throws for line breaks and for any input that `Base64.decode` rejects.
    private mutating func base64() throws(UnusualText) {
        let digits = try text.plainString()
        guard digits.count % 4 == 0 else { throw UnusualText() }
        var count = digits.count
        while count > 0, digits.count - count < 2, digits[count - 1] == UInt8(ascii: "=") { count -= 1 }
        let values = Base64Alphabet.standard.values
        var (bits, waiting): (UInt32, UInt32) = (0, 0)
        for index in 0..<count {
            let value = values[Int(digits[index])]
            guard value != 0xFF else { throw UnusualText() }
            bits = bits &<< 6 | UInt32(value)
            waiting &+= 6
            if waiting < 8 { continue }
            waiting &-= 8
            output.append(UInt8(truncatingIfNeeded: bits &>> waiting))
        }
    }
}
