// Parses JSON in one pass over the bytes; this is on the hot path of every request. Invalid UTF-8, invalid escapes,
// trailing bytes and excessive nesting are rejected, and 64-bit integers are exact. Messages are those of Go's decoder,
// since clients show them. It must never read outside its buffer, whatever the input.
import Glibc

/// A JSON syntax error.
package struct JSONError: Error, Sendable, Hashable, CustomStringConvertible {
    /// The message as Go words it: `invalid character 'b' looking for beginning of value`.
    package var message: String
    package var offset: Int
    package var description: String { message }

    package init(message: String, offset: Int) {
        self.message = message
        self.offset = offset
    }
}

extension JSON {
    package static let storedDepthMax: Int = 512
    /// Nesting beyond this is not parsed. It leaves room for the lists, events and reviews around a stored object.
    package static let depthMax: Int = storedDepthMax + 16

    package static func parse(_ bytes: [UInt8]) throws(JSONError) -> JSON {
        var duplicates: [String] = []
        return try parse(bytes, duplicates: &duplicates)
    }

    package static func parse(_ text: String) throws(JSONError) -> JSON { try parse(Array(text.utf8)) }

    package static func parse(_ bytes: UnsafeRawBufferPointer) throws(JSONError) -> JSON {
        var duplicates: [String] = []
        return try parse(bytes, duplicates: &duplicates)
    }

    /// Parses JSON and reports the paths of duplicate members: `data.a`, `spec.containers[0].name`.
    package static func parse(_ bytes: [UInt8], duplicates: inout [String]) throws(JSONError) -> JSON {
        var paths: [String] = []
        let result = bytes.withUnsafeBytes { buffer -> Result<JSON, JSONError> in
            do throws(JSONError) {
                return .success(try parse(buffer, duplicates: &paths))
            } catch {
                return .failure(error)
            }
        }
        duplicates += paths
        return try result.get()
    }

    package static func parse(_ bytes: UnsafeRawBufferPointer, duplicates: inout [String]) throws(JSONError) -> JSON {
        guard let base = bytes.baseAddress else { throw JSONError(message: "unexpected end of JSON input", offset: 0) }
        var parser = JSONParser(base.assumingMemoryBound(to: UInt8.self), bytes.count)
        let value = try parser.parseDocument()
        if !parser.duplicates.isEmpty { duplicates += JSONOutline.paths(of: parser.duplicates, in: bytes) }
        return value
    }
}

/// A stack whose top can be moved out as an array without touching reference counts.
struct ParseStack<Element>: ~Copyable {
    private var base: UnsafeMutablePointer<Element>
    private var capacity: Int
    private(set) var count = 0

    init() {
        capacity = 32
        base = .allocate(capacity: capacity)
    }

    deinit {
        base.deinitialize(count: count)
        base.deallocate()
    }

    @inline(__always)
    mutating func append(_ element: consuming Element) {
        if count == capacity { grow() }
        (base + count).initialize(to: element)
        count += 1
    }

    private mutating func grow() {
        let larger = UnsafeMutablePointer<Element>.allocate(capacity: capacity * 2)
        larger.moveInitialize(from: base, count: count)
        base.deallocate()
        base = larger
        capacity *= 2
    }

    /// Moves everything from `start` on out of the stack.
    mutating func take(from start: Int) -> [Element] {
        precondition(start <= count, "a stack of \(count) has no \(start)")
        let taken = count - start
        let source = base + start
        count = start
        return Array(unsafeUninitializedCapacity: taken) { buffer, initialized in
            if let target = buffer.baseAddress { target.moveInitialize(from: source, count: taken) }
            initialized = taken
        }
    }
}

struct JSONParser: ~Copyable {
    let bytes: UnsafePointer<UInt8>
    let count: Int
    var position = 0
    var depth = 0
    /// The offsets of duplicate keys, at most `duplicatesMax` of them.
    private(set) var duplicates: [Int] = []
    static let duplicatesMax = 100
    /// The members and elements of all open containers. When a container closes, its own are moved into an array of the
    /// exact size, which takes one allocation.
    var members = ParseStack<JSONObject.Member>()
    var elements = ParseStack<JSON>()
    /// The position in the input of each key in `members`, for finding duplicates.
    private var keySpans: [KeySpan] = []

    private struct KeySpan {
        var start: Int
        var count: Int
        var isEscaped: Bool
    }

    init(_ bytes: UnsafePointer<UInt8>, _ count: Int) {
        self.bytes = bytes
        self.count = count
    }

    mutating func parseDocument() throws(JSONError) -> JSON {
        skipSpace()
        let value = try parseValue()
        skipSpace()
        guard position == count else { throw unexpected("after top-level value") }
        return value
    }

