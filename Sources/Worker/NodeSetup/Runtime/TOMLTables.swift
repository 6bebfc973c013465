// A minimal TOML parser for merging containerd configurations key by key. Values are kept as written. Arrays of tables
// are not supported. No I/O.

/// A syntax error and its line.
package struct TOMLError: Error, Sendable, Hashable, CustomStringConvertible {
    package var line: Int
    package var problem: String
    package var description: String { "line \(line): \(problem)" }
}

package struct TOMLTables: Sendable {
    private static let valuesMax = 10_000
    /// The values by path: the names of the enclosing tables, outermost first, and then the key.
    package private(set) var values: [[String]: String] = [:]

    package init(_ text: String) throws(TOMLError) {
        var reader = TOMLReader(text)
        var table: [String] = []
        while reader.skipBlanks(newlines: true) {
            if reader.consume("[") {
                guard !reader.consume("[") else { throw reader.error("arrays of tables are not supported") }
                table = try reader.readDottedKey()
                guard reader.consume("]") else { throw reader.error("a table's name ends with ]") }
            } else {
                let name = table + (try reader.readDottedKey())
                guard reader.consume("=") else { throw reader.error("= is missing behind \(name.last ?? "")") }
                guard values[name] == nil else { throw reader.error("\(name.joined(separator: ".")) stands twice") }
                values[name] = try reader.readValue()
                guard values.count <= Self.valuesMax else { throw reader.error("more than \(Self.valuesMax) values") }
            }
            guard !reader.skipBlanks(newlines: false) || reader.isAtLineEnd else {
                throw reader.error("the line goes on behind its end")
            }
        }
    }

    /// Merges `other` into these values; on a conflict `other` wins, even if one side is a table and the other a value.
    package mutating func merge(_ other: TOMLTables) {
        // The paths of all tables in `other`: every proper prefix of a value's path.
        let tables = Set(other.values.keys.flatMap { name in (1..<name.count).map { Array(name.prefix($0)) } })
        values = values.filter { name, _ in
            if tables.contains(name) { return false }
            let isInsideReplacedTable = (1..<name.count).contains { other.values[Array(name.prefix($0))] != nil }
            return !isInsideReplacedTable
        }
        values.merge(other.values) { $1 }
    }

    /// Keeps only the values for whose path `isKept` returns true.
    package mutating func filter(_ isKept: ([String]) -> Bool) { values = values.filter { isKept($0.key) } }

    /// Renames the table `old`, together with its subtables.
    package mutating func rename(_ old: [String], to new: [String]) {
        values = Dictionary(
            values.map { name, value in
                (name.starts(with: old) ? new + name.dropFirst(old.count) : name, value)
            }, uniquingKeysWith: { $1 })
    }

    /// A TOML file with these values.
    package var text: String {
        let tables = Dictionary(grouping: values.keys) { Array($0.dropLast()) }
        func order(_ left: [String], _ right: [String]) -> Bool { left.lexicographicallyPrecedes(right) }
        return tables.keys.sorted(by: order).map { table in
            let header = table.isEmpty ? "" : "[\(table.map(Self.quote).joined(separator: "."))]\n"
            return (tables[table] ?? []).sorted(by: order).reduce(into: header) { text, name in
                text += "\(Self.quote(name.last ?? "")) = \(values[name] ?? "")\n"
            }
        }.joined()
    }

    private static func quote(_ name: String) -> String {
        "\"\(name.replacing("\\", with: "\\\\").replacing("\"", with: "\\\""))\""
    }
}

/// Reads names and values one after the other.
private struct TOMLReader {
    /// The only unquoted values that may begin with a letter.
    private static let bareKeywords: Set<String> = ["true", "false", "inf", "nan"]
    private let bytes: [UInt8]
    private var position = 0

    init(_ text: String) { bytes = Array(text.utf8) }

    private var currentByte: UInt8? { position < bytes.count ? bytes[position] : nil }
    var isAtLineEnd: Bool { currentByte == UInt8(ascii: "\n") }

    func error(_ problem: String) -> TOMLError {
        TOMLError(line: 1 + bytes[..<min(position, bytes.count)].count { $0 == UInt8(ascii: "\n") }, problem: problem)
    }

