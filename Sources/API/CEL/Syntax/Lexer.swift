// The CEL lexer: splits the source into tokens in one pass. It reports invalid characters with cel-go's messages, and
// skips them.

struct Lexer {
    private let source: Source
    private var at = 0
    private(set) var tokens: [Token] = []
    private(set) var problems: [Problem] = []

    init(_ source: Source) {
        self.source = source
        while let token = next() { tokens.append(token) }
        tokens.append(Token(kind: .end, range: source.scalars.count..<source.scalars.count))
    }

    private func peek(_ offset: Int = 0) -> Unicode.Scalar? {
        let place = at + offset
        return place < source.scalars.count ? source.scalars[place] : nil
    }

    private mutating func next() -> Token? {
        while true {
            skipBlanks()
            guard let first = peek() else { return nil }
            let start = at
            if let kind = scan(first) { return Token(kind: kind, range: start..<at) }
            reject(from: start)
        }
    }

    /// Reports the text from `start` through the current character as an invalid token, and continues after it.
    private mutating func reject(from start: Int) {
        let end = min(at + 1, source.scalars.count)
        problems.append(
            Problem(
                offset: start, message: "Syntax error: token recognition error at: '\(source.text(start..<end))'"))
        at = end
    }

    private mutating func skipBlanks() {
        while let scalar = peek() {
            if " \t\r\n\u{0C}".unicodeScalars.contains(scalar) {
                at += 1
            } else if scalar == "/", peek(1) == "/" {
                while let inside = peek(), inside != "\n" { at += 1 }
            } else {
                return
            }
        }
    }

    private mutating func scan(_ first: Unicode.Scalar) -> Token.Kind? {
        if let quote = quotedStart() { return scanQuoted(quote) }
        if Self.isLetter(first) { return word() }
        if Self.isDigit(first) || first == "." && peek(1).map(Self.isDigit) == true { return number() }
        if first == "`" { return escapedIdentifier() }
        return symbol(first)
    }

    private mutating func word() -> Token.Kind {
        let start = at
        while let scalar = peek(), Self.isLetter(scalar) || Self.isDigit(scalar) { at += 1 }
        switch source.text(start..<at) {
        case "in": return .symbol(.in)
        case "true": return .symbol(.true)
        case "false": return .symbol(.false)
        case "null": return .symbol(.null)
        default: return .identifier
        }
    }

    private mutating func escapedIdentifier() -> Token.Kind? {
        let start = at
        at += 1
        while let scalar = peek(),
            Self.isLetter(scalar) || Self.isDigit(scalar) || "./- ".unicodeScalars.contains(scalar)
        { at += 1 }
        guard peek() == "`", at > start + 1 else { return nil }
        at += 1
        return .escapedIdentifier
    }

    private mutating func symbol(_ first: Unicode.Scalar) -> Token.Kind? {
        if let second = peek(1), let found = Symbol(rawValue: String(first) + String(second)), found != .in {
            at += 2
            return .symbol(found)
        }
        if let found = Symbol(rawValue: String(first)) {
            at += 1
            return .symbol(found)
        }
        // `=`, `&` and `|` could begin a token, so the error covers the character after them too.
        if "=&|".unicodeScalars.contains(first) { at += 1 }
        return nil
    }

    private static func isLetter(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "_" || (scalar.value | 0x20) &- 0x61 < 26 && scalar.isASCII
    }

    private static func isDigit(_ scalar: Unicode.Scalar) -> Bool { scalar.value &- 48 < 10 }
    private static func isHexDigit(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isASCIIHexDigit }
}

// Numbers.
extension Lexer {
    private mutating func digits() {
        while let scalar = peek(), Self.isDigit(scalar) { at += 1 }
    }

    private mutating func number() -> Token.Kind {
        if peek() == "0", peek(1) == "x", peek(2).map(Self.isHexDigit) == true {
            at += 2
            while let scalar = peek(), Self.isHexDigit(scalar) { at += 1 }
            return unsignedMark() ? .uint : .int
        }
        digits()
        var isDouble = false
        if peek() == ".", peek(1).map(Self.isDigit) == true {
            at += 1
            digits()
            isDouble = true
        }
        if peek() == "e" || peek() == "E" {
            let signed = peek(1) == "+" || peek(1) == "-"
            if peek(signed ? 2 : 1).map(Self.isDigit) == true {
                at += signed ? 2 : 1
                digits()
                isDouble = true
            }
        }
        if isDouble { return .double }
        return unsignedMark() ? .uint : .int
    }

    private mutating func unsignedMark() -> Bool {
        guard peek() == "u" || peek() == "U" else { return false }
        at += 1
        return true
    }
}

// Texts and bytes.
extension Lexer {
    private struct QuotedStart {
        let quote: Unicode.Scalar
        /// The number of characters before the quote, as in `b"..."` or `r"..."`.
        let prefix: Int
        let isBytes: Bool
        let isRaw: Bool
    }

    /// The prefix and opening quote of the string or bytes literal at the current position; nil if none begins here.
    private func quotedStart() -> QuotedStart? {
        let isBytes = peek() == "b" || peek() == "B"
        let next = isBytes ? 1 : 0
        let isRaw = peek(next) == "r" || peek(next) == "R"
        let prefix = next + (isRaw ? 1 : 0)
        guard let quote = peek(prefix), quote == "\"" || quote == "'" else { return nil }
        return QuotedStart(quote: quote, prefix: prefix, isBytes: isBytes, isRaw: isRaw)
    }

    /// Scans a quoted literal; nil if it is unterminated or has an invalid escape.
    private mutating func scanQuoted(_ start: QuotedStart) -> Token.Kind? {
        let kind: Token.Kind = start.isBytes ? .bytes : .string
        at += start.prefix + 1
        let inner = at
        guard peek() == start.quote, peek(1) == start.quote else {
            return scanBody(start.quote, isRaw: start.isRaw, isLong: false) ? kind : nil
        }
        at += 2
        // Without a closing triple quote, the first two quotes are an empty string and another token follows.
        if !scanBody(start.quote, isRaw: start.isRaw, isLong: true) { at = inner + 1 }
        return kind
    }

    private mutating func scanBody(_ quote: Unicode.Scalar, isRaw: Bool, isLong: Bool) -> Bool {
        while let scalar = peek() {
            if scalar == quote, !isLong || peek(1) == quote && peek(2) == quote {
                at += isLong ? 3 : 1
                return true
            }
            if !isLong, scalar == "\n" || scalar == "\r" { return false }
            if scalar == "\\", !isRaw {
                guard scanEscape() else { return false }
            } else {
                at += 1
            }
        }
        return false
    }

    /// Scans an escape sequence. If it is invalid, returns false and leaves `at` at the offending character.
    private mutating func scanEscape() -> Bool {
        at += 1
        guard let scalar = peek() else { return false }
        switch scalar {
        case "a", "b", "f", "n", "r", "t", "v", "\"", "'", "\\", "?", "`":
            at += 1
            return true
        case "x", "X": return scanDigits(2, Self.isHexDigit)
        case "u": return scanDigits(4, Self.isHexDigit)
        case "U": return scanDigits(8, Self.isHexDigit)
        case "0", "1", "2", "3": return scanDigits(2) { $0.value &- 48 < 8 }
        default: return false
        }
    }

    /// Skips the character at `at` and `count` digits after it.
    private mutating func scanDigits(_ count: Int, _ fits: (Unicode.Scalar) -> Bool) -> Bool {
        at += 1
        for _ in 0..<count {
            guard let scalar = peek(), fits(scalar) else { return false }
            at += 1
        }
        return true
    }
}