    /// Parses the first value of the input, which may contain more. `end` is the offset after that value.
    mutating func parseFirstValue() throws(JSONError) -> (value: JSON, end: Int) {
        skipSpace()
        let value = try parseValue()
        return (value, position)
    }

    mutating func parseValue() throws(JSONError) -> JSON {
        guard position < count else { throw unexpectedEnd() }
        switch bytes[position] {
        case UInt8(ascii: "{"): return try parseObject()
        case UInt8(ascii: "["): return try parseArray()
        case UInt8(ascii: "\""): return .string(try parseString())
        case UInt8(ascii: "t"): return try parseLiteral("true", .bool(true))
        case UInt8(ascii: "f"): return try parseLiteral("false", .bool(false))
        case UInt8(ascii: "n"): return try parseLiteral("null", .null)
        case UInt8(ascii: "-"), UInt8(ascii: "0")...UInt8(ascii: "9"): return try parseNumber()
        default: throw unexpected("looking for beginning of value")
        }
    }

    private mutating func parseObject() throws(JSONError) -> JSON {
        try enter()
        let base = members.count
        let keyBase = keySpans.count
        skipSpace()
        if position < count && bytes[position] == UInt8(ascii: "}") {
            leave()
            return .object([:])
        }
        while true {
            try parseMember()
            skipSpace()
            guard position < count else { throw unexpectedEnd() }
            if bytes[position] == UInt8(ascii: ",") {
                position += 1
                skipSpace()
            } else if bytes[position] == UInt8(ascii: "}") {
                leave()
                let taken = members.take(from: base)
                let unique = mayHaveDuplicates(from: keyBase) ? uniqued(taken, keyBase) : taken
                keySpans.removeLast(keySpans.count - keyBase)
                return .object(JSONObject(uniqueMembers: unique))
            } else {
                throw unexpected("after object key:value pair")
            }
        }
    }

    private mutating func parseMember() throws(JSONError) {
        guard position < count else { throw unexpectedEnd() }
        guard bytes[position] == UInt8(ascii: "\"") else {
            throw unexpected("looking for beginning of object key string")
        }
        let start = position
        let key = try parseString()
        let rawLength = position - start - 2  // without the quotes
        keySpans.append(KeySpan(start: start + 1, count: rawLength, isEscaped: rawLength != key.utf8.count))
        skipSpace()
        guard position < count else { throw unexpectedEnd() }
        guard bytes[position] == UInt8(ascii: ":") else { throw unexpected("after object key") }
        position += 1
        skipSpace()
        let value = try parseValue()
        members.append(JSONObject.Member(key: key, value: value))
    }

    /// Merges members with the same key, and records the duplicates.
    /// `keyBase` is the index in `keySpans` of the object's first key.
    private mutating func uniqued(_ members: [JSONObject.Member], _ keyBase: Int) -> [JSONObject.Member] {
        guard Set(members.lazy.map(\.key)).count < members.count else { return members }
        var indexByKey: [String: Int] = [:]
        for (index, member) in members.enumerated() where indexByKey.updateValue(index, forKey: member.key) != nil {
            if duplicates.count < Self.duplicatesMax { duplicates.append(keySpans[keyBase + index].start - 1) }
        }
        return Self.mergeObjects([members])
    }

    /// Merges objects into one; the values of a repeated key are combined by `mergeValues`. Each member is visited once
    /// per level, however often its key repeats.
    private static func mergeObjects(_ objects: [[JSONObject.Member]]) -> [JSONObject.Member] {
        var indexByKey: [String: Int] = [:]
        var groups: [(key: String, values: [JSON])] = []
        for member in objects.joined() {
            if let groupIndex = indexByKey[member.key] {
                groups[groupIndex].values.append(member.value)
            } else {
                indexByKey[member.key] = groups.count
                groups.append((member.key, [member.value]))
            }
        }
        return groups.map { JSONObject.Member(key: $0.key, value: mergeValues($0.values)) }
    }

    /// Combines the values of a repeated key as Go's decoder does: consecutive objects are merged, and any other value
    /// replaces those before it.
    private static func mergeValues(_ values: [JSON]) -> JSON {
        var objects: [[JSONObject.Member]] = []
        for value in values.reversed() {
            guard case .object(let object) = value else { break }
            objects.append(object.members)
        }
        if objects.count < 2 { return values.last ?? .null }
        return .object(JSONObject(uniqueMembers: mergeObjects(objects.reversed())))
    }

    /// Whether the object may have duplicate keys, by comparing their raw bytes. With escaped keys or more than 32 keys
    /// it returns true, and leaves the decision to `uniqued`.
    private func mayHaveDuplicates(from base: Int) -> Bool {
        let spans = keySpans[base...]
        if spans.count > 32 || spans.contains(where: \.isEscaped) { return true }
        for right in spans.indices.dropFirst() {
            let key = spans[right]
            for left in spans.startIndex..<right where spans[left].count == key.count {
                if memcmp(bytes + spans[left].start, bytes + key.start, key.count) == 0 { return true }
            }
        }
        return false
    }