    /// Skips blanks and comments; false at the end of the file.
    mutating func skipBlanks(newlines: Bool) -> Bool {
        while let byte = currentByte {
            if byte == UInt8(ascii: "#") {
                while let byte = currentByte, byte != UInt8(ascii: "\n") { position += 1 }
            } else if " \t\r".utf8.contains(byte) || (newlines && byte == UInt8(ascii: "\n")) {
                position += 1
            } else {
                return true
            }
        }
        return false
    }

    /// Advances past `character` if it comes next, and returns whether it did.
    mutating func consume(_ character: Character) -> Bool {
        guard let byte = currentByte, byte == character.asciiValue else { return false }
        position += 1
        return true
    }

    /// Reads a dotted key such as `a."b.c".'d'`, with blanks around it.
    mutating func readDottedKey() throws(TOMLError) -> [String] {
        var names: [String] = []
        repeat {
            _ = skipBlanks(newlines: false)
            names.append(try readKeyPart())
            _ = skipBlanks(newlines: false)
        } while consume(".")
        return names
    }

    private mutating func readKeyPart() throws(TOMLError) -> String {
        let start = position
        if let quote = currentByte, quote == UInt8(ascii: "\"") || quote == UInt8(ascii: "'") {
            position += 1
            while let byte = currentByte, byte != quote, byte >= UInt8(ascii: " "), byte != UInt8(ascii: "\\") {
                position += 1
            }
            guard currentByte == quote else {
                throw error("a name in quotes has letters, digits and signs only, and an end")
            }
            position += 1
            return String(decoding: bytes[(start + 1)..<(position - 1)], as: UTF8.self)
        }
        while let byte = currentByte, isBareKeyByte(byte) { position += 1 }
        guard position > start else { throw error("a name is missing") }
        return String(decoding: bytes[start..<position], as: UTF8.self)
    }

    private func isBareKeyByte(_ byte: UInt8) -> Bool {
        let letters = UInt8(ascii: "a")...UInt8(ascii: "z")
        // Setting bit 0x20 lowercases an ASCII letter.
        return letters.contains(byte | 0x20) || (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte)
            || byte == UInt8(ascii: "_") || byte == UInt8(ascii: "-")
    }

    /// Reads a value as it is written, without comments. It ends at the first line break outside brackets and strings.
    mutating func readValue() throws(TOMLError) -> String {
        var (value, depth): ([UInt8], Int) = ([], 0)
        while let byte = currentByte, byte != UInt8(ascii: "\n") || depth > 0 {
            switch byte {
            case UInt8(ascii: "\""), UInt8(ascii: "'"): value += try readString(byte)
            case UInt8(ascii: "#"): while let byte = currentByte, byte != UInt8(ascii: "\n") { position += 1 }
            default:
                if "[{".utf8.contains(byte) { depth += 1 }
                if "]}".utf8.contains(byte) { depth -= 1 }
                value.append(byte)
                position += 1
            }
        }
        guard depth == 0 else { throw error("a bracket is not closed") }
        let trimmed = String(decoding: value, as: UTF8.self).trimmingPrefix { $0.isWhitespace }
        guard let last = trimmed.lastIndex(where: { !$0.isWhitespace }) else { throw error("a value is missing") }
        let text = String(trimmed[...last])
        guard text.first?.isLetter != true || Self.bareKeywords.contains(text) else {
            throw error("\(text.prefix(50)) needs quotes")
        }
        return text
    }

    /// Reads a string including its quotes, which may be single or triple.
    private mutating func readString(_ quote: UInt8) throws(TOMLError) -> ArraySlice<UInt8> {
        let start = position
        let isMultiline = bytes[position...].starts(with: [quote, quote, quote])
        let delimiter = [UInt8](repeating: quote, count: isMultiline ? 3 : 1)
        position += delimiter.count
        while let byte = currentByte, isMultiline || byte != UInt8(ascii: "\n") {
            if bytes[position...].starts(with: delimiter) {
                position += delimiter.count
                return bytes[start..<position]
            }
            let isEscape = byte == UInt8(ascii: "\\") && quote == UInt8(ascii: "\"")
            position += isEscape ? 2 : 1
        }
        throw error("a text has no end")
    }
}
