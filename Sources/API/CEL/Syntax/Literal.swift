// Decodes CEL string and bytes literals: removes the quotes and resolves escapes.

enum Literal {
    /// The reason why a literal has no value.
    struct Flaw: Error { let message: String }

    /// Decodes a string literal. `text` includes the quotes and the prefix, as in `r"..."`.
    static func string(_ text: [Unicode.Scalar]) throws(Flaw) -> String {
        var out = String.UnicodeScalarView()
        try each(text, isBytes: false) { value, _ in
            if let scalar = Unicode.Scalar(value) { out.append(scalar) }
        }
        return String(out)
    }

    /// Decodes a bytes literal. `text` includes the quotes and the prefix, as in `b'...'`.
    static func bytes(_ text: [Unicode.Scalar]) throws(Flaw) -> [UInt8] {
        var out: [UInt8] = []
        try each(Array(text.dropFirst()), isBytes: true) { value, isByte in
            if isByte {
                out.append(UInt8(truncatingIfNeeded: value))
            } else if let scalar = Unicode.Scalar(value) {
                out += Array(String(Character(scalar)).utf8)
            }
        }
        return out
    }

    private static func each(
        _ text: [Unicode.Scalar], isBytes: Bool, _ add: (_ value: UInt32, _ isByte: Bool) -> Void
    ) throws(Flaw) {
        let isRaw = text[0] == "r" || text[0] == "R"
        let quoted = isRaw ? text[1...] : text[...]
        let quote = quoted[quoted.startIndex]
        let isLong = quoted.count >= 6 && quoted.prefix(3).allSatisfy { $0 == quote }
        var rest = quoted.dropFirst(isLong ? 3 : 1).dropLast(isLong ? 3 : 1)
        while let scalar = rest.popFirst() {
            if scalar == "\r" {
                if rest.first == "\n" { rest = rest.dropFirst() }
                add(10, false)
            } else if scalar == "\\", !isRaw {
                try escape(&rest, isBytes: isBytes, add)
            } else {
                add(scalar.value, false)
            }
        }
    }

    private static let plain: [Unicode.Scalar: UInt32] = [
        "a": 7, "b": 8, "f": 12, "n": 10, "r": 13, "t": 9, "v": 11, "\\": 92, "'": 39, "\"": 34, "`": 96, "?": 63
    ]

    private static func escape(
        _ rest: inout ArraySlice<Unicode.Scalar>, isBytes: Bool, _ add: (UInt32, Bool) -> Void
    ) throws(Flaw) {
        guard let kind = rest.popFirst() else { throw Flaw(message: "unable to unescape string") }
        if let value = plain[kind] { return add(value, false) }
        var value: UInt32 = 0
        switch kind {
        case "0", "1", "2", "3":
            value = kind.value - 48
            for digit in rest.prefix(2) { value = value * 8 + digit.value - 48 }
            rest = rest.dropFirst(2)
        default:
            let count = kind == "u" ? 4 : kind == "U" ? 8 : 2
            if isBytes && count > 2 { throw Flaw(message: "unable to unescape string") }
            for digit in rest.prefix(count) { value = value << 4 | (UInt32(String(digit), radix: 16) ?? 0) }
            rest = rest.dropFirst(count)
        }
        if !isBytes && Unicode.Scalar(value) == nil { throw Flaw(message: "invalid unicode code point") }
        add(value, isBytes)
    }
}