    private mutating func parseArray() throws(JSONError) -> JSON {
        try enter()
        skipSpace()
        if position < count && bytes[position] == UInt8(ascii: "]") {
            leave()
            return .array([])
        }
        let base = elements.count
        while true {
            elements.append(try parseValue())
            skipSpace()
            guard position < count else { throw unexpectedEnd() }
            if bytes[position] == UInt8(ascii: ",") {
                position += 1
                skipSpace()
            } else if bytes[position] == UInt8(ascii: "]") {
                leave()
                return .array(elements.take(from: base))
            } else {
                throw unexpected("after array element")
            }
        }
    }

    /// Steps over an opening bracket. `leave` steps over the closing one.
    mutating func enter() throws(JSONError) {
        position += 1
        depth += 1
        guard depth <= JSON.depthMax else { throw JSONError(message: "exceeded max depth", offset: position) }
    }

    mutating func leave() {
        position += 1
        depth -= 1
    }

    @inline(__always)
    private mutating func skipSpace() {
        while position < count {
            let byte = bytes[position]
            guard byte == 0x20 || byte == 0x0A || byte == 0x0D || byte == 0x09 else { return }
            position += 1
        }
    }

    private mutating func parseLiteral(_ text: StaticString, _ value: JSON) throws(JSONError) -> JSON {
        for i in 0..<text.utf8CodeUnitCount {
            guard position < count else { throw unexpectedEnd() }
            guard bytes[position] == text.utf8Start[i] else {
                throw unexpected("in literal \(text) (expecting \(Self.quotedCharacter(text.utf8Start[i])))")
            }
            position += 1
        }
        return value
    }
}

// Strings.
extension JSONParser {
    private mutating func parseString() throws(JSONError) -> String {
        position += 1
        let start = position
        // The OR of all bytes: below 0x80 if the string is ASCII, which needs no UTF-8 check.
        var combinedBits: UInt8 = 0
        while position < count {
            let byte = bytes[position]
            if byte == UInt8(ascii: "\"") {
                let text = try decodeString(from: start, isASCII: combinedBits < 0x80)
                position += 1
                return text
            }
            if byte == UInt8(ascii: "\\") { return try parseEscapedString(from: start) }
            if byte < 0x20 { throw unexpected("in string literal") }
            combinedBits |= byte
            position += 1
        }
        throw unexpectedEnd()
    }

    private func decodeString(from start: Int, isASCII: Bool) throws(JSONError) -> String {
        let slice = UnsafeBufferPointer(start: bytes + start, count: position - start)
        if isASCII { return String(decoding: slice, as: UTF8.self) }
        guard let text = String(validating: slice, as: UTF8.self) else {
            throw JSONError(message: "invalid UTF-8 in string literal", offset: start)
        }
        return text
    }

    private mutating func parseEscapedString(from start: Int) throws(JSONError) -> String {
        var buffer = [UInt8](UnsafeBufferPointer(start: bytes + start, count: position - start))
        while position < count {
            let byte = bytes[position]
            if byte == UInt8(ascii: "\"") {
                position += 1
                guard let text = String(validating: buffer, as: UTF8.self) else {
                    throw JSONError(message: "invalid UTF-8 in string literal", offset: start)
                }
                return text
            }
            if byte < 0x20 { throw unexpected("in string literal") }
            position += 1
            if byte == UInt8(ascii: "\\") {
                try parseEscape(into: &buffer)
            } else {
                buffer.append(byte)
            }
        }
        throw unexpectedEnd()
    }

    private mutating func parseEscape(into buffer: inout [UInt8]) throws(JSONError) {
        guard position < count else { throw unexpectedEnd() }
        switch bytes[position] {
        case UInt8(ascii: "\""), UInt8(ascii: "\\"), UInt8(ascii: "/"): buffer.append(bytes[position])
        case UInt8(ascii: "b"): buffer.append(0x08)  // backspace
        case UInt8(ascii: "f"): buffer.append(0x0C)  // form feed
        case UInt8(ascii: "n"): buffer.append(UInt8(ascii: "\n"))
        case UInt8(ascii: "r"): buffer.append(UInt8(ascii: "\r"))
        case UInt8(ascii: "t"): buffer.append(UInt8(ascii: "\t"))
        case UInt8(ascii: "u"):
            position += 1
            try parseUnicodeEscape(into: &buffer)
            return
        default: throw unexpected("in string escape code")
        }
        position += 1
    }

