// A tokenizer for the JSON that `JSON.write` produces: no white space, and characters beyond the BMP unescaped. It
// allocates only for non-integer numbers. Any other input, valid or not, throws `UnusualText`.
//
// It must never read outside its buffer, yet its loops have no bounds checks. They are safe because zero bytes follow
// the input, no token contains a zero, and the reader advances only over bytes that it has matched.

/// The input needs the full parser, which either accepts it or reports the error.
struct UnusualText: Error {}

struct CompactText {
    /// Zero bytes that must follow the text: strings are scanned 8 bytes at a time.
    static let paddingBytes = 8
    /// The maximum nesting depth; deeper input throws.
    static let depthMax = 64

    /// The next byte to read.
    private(set) var at: UnsafePointer<UInt8>
    private let end: UnsafePointer<UInt8>

    /// `count` excludes the padding.
    init(padded start: UnsafePointer<UInt8>, count: Int) {
        at = start
        end = start + count
    }

    var isAtEnd: Bool { at == end }

    @inline(__always)
    func isAt(_ mark: Unicode.Scalar) -> Bool { at.pointee == UInt8(truncatingIfNeeded: mark.value) }

    @inline(__always)
    mutating func take(_ mark: Unicode.Scalar) -> Bool {
        guard isAt(mark) else { return false }
        at += 1
        return true
    }

    @inline(__always)
    mutating func expect(_ mark: Unicode.Scalar) throws(UnusualText) {
        guard take(mark) else { throw UnusualText() }
    }

    @inline(__always)
    mutating func take(word: StaticString) -> Bool {
        for index in 0..<word.utf8CodeUnitCount where at[index] != word.utf8Start[index] { return false }
        at += word.utf8CodeUnitCount
        return true
    }

    /// Enters an object or an array. If it is empty, consumes its end too and returns false.
    @inline(__always)
    mutating func enter(_ open: Unicode.Scalar, _ close: Unicode.Scalar) throws(UnusualText) -> Bool {
        try expect(open)
        return !take(close)
    }

    /// Returns whether another member or element follows the one just read.
    @inline(__always)
    mutating func hasMore(before close: Unicode.Scalar) throws(UnusualText) -> Bool {
        if take(",") { return true }
        try expect(close)
        return false
    }

    mutating func bool() throws(UnusualText) -> Bool {
        if take(word: "true") { return true }
        guard take(word: "false") else { throw UnusualText() }
        return false
    }

    /// Reads an integer. A fraction or an exponent stays unread, so that the next step throws.
    mutating func integer() throws(UnusualText) -> Int64 {
        let isNegative = take("-")
        if take("0") { return 0 }
        let start = at
        var magnitude: UInt64 = 0
        while at.pointee.isDigit {
            magnitude = magnitude &* 10 &+ UInt64(at.pointee &- UInt8(ascii: "0"))
            at += 1
        }
        // 19 digits fit into 64 bits without a sign.
        guard (1...19).contains(at - start), magnitude <= UInt64(Int64.max) + (isNegative ? 1 : 0) else {
            throw UnusualText()
        }
        return Int64(truncatingIfNeeded: isNegative ? 0 &- magnitude : magnitude)
    }

    /// Reads any number.
    mutating func double() throws(UnusualText) -> Double {
        guard isAt("-") || at.pointee.isDigit else { throw UnusualText() }
        var parser = JSONParser(at, end - at)
        let found: (value: JSON, end: Int)
        do { found = try parser.first() } catch { throw UnusualText() }
        guard let number = found.value.double else { throw UnusualText() }
        at += found.end
        return number
    }

    /// Checks a value of any type and steps over it.
    mutating func skipValue(depth: Int) throws(UnusualText) {
        guard depth < Self.depthMax else { throw UnusualText() }
        switch at.pointee {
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
        default: if !take(word: "null") { _ = try double() }
        }
    }
}

