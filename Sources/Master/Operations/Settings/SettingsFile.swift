// Parses a file as systemd parses an `EnvironmentFile=` (systemd.exec(5)), including whitespace around names and
// values, both kinds of quotes, continuation lines and CRLF line ends. No I/O.

struct SettingsFile: Hashable, Sendable {
    struct Assignment: Hashable, Sendable {
        var name: String
        var value: String
        /// The byte range of the assignment's lines in the file.
        var range: Range<Int>
    }

    private let bytes: [UInt8]
    private(set) var assignments: [Assignment] = []

    init(_ text: String) {
        bytes = Array(text.utf8)
        var position = 0
        while position < bytes.count {
            while position < bytes.count, Self.isBlank(bytes[position]) || Self.isLineEnd(bytes[position]) {
                position += 1
            }
            let start = lineStart(position)
            let name = readName(&position)
            guard let name else { continue }
            let value = readValue(&position)
            assignments.append(Assignment(name: name, value: value, range: start..<min(position + 1, bytes.count)))
        }
    }

    /// The value of a variable. If it is assigned several times, the last assignment wins.
    subscript(name: String) -> String? { assignments.last { $0.name == name }?.value }

    /// The lines of the file without the assignments of one name.
    func lines(without name: String) -> [String] {
        var rest: [UInt8] = [], position = 0
        for assignment in assignments where assignment.name == name {
            rest += bytes[position..<max(position, assignment.range.lowerBound)]
            position = assignment.range.upperBound
        }
        rest += bytes[position...]
        return rest.split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false).map {
            String(decoding: $0.last == UInt8(ascii: "\r") ? $0.dropLast() : $0, as: UTF8.self)
        }
    }

    // MARK: - Reading

    private static func isBlank(_ byte: UInt8) -> Bool { byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
    private static func isLineEnd(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "\n") || byte == UInt8(ascii: "\r") }

    private func lineStart(_ position: Int) -> Int {
        var start = position
        while start > 0, !Self.isLineEnd(bytes[start - 1]) { start -= 1 }
        return start
    }

    /// Reads a name up to the `=`. For a comment or a line without `=`, moves to the end of the line and returns nil.
    private func readName(_ position: inout Int) -> String? {
        let start = position
        let isComment = start < bytes.count && [UInt8(ascii: "#"), UInt8(ascii: ";")].contains(bytes[start])
        while position < bytes.count, !Self.isLineEnd(bytes[position]) {
            if !isComment, bytes[position] == UInt8(ascii: "="), position > start {
                defer { position += 1 }
                return trimmed(bytes[start..<position])
            }
            position += 1
        }
        return nil
    }

    private func trimmed(_ part: ArraySlice<UInt8>) -> String {
        let end = part.lastIndex { !Self.isBlank($0) }.map { $0 + 1 } ?? part.startIndex
        return String(decoding: part[part.startIndex..<end], as: UTF8.self)
    }

    /// The parser's position within a value: before a part, in unquoted text, or between quotes.
    private enum State { case begin, plain, quoted(by: UInt8) }

    /// Reads a value and leaves `position` at the end of its last line. A quote is special only at the start of the
    /// value or after another quoted part.
    private func readValue(_ position: inout Int) -> String {
        var value: [UInt8] = []
        /// The length of `value` without trailing unquoted blanks, which are dropped at the end.
        var trimmedLength = 0
        var state = State.begin
        while position < bytes.count {
            let byte = bytes[position]
            switch state {
            // The closing quote: the same byte that opened this part.
            case .quoted(byte): state = .begin
            case .quoted(UInt8(ascii: "\"")) where byte == UInt8(ascii: "\\"):
                position += 1
                value += escapedInQuotes(position)
            case .quoted: value.append(byte)
            case _ where Self.isLineEnd(byte): return String(decoding: value[..<trimmedLength], as: UTF8.self)
            case .begin where Self.isBlank(byte): break
            case .begin where byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'"): state = .quoted(by: byte)
            case _ where byte == UInt8(ascii: "\\"):
                state = .plain
                position += 1
                if position < bytes.count, !Self.isLineEnd(bytes[position]) { value.append(bytes[position]) }
            case _:
                state = .plain
                value.append(byte)
                if Self.isBlank(byte) {
                    position += 1
                    continue
                }
            }
            trimmedLength = value.count
            position += 1
        }
        return String(decoding: value[..<trimmedLength], as: UTF8.self)
    }

    /// Returns the bytes that a backslash escape within double quotes stands for. `position` is the byte after the
    /// backslash.
    private func escapedInQuotes(_ position: Int) -> [UInt8] {
        guard position < bytes.count, bytes[position] != UInt8(ascii: "\n") else { return [] }
        let byte = bytes[position]
        return "\"\\`$".utf8.contains(byte) ? [byte] : [UInt8(ascii: "\\"), byte]
    }
}
