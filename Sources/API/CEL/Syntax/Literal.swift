// Decodes CEL string and bytes literals: removes the quotes and resolves escapes.
//
// The lexer has already checked the quotes and the digits of escapes.

enum Literal {
    /// The reason why a literal has no value.
    struct UnescapeError: Error { let message: String }

    private static let asciiZero: UInt32 = 48
    private static let lineFeed: UInt32 = 10

    /// Decodes a string literal. `text` includes the quotes and the prefix, as in `r"..."`.
    static func string(_ text: [Unicode.Scalar]) throws(UnescapeError) -> String {
        var decoded = String.UnicodeScalarView()
        try forEachValue(text, isBytes: false) { value, _ in
            if let scalar = Unicode.Scalar(value) { decoded.append(scalar) }
        }
        return String(decoded)
    }

    /// Decodes a bytes literal. `text` includes the quotes and the prefix, as in `b'...'`.
    static func bytes(_ text: [Unicode.Scalar]) throws(UnescapeError) -> [UInt8] {
        var decoded: [UInt8] = []
        try forEachValue(Array(text.dropFirst()), isBytes: true) { value, isByte in
            if isByte {
                decoded.append(UInt8(truncatingIfNeeded: value))
            } else if let scalar = Unicode.Scalar(value) {
                decoded += Array(String(Character(scalar)).utf8)
            }
        }
        return decoded
    }

    /// Calls `emit` for each character or escape between the quotes. `isByte` means that the value is a raw byte, not a
    /// code point. Line ends become line feeds.
    private static func forEachValue(
        _ text: [Unicode.Scalar], isBytes: Bool, _ emit: (_ value: UInt32, _ isByte: Bool) -> Void
    ) throws(UnescapeError) {
        let isRaw = text[0] == "r" || text[0] == "R"
        let quoted = isRaw ? text[1...] : text[...]
        let quote = quoted[quoted.startIndex]
        let isTripleQuoted = quoted.count >= 6 && quoted.prefix(3).allSatisfy { $0 == quote }
        var rest = quoted.dropFirst(isTripleQuoted ? 3 : 1).dropLast(isTripleQuoted ? 3 : 1)
        while let scalar = rest.popFirst() {
            if scalar == "\r" {
                if rest.first == "\n" { rest = rest.dropFirst() }
                emit(lineFeed, false)
            } else if scalar == "\\", !isRaw {
                try decodeEscape(&rest, isBytes: isBytes, emit)
            } else {
                emit(scalar.value, false)
            }
        }
    }

    private static let simpleEscapes: [Unicode.Scalar: UInt32] = [
        "a": 7, "b": 8, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11, "\\": 92, "'": 39, "\"": 34, "`": 96, "?": 63
    ]

    private static func decodeEscape(
        _ rest: inout ArraySlice<Unicode.Scalar>, isBytes: Bool, _ emit: (UInt32, Bool) -> Void
    ) throws(UnescapeError) {
        guard let kind = rest.popFirst() else { throw UnescapeError(message: "unable to unescape string") }
        if let value = simpleEscapes[kind] { return emit(value, false) }
        var value: UInt32 = 0
        switch kind {
        // Three octal digits.
        case "0", "1", "2", "3":
            value = kind.value - asciiZero
            for digit in rest.prefix(2) { value = value * 8 + digit.value - asciiZero }
            rest = rest.dropFirst(2)
        default:
            // The number of hexadecimal digits after `\u`, `\U` or `\x`.
            let count = kind == "u" ? 4 : kind == "U" ? 8 : 2
            if isBytes && count > 2 { throw UnescapeError(message: "unable to unescape string") }
            for digit in rest.prefix(count) { value = value << 4 | (UInt32(String(digit), radix: 16) ?? 0) }
            rest = rest.dropFirst(count)
        }
        if !isBytes && Unicode.Scalar(value) == nil { throw UnescapeError(message: "invalid unicode code point") }
        emit(value, isBytes)
    }
}
