// Converts between YAML and JSON trees. Plain scalars are read as upstream's converter reads them: YAML 1.1 booleans
// (`y`, `on`), octal and hexadecimal numbers, `~`. Size, depth and the expansion of aliases are limited.

/// A YAML error with upstream's message (`yaml: line 3: …`).
package struct YAMLError: Error, Sendable, Hashable, CustomStringConvertible {
    package var message: String
    package var description: String { message }

    package init(message: String) { self.message = message }
}

package enum YAML {
    /// The size limit of the input, and of the scalars that its aliases repeat.
    package static let bytesMax = 8 << 20
    /// The maximum number of nodes that aliases may repeat.
    package static let nodesMax = 1_000_000
    package static let depthMax = 256
    /// The maximum number of duplicate keys that are reported.
    static let duplicatesMax = 100

    /// Parses one document and throws for duplicate keys. Empty input is null.
    package static func parse(_ bytes: [UInt8]) throws(YAMLError) -> JSON {
        var duplicates: [String] = []
        let json = try parse(bytes, duplicates: &duplicates)
        try rejectDuplicates(duplicates)
        return json
    }

    package static func parse(_ text: String) throws(YAMLError) -> JSON { try parse(Array(text.utf8)) }

    /// Parses one document. For a duplicate key the last value wins, and `duplicates` gets upstream's message: `line 5:
    /// key "data" already set in map`.
    package static func parse(_ bytes: [UInt8], duplicates: inout [String]) throws(YAMLError) -> JSON {
        var composer = try makeComposer(bytes)
        let json = try composer.nextDocument()
        duplicates += composer.duplicates
        return json ?? .null
    }

    /// Parses all documents and skips the empty ones.
    package static func parseAll(_ bytes: [UInt8]) throws(YAMLError) -> [JSON] {
        var composer = try makeComposer(bytes)
        var documents: [JSON] = []
        while let json = try composer.nextDocument() {
            if !json.isNull { documents.append(json) }
        }
        try rejectDuplicates(composer.duplicates)
        return documents
    }

    private static func rejectDuplicates(_ duplicates: [String]) throws(YAMLError) {
        if duplicates.isEmpty { return }
        let lines = duplicates.map { "  \($0)" }.joined(separator: "\n")
        throw YAMLError(message: "yaml: unmarshal errors:\n\(lines)")
    }

    /// Checks the size, and returns the reader that builds one JSON tree for each document.
    private static func makeComposer(_ bytes: [UInt8]) throws(YAMLError) -> YAMLComposer {
        guard bytes.count <= bytesMax else {
            throw YAMLError(message: "yaml: document is larger than \(bytesMax) bytes")
        }
        return YAMLComposer(bytes)
    }
}

/// Interprets YAML scalars as JSON values.
enum YAMLScalar {
    /// The tags that make a quoted scalar parse like an unquoted one, as in `!!int '80'`.
    private static let typedTags = Set(["bool", "float", "int", "null"].map { "tag:yaml.org,2002:\($0)" })

    /// Converts a scalar. Only a plain one (neither quoted nor a block), or one with a type's tag, can become anything
    /// but a string.
    static func value(_ scalar: YAMLScalarText) throws(YAMLError) -> JSON {
        if scalar.tag == "tag:yaml.org,2002:binary" {
            guard let bytes = Base64.bytes(scalar.text) else {
                throw YAMLError(message: "yaml: !!binary value contains invalid base64 data")
            }
            return .string(String(decoding: bytes, as: UTF8.self))
        }
        let infersType = scalar.isPlain || scalar.tag.map(typedTags.contains) == true
        if !infersType || scalar.tag == "tag:yaml.org,2002:str" { return .string(scalar.text) }
        return try plainValue(scalar.text)
    }

    /// Converts a mapping key to a JSON key. Numbers and booleans become their text.
    static func key(_ scalar: YAMLScalarText) throws(YAMLError) -> String {
        switch try value(scalar) {
        case .string(let text): return text
        case .null: return "null"
        case let other: return other.text
        }
    }

    /// Whether `text` is still a string without quotes, even for parsers that support timestamps and base-60 numbers.
    static func isString(_ text: String) -> Bool {
        if isTime(text.utf8) || isSexagesimal(text.utf8) { return false }
        do throws(YAMLError) { return try plainValue(text) == .string(text) } catch { return false }
    }

