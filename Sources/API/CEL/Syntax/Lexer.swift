// The CEL lexer: splits the source into tokens in one pass. It reports invalid characters with cel-go's messages, and
// skips them.

struct Lexer {
    private let source: Source
    private var position = 0
    private(set) var tokens: [Token] = []
    private(set) var problems: [Problem] = []

    init(_ source: Source) {
        self.source = source
        while let token = next() { tokens.append(token) }
        tokens.append(Token(kind: .end, range: source.scalars.count..<source.scalars.count))
    }

    private func peek(_ offset: Int = 0) -> Unicode.Scalar? {
        let index = position + offset
        return index < source.scalars.count ? source.scalars[index] : nil
    }

    private mutating func next() -> Token? {
        while true {
            skipWhitespaceAndComments()
            guard let first = peek() else { return nil }
            let start = position
            if let kind = scan(first) { return Token(kind: kind, range: start..<position) }
            reportInvalidToken(from: start)
        }
    }

    /// Reports the text from `start` through the current character as an invalid token, and continues after it.
    private mutating func reportInvalidToken(from start: Int) {
        let end = min(position + 1, source.scalars.count)
        problems.append(
            Problem(
                offset: start, message: "Syntax error: token recognition error at: '\(source.text(start..<end))'"))
        position = end
    }

    private mutating func skipWhitespaceAndComments() {
        while let scalar = peek() {
            if " \t\r\n\u{0C}".unicodeScalars.contains(scalar) {
                position += 1
            } else if scalar == "/", peek(1) == "/" {
                while let inside = peek(), inside != "\n" { position += 1 }
            } else {
                return
            }
        }
    }

    /// Scans the token that begins with `first`; nil if it is invalid.
    private mutating func scan(_ first: Unicode.Scalar) -> Token.Kind? {
        if let quote = quotedStart() { return scanQuoted(quote) }
        if Self.isLetter(first) { return scanWord() }
        if Self.isDigit(first) || (first == "." && peek(1).map(Self.isDigit) == true) { return scanNumber() }
        if first == "`" { return scanEscapedIdentifier() }
        return scanSymbol(first)
    }

    private mutating func scanWord() -> Token.Kind {
        let start = position
        while let scalar = peek(), Self.isLetter(scalar) || Self.isDigit(scalar) { position += 1 }
        switch source.text(start..<position) {
        case "in": return .symbol(.in)
        case "true": return .symbol(.true)
        case "false": return .symbol(.false)
        case "null": return .symbol(.null)
        default: return .identifier
        }
    }

    private mutating func scanEscapedIdentifier() -> Token.Kind? {
        let start = position
        position += 1
        while let scalar = peek(),
            Self.isLetter(scalar) || Self.isDigit(scalar) || "./- ".unicodeScalars.contains(scalar)
        { position += 1 }
        guard peek() == "`", position > start + 1 else { return nil }
        position += 1
        return .escapedIdentifier
    }

    private mutating func scanSymbol(_ first: Unicode.Scalar) -> Token.Kind? {
        // `in` is a word, which `scanWord` handles.
        if let second = peek(1), let symbol = Symbol(rawValue: String(first) + String(second)), symbol != .in {
            position += 2
            return .symbol(symbol)
        }
        if let symbol = Symbol(rawValue: String(first)) {
            position += 1
            return .symbol(symbol)
        }
        // `=`, `&` and `|` could begin a token, so the error covers the character after them too.
        if "=&|".unicodeScalars.contains(first) { position += 1 }
        return nil
    }

    private static func isLetter(_ scalar: Unicode.Scalar) -> Bool {
        scalar == "_" || (scalar >= "a" && scalar <= "z") || (scalar >= "A" && scalar <= "Z")
    }

    private static func isDigit(_ scalar: Unicode.Scalar) -> Bool { scalar >= "0" && scalar <= "9" }
    private static func isHexDigit(_ scalar: Unicode.Scalar) -> Bool { scalar.properties.isASCIIHexDigit }
}

