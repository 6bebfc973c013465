// A tokenizer for the JSON that `JSON.write` produces: no white space, and characters beyond the BMP unescaped. It
// allocates only for non-integer numbers. Any other input, valid or not, throws `NeedsFullParser`.
//
// It must never read outside its buffer, yet its loops have no bounds checks. They are safe because zero bytes follow
// the input, no token contains a zero, and the reader advances only over bytes that it has matched.

/// The input needs the full parser, which either accepts it or reports the error.
struct NeedsFullParser: Error {}

struct CompactText {
    /// Zero bytes that must follow the text: strings are scanned 8 bytes at a time.
    static let paddingBytes = 8
    /// The maximum nesting depth; deeper input throws.
    static let depthMax = 64

    /// The next byte to read.
    private(set) var cursor: UnsafePointer<UInt8>
    private let end: UnsafePointer<UInt8>

    /// `count` excludes the padding.
    init(padded start: UnsafePointer<UInt8>, count: Int) {
        cursor = start
        end = start + count
    }

    var isAtEnd: Bool { cursor == end }

    @inline(__always)
    func isAt(_ character: Unicode.Scalar) -> Bool { cursor.pointee == UInt8(truncatingIfNeeded: character.value) }

    /// Advances over the character and returns true, if it is the next one.
    @inline(__always)
    mutating func consume(_ character: Unicode.Scalar) -> Bool {
        guard isAt(character) else { return false }
        cursor += 1
        return true
    }

    @inline(__always)
    mutating func expect(_ character: Unicode.Scalar) throws(NeedsFullParser) {
        guard consume(character) else { throw NeedsFullParser() }
    }

    @inline(__always)
    mutating func consume(word: StaticString) -> Bool {
        for index in 0..<word.utf8CodeUnitCount where cursor[index] != word.utf8Start[index] { return false }
        cursor += word.utf8CodeUnitCount
        return true
    }

    /// Enters an object or an array. If it is empty, consumes its end too and returns false.
    @inline(__always)
    mutating func enter(_ open: Unicode.Scalar, _ close: Unicode.Scalar) throws(NeedsFullParser) -> Bool {
        try expect(open)
        return !consume(close)
    }

    /// Returns whether another member or element follows the one just read.
    @inline(__always)
    mutating func hasMore(before close: Unicode.Scalar) throws(NeedsFullParser) -> Bool {
        if consume(",") { return true }
        try expect(close)
        return false
    }

    mutating func bool() throws(NeedsFullParser) -> Bool {
        if consume(word: "true") { return true }
        guard consume(word: "false") else { throw NeedsFullParser() }
        return false
    }

    /// Reads an integer. A fraction or an exponent stays unread, so that the next step throws.
    mutating func integer() throws(NeedsFullParser) -> Int64 {
        let isNegative = consume("-")
        if consume("0") { return 0 }
        let start = cursor
        var magnitude: UInt64 = 0
        while cursor.pointee.isDigit {
            magnitude = magnitude &* 10 &+ UInt64(cursor.pointee &- UInt8(ascii: "0"))
            cursor += 1
        }
        // 19 digits fit into 64 bits without a sign.
        guard (1...19).contains(cursor - start), magnitude <= UInt64(Int64.max) + (isNegative ? 1 : 0) else {
            throw NeedsFullParser()
        }
        return Int64(truncatingIfNeeded: isNegative ? 0 &- magnitude : magnitude)
    }

    /// Reads any number, with the help of `JSONParser`.
    mutating func double() throws(NeedsFullParser) -> Double {
        guard isAt("-") || cursor.pointee.isDigit else { throw NeedsFullParser() }
        var parser = JSONParser(cursor, end - cursor)
        let parsed: (value: JSON, end: Int)
        do { parsed = try parser.parseFirstValue() } catch { throw NeedsFullParser() }
        guard let number = parsed.value.double else { throw NeedsFullParser() }
        cursor += parsed.end
        return number
    }

    /// Checks a value of any type and steps over it.
    mutating func skipValue(depth: Int) throws(NeedsFullParser) {
        guard depth < Self.depthMax else { throw NeedsFullParser() }
        switch cursor.pointee {
        case UInt8(ascii: "\""): try skipString()
        case UInt8(ascii: "{"):
            guard try enter("{", "}") else { return }
            repeat {
                try skipString()
                try expect(":")
                try skipValue(depth: depth + 1)
            } while try hasMore(before: "}")
        case UInt8(ascii: "["):
            guard try enter("[", "]") else { return }
            repeat { try skipValue(depth: depth + 1) } while try hasMore(before: "]")
        case UInt8(ascii: "t"), UInt8(ascii: "f"): _ = try bool()
        default: if !consume(word: "null") { _ = try double() }
        }
    }
}