    /// Whether `text` looks like `2024-1-2`, `2024-01-02T03:04:05Z` or `2024-01-02 03:04:05`.
    private static func isTime(_ text: String.UTF8View) -> Bool {
        let year = text.prefix { $0.isDigit }
        guard year.count == 4, text.dropFirst(4).first == UInt8(ascii: "-") else { return false }
        let date = text.prefix { $0.isDigit || $0 == UInt8(ascii: "-") }
        let parts = date.split(separator: UInt8(ascii: "-"), omittingEmptySubsequences: false)
        guard parts.count == 3, parts[1...].allSatisfy({ (1...2).contains($0.count) }) else { return false }
        let rest = text.dropFirst(date.count)
        guard let separator = rest.first else { return true }
        return "Tt ".utf8.contains(separator) && rest.dropFirst().first?.isDigit == true
            && rest.dropFirst().allSatisfy { $0.isDigit || ":.+-Z".utf8.contains($0) }
    }

    /// Whether `text` is a base-60 number such as `12:30` or `1:20:59.5`.
    private static func isSexagesimal(_ text: String.UTF8View) -> Bool {
        let body = text.first.map { "+-".utf8.contains($0) } == true ? text.dropFirst() : text[...]
        let parts = body.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
        guard parts.count > 1, let first = parts.first, first.first?.isDigit == true else { return false }
        let last = parts[parts.count - 1].prefix { $0 != UInt8(ascii: ".") }
        let digits = parts[1..<(parts.count - 1)] + [last]
        return first.allSatisfy { $0.isDigit || $0 == UInt8(ascii: "_") }
            && digits.allSatisfy { part in
                (1...2).contains(part.count) && part.allSatisfy(\.isDigit)
                    && (part.count == 1 || part.first.map { $0 < UInt8(ascii: "6") } == true)
            }
    }

    private static func plainValue(_ text: String) throws(YAMLError) -> JSON {
        switch text {
        case "", "~", "null", "Null", "NULL": return .null
        case "y", "Y", "yes", "Yes", "YES", "true", "True", "TRUE", "on", "On", "ON": return true
        case "n", "N", "no", "No", "NO", "false", "False", "FALSE", "off", "Off", "OFF": return false
        case ".nan", ".NaN", ".NAN", ".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF", "-.inf", "-.Inf", "-.INF":
            throw YAMLError(message: "error converting YAML to JSON: json: unsupported value: \(text)")
        default: return number(text) ?? .string(text)
        }
    }

    private static func number(_ text: String) -> JSON? {
        guard let first = text.utf8.first, first.isDigit || "+-.".utf8.contains(first) else { return nil }
        let digits = text.replacing("_", with: "")
        if let wholeNumber = integer(digits) { return .int(wholeNumber) }
        let body = digits.drop { $0 == "+" || $0 == "-" }
        let isDecimal =
            body.utf8.contains(where: \.isDigit) && body.utf8.allSatisfy { $0.isDigit || ".eE+-".utf8.contains($0) }
        guard isDecimal, text.utf8.first != UInt8(ascii: "+") || body.count + 1 == digits.count,
            let value = Double(digits)
        else { return nil }
        // Upstream converts through JSON, which drops a zero fraction: `8080.0` is a valid port.
        if let wholeNumber = Int64(exactly: value) { return .int(wholeNumber) }
        return value.isFinite ? .double(value) : nil
    }

    /// Parses an integer as Go does with base 0: `0x`, `0o`, `0b`, and a leading zero for octal.
    private static func integer(_ text: String) -> Int64? {
        let isNegative = text.hasPrefix("-")
        let body = text.drop { $0 == "+" || $0 == "-" }
        guard text.count - body.count <= 1, body.utf8.first?.isDigit == true else { return nil }
        let sign = isNegative ? "-" : ""
        let lower = body.lowercased()
        for (prefix, radix) in [("0x", 16), ("0o", 8), ("0b", 2)] where lower.hasPrefix(prefix) {
            return Int64(sign + lower.dropFirst(2), radix: radix)
        }
        if body.count > 1, body.hasPrefix("0") { return Int64(sign + body.dropFirst(), radix: 8) }
        return Int64(sign + body)
    }
}