// Numbers.
extension Lexer {
    private mutating func skipDigits() {
        while let scalar = peek(), Self.isDigit(scalar) { position += 1 }
    }

    private mutating func scanNumber() -> Token.Kind {
        if peek() == "0", peek(1) == "x", peek(2).map(Self.isHexDigit) == true {
            position += 2
            while let scalar = peek(), Self.isHexDigit(scalar) { position += 1 }
            return consumeUnsignedSuffix() ? .uint : .int
        }
        skipDigits()
        var isDouble = false
        if peek() == ".", peek(1).map(Self.isDigit) == true {
            position += 1
            skipDigits()
            isDouble = true
        }
        if peek() == "e" || peek() == "E" {
            let hasSign = peek(1) == "+" || peek(1) == "-"
            if peek(hasSign ? 2 : 1).map(Self.isDigit) == true {
                position += hasSign ? 2 : 1
                skipDigits()
                isDouble = true
            }
        }
        if isDouble { return .double }
        return consumeUnsignedSuffix() ? .uint : .int
    }

    private mutating func consumeUnsignedSuffix() -> Bool {
        guard peek() == "u" || peek() == "U" else { return false }
        position += 1
        return true
    }
}

// String and bytes literals.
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
        let rawMarkerOffset = isBytes ? 1 : 0
        let isRaw = peek(rawMarkerOffset) == "r" || peek(rawMarkerOffset) == "R"
        let prefix = rawMarkerOffset + (isRaw ? 1 : 0)
        guard let quote = peek(prefix), quote == "\"" || quote == "'" else { return nil }
        return QuotedStart(quote: quote, prefix: prefix, isBytes: isBytes, isRaw: isRaw)
    }

    /// Scans a quoted literal; nil if it is unterminated or has an invalid escape.
    private mutating func scanQuoted(_ start: QuotedStart) -> Token.Kind? {
        let kind: Token.Kind = start.isBytes ? .bytes : .string
        position += start.prefix + 1
        let contentStart = position
        guard peek() == start.quote, peek(1) == start.quote else {
            return scanBody(start.quote, isRaw: start.isRaw, isTripleQuoted: false) ? kind : nil
        }
        position += 2
        // Without a closing triple quote, the first two quotes are an empty string and another token follows.
        if !scanBody(start.quote, isRaw: start.isRaw, isTripleQuoted: true) { position = contentStart + 1 }
        return kind
    }

    private mutating func scanBody(_ quote: Unicode.Scalar, isRaw: Bool, isTripleQuoted: Bool) -> Bool {
        while let scalar = peek() {
            if scalar == quote, !isTripleQuoted || (peek(1) == quote && peek(2) == quote) {
                position += isTripleQuoted ? 3 : 1
                return true
            }
            if !isTripleQuoted, scalar == "\n" || scalar == "\r" { return false }
            if scalar == "\\", !isRaw {
                guard scanEscape() else { return false }
            } else {
                position += 1
            }
        }
        return false
    }

    /// Scans an escape sequence. If it is invalid, returns false and leaves `position` at the offending character.
    private mutating func scanEscape() -> Bool {
        position += 1
        guard let scalar = peek() else { return false }
        switch scalar {
        case "a", "b", "f", "n", "r", "t", "v", "\"", "'", "\\", "?", "`":
            position += 1
            return true
        case "x", "X": return scanDigits(2, Self.isHexDigit)
        case "u": return scanDigits(4, Self.isHexDigit)
        case "U": return scanDigits(8, Self.isHexDigit)
        // Three octal digits, of which this is the first.
        case "0", "1", "2", "3": return scanDigits(2) { $0 >= "0" && $0 <= "7" }
        default: return false
        }
    }

    /// Skips the character at `position` and `count` digits after it.
    private mutating func scanDigits(_ count: Int, _ isValidDigit: (Unicode.Scalar) -> Bool) -> Bool {
        position += 1
        for _ in 0..<count {
            guard let scalar = peek(), isValidDigit(scalar) else { return false }
            position += 1
        }
        return true
    }
}