    /// Reads the digits after `\u`. A lone surrogate becomes U+FFFD, as in Go.
    private mutating func parseUnicodeEscape(into buffer: inout [UInt8]) throws(JSONError) {
        var code = try fourHexDigits()
        if (0xD800..<0xDC00).contains(code), position + 1 < count, bytes[position] == UInt8(ascii: "\\"),
            bytes[position + 1] == UInt8(ascii: "u")
        {
            let afterFirstEscape = position
            position += 2
            let low = try fourHexDigits()
            if (0xDC00..<0xE000).contains(low) {
                code = 0x10000 + ((code - 0xD800) << 10) + (low - 0xDC00)
            } else {
                position = afterFirstEscape
            }
        }
        let scalar = Unicode.Scalar(code) ?? "\u{FFFD}"
        buffer.append(contentsOf: UTF8.encode(scalar).map(Array.init) ?? [0xEF, 0xBF, 0xBD])
    }

    private mutating func fourHexDigits() throws(JSONError) -> UInt32 {
        var code: UInt32 = 0
        for _ in 0..<4 {
            guard position < count else { throw unexpectedEnd() }
            guard let digit = Character(Unicode.Scalar(bytes[position])).hexDigitValue, bytes[position] < 0x80 else {
                throw unexpected("in \\u hexadecimal character escape")
            }
            code = code << 4 | UInt32(digit)
            position += 1
        }
        return code
    }
}

// Numbers and errors.
extension JSONParser {
    private mutating func parseNumber() throws(JSONError) -> JSON {
        let start = position
        let isNegative = bytes[position] == UInt8(ascii: "-")
        if isNegative { position += 1 }
        guard position < count else { throw unexpectedEnd() }
        guard isDigit(position) else { throw unexpected("in numeric literal") }
        var magnitude: UInt64 = 0
        var isExact = true
        if bytes[position] == UInt8(ascii: "0") {
            position += 1
        } else {
            while position < count, isDigit(position) {
                let (product, overflow) = magnitude.multipliedReportingOverflow(by: 10)
                let (sum, carry) = product.addingReportingOverflow(UInt64(bytes[position] &- UInt8(ascii: "0")))
                if overflow || carry { isExact = false }
                magnitude = sum
                position += 1
            }
        }
        let isWhole = try skipFractionAndExponent()
        if isWhole && isExact {
            if !isNegative, let value = Int64(exactly: magnitude) { return .int(value) }
            if isNegative, magnitude <= UInt64(Int64.max) + 1 { return .int(Int64(truncatingIfNeeded: 0 &- magnitude)) }
        }
        let text = String(decoding: UnsafeBufferPointer(start: bytes + start, count: position - start), as: UTF8.self)
        guard let value = Double(text), value.isFinite else {
            throw JSONError(
                message: "json: cannot unmarshal number \(text) into Go value of type float64", offset: start)
        }
        return .double(value)
    }

    /// Reads a number's fraction and exponent. Returns true if it has neither.
    private mutating func skipFractionAndExponent() throws(JSONError) -> Bool {
        var isWhole = true
        if position < count, bytes[position] == UInt8(ascii: ".") {
            isWhole = false
            position += 1
            try skipDigits("after decimal point in numeric literal")
        }
        if position < count, bytes[position] | 0x20 == UInt8(ascii: "e") {
            isWhole = false
            position += 1
            if position < count, bytes[position] == UInt8(ascii: "+") || bytes[position] == UInt8(ascii: "-") {
                position += 1
            }
            try skipDigits("in exponent of numeric literal")
        }
        return isWhole
    }

    private mutating func skipDigits(_ context: String) throws(JSONError) {
        guard position < count else { throw unexpectedEnd() }
        guard isDigit(position) else { throw unexpected(context) }
        while position < count, isDigit(position) { position += 1 }
    }

    @inline(__always)
    private func isDigit(_ index: Int) -> Bool { bytes[index] &- UInt8(ascii: "0") < 10 }

    private func unexpectedEnd() -> JSONError { JSONError(message: "unexpected end of JSON input", offset: count) }

    func unexpected(_ context: String) -> JSONError {
        guard position < count else { return unexpectedEnd() }
        let character = Self.quotedCharacter(bytes[position])
        return JSONError(message: "invalid character \(character) \(context)", offset: position)
    }

    private static func quotedCharacter(_ byte: UInt8) -> String {
        switch byte {
        case UInt8(ascii: "'"): "'\\''"
        case UInt8(ascii: "\""): "'\"'"
        case UInt8(ascii: "\n"): "'\\n'"
        case UInt8(ascii: "\r"): "'\\r'"
        case UInt8(ascii: "\t"): "'\\t'"
        case UInt8(ascii: "\\"): "'\\\\'"
        case 0..<0x20, 0x7F: "'\\x\(Go.hex(UInt32(byte), 2))'"
        default: "'\(Character(Unicode.Scalar(byte)))'"
        }
    }
}