// Strings.
extension CompactText {
    /// Reads an ASCII string without escapes, and returns its content.
    @inline(__always)
    mutating func plainString() throws(UnusualText) -> UnsafeBufferPointer<UInt8> {
        try expect("\"")
        let start = at
        skipPlain()
        let count = at - start
        try expect("\"")
        return UnsafeBufferPointer(start: start, count: count)
    }

    /// Appends the content of any string as UTF-8.
    @inline(__always)
    mutating func copyString(into output: inout WireBuffer) throws(UnusualText) {
        try expect("\"")
        while true {
            let start = at
            try skipUnescaped()
            output.append(start, count: at - start)
            if take("\"") { return }
            UTF8.encode(try escape()) { output.append($0) }
        }
    }

    private mutating func skipString() throws(UnusualText) {
        try expect("\"")
        while true {
            try skipUnescaped()
            if take("\"") { return }
            _ = try escape()
        }
    }

    @inline(__always)
    private mutating func skipUnescaped() throws(UnusualText) {
        skipPlain()
        while at.pointee >= 0x80 {
            try skipMultibyte()
            skipPlain()
        }
    }

    /// Advances to the next quote, backslash, control character or non-ASCII byte. It examines 8 bytes at a time.
    @inline(__always)
    private mutating func skipPlain() {
        let ones: UInt64 = 0x0101_0101_0101_0101
        var place = at
        while true {
            let word = UInt64(littleEndian: UnsafeRawPointer(place).loadUnaligned(as: UInt64.self))
            // XOR turns a searched byte into 0, and subtracting 1 then sets its top bit. Subtracting 0x20 does the same
            // for control characters. A borrow can affect only later bytes, so the first hit is exact.
            let quotes = (word ^ (ones &* 0x22)) &- ones
            let backslashes = (word ^ (ones &* 0x5C)) &- ones
            let stops = (word | quotes | backslashes | (word &- ones &* 0x20)) & (ones &* 0x80)
            if stops != 0 {
                at = place + stops.trailingZeroBitCount >> 3
                return
            }
            place += 8
        }
    }

    /// Checks and skips one UTF-8 character of 2 to 4 bytes (RFC 3629 §4).
    private mutating func skipMultibyte() throws(UnusualText) {
        let first = at.pointee
        let lowest: UInt8 = first == 0xE0 ? 0xA0 : first == 0xF0 ? 0x90 : 0x80
        let highest: UInt8 = first == 0xED ? 0x9F : first == 0xF4 ? 0x8F : 0xBF
        guard first >= 0xC2, first <= 0xF4, at[1] >= lowest, at[1] <= highest else { throw UnusualText() }
        let count = first < 0xE0 ? 2 : first < 0xF0 ? 3 : 4
        for index in 2..<count where at[index] & 0xC0 != 0x80 { throw UnusualText() }
        at += count
    }

    private mutating func escape() throws(UnusualText) -> Unicode.Scalar {
        try expect("\\")
        if take("u") { return try hexadecimalScalar() }
        let scalar: Unicode.Scalar =
            switch at.pointee {
            case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): Unicode.Scalar(at.pointee)
            case UInt8(ascii: "b"): "\u{8}"
            case UInt8(ascii: "f"): "\u{C}"
            case UInt8(ascii: "n"): "\n"
            case UInt8(ascii: "r"): "\r"
            case UInt8(ascii: "t"): "\t"
            default: throw UnusualText()
            }
        at += 1
        return scalar
    }

    /// Reads the four hexadecimal digits of a `\u` escape. Throws for a surrogate.
    private mutating func hexadecimalScalar() throws(UnusualText) -> Unicode.Scalar {
        var code: UInt32 = 0
        for _ in 0..<4 {
            let letter = (at.pointee | 0x20) &- UInt8(ascii: "a")
            guard at.pointee.isDigit || letter < 6 else { throw UnusualText() }
            code = code << 4 | UInt32(at.pointee.isDigit ? at.pointee & 0x0F : letter + 10)
            at += 1
        }
        guard let scalar = Unicode.Scalar(code) else { throw UnusualText() }
        return scalar
    }
}