// Strings.
extension CompactText {
    /// Reads an ASCII string without escapes, and returns its content.
    @inline(__always)
    mutating func plainString() throws(NeedsFullParser) -> UnsafeBufferPointer<UInt8> {
        try expect("\"")
        let start = cursor
        skipPlain()
        let count = cursor - start
        try expect("\"")
        return UnsafeBufferPointer(start: start, count: count)
    }

    /// Appends the content of any string as UTF-8.
    @inline(__always)
    mutating func copyString(into output: inout WireBuffer) throws(NeedsFullParser) {
        try expect("\"")
        while true {
            let start = cursor
            try skipUnescaped()
            output.append(start, count: cursor - start)
            if consume("\"") { return }
            UTF8.encode(try readEscape()) { output.append($0) }
        }
    }

    private mutating func skipString() throws(NeedsFullParser) {
        try expect("\"")
        while true {
            try skipUnescaped()
            if consume("\"") { return }
            _ = try readEscape()
        }
    }

    @inline(__always)
    private mutating func skipUnescaped() throws(NeedsFullParser) {
        skipPlain()
        while cursor.pointee >= 0x80 {
            try skipMultibyte()
            skipPlain()
        }
    }

    /// Advances to the next quote, backslash, control character or non-ASCII byte. It examines 8 bytes at a time.
    @inline(__always)
    private mutating func skipPlain() {
        let lowBitOfEachByte: UInt64 = 0x0101_0101_0101_0101
        var scan = cursor
        while true {
            let word = UInt64(littleEndian: UnsafeRawPointer(scan).loadUnaligned(as: UInt64.self))
            // XOR turns a searched byte into 0, and subtracting 1 then sets its top bit. Subtracting 0x20 does the same
            // for control characters (0x22 is `"`, 0x5C is the backslash). A borrow can affect only later bytes, so the
            // first hit is exact.
            let quotes = (word ^ (lowBitOfEachByte &* 0x22)) &- lowBitOfEachByte
            let backslashes = (word ^ (lowBitOfEachByte &* 0x5C)) &- lowBitOfEachByte
            let specialBytes =
                (word | quotes | backslashes | (word &- lowBitOfEachByte &* 0x20)) & (lowBitOfEachByte &* 0x80)
            if specialBytes != 0 {
                cursor = scan + (specialBytes.trailingZeroBitCount >> 3)
                return
            }
            scan += 8
        }
    }

    /// Checks and skips one UTF-8 character of 2 to 4 bytes (RFC 3629 §4).
    private mutating func skipMultibyte() throws(NeedsFullParser) {
        let first = cursor.pointee
        // The range of the second byte excludes overlong forms, surrogates and values above U+10FFFF.
        let lowest: UInt8 = first == 0xE0 ? 0xA0 : first == 0xF0 ? 0x90 : 0x80
        let highest: UInt8 = first == 0xED ? 0x9F : first == 0xF4 ? 0x8F : 0xBF
        guard first >= 0xC2, first <= 0xF4, cursor[1] >= lowest, cursor[1] <= highest else { throw NeedsFullParser() }
        let count = first < 0xE0 ? 2 : first < 0xF0 ? 3 : 4
        for index in 2..<count where cursor[index] & 0xC0 != 0x80 { throw NeedsFullParser() }
        cursor += count
    }

    private mutating func readEscape() throws(NeedsFullParser) -> Unicode.Scalar {
        try expect("\\")
        if consume("u") { return try hexadecimalScalar() }
        let scalar: Unicode.Scalar =
            switch cursor.pointee {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): Unicode.Scalar(cursor.pointee)
            case UInt8(ascii: "b"): "\u{8}"
            case UInt8(ascii: "f"): "\u{C}"
            case UInt8(ascii: "n"): "\n"
            case UInt8(ascii: "r"): "\r"
            case UInt8(ascii: "t"): "\t"
            default: throw NeedsFullParser()
            }
        cursor += 1
        return scalar
    }

    /// Reads the four hexadecimal digits of a `\u` escape. Throws for a surrogate.
    private mutating func hexadecimalScalar() throws(NeedsFullParser) -> Unicode.Scalar {
        var code: UInt32 = 0
        for _ in 0..<4 {
            // Setting the bit 0x20 converts a letter to lower case.
            let letter = (cursor.pointee | 0x20) &- UInt8(ascii: "a")
            guard cursor.pointee.isDigit || letter < 6 else { throw NeedsFullParser() }
            code = code << 4 | UInt32(cursor.pointee.isDigit ? cursor.pointee & 0x0F : letter + 10)
            cursor += 1
        }
        guard let scalar = Unicode.Scalar(code) else { throw NeedsFullParser() }
        return scalar
    }
}
