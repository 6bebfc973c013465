// Parses the text of a label selector. Syntax errors have upstream's messages.

struct LabelSelectorParser {
    private enum Token: Equatable {
        case identifier(String)
        case symbol(String)
        case end

        var text: String {
            switch self {
            case .identifier(let text), .symbol(let text): text
            case .end: ""
            }
        }
    }

    static let requirementsMax = 1000
    private var tokens: [Token] = []
    private var position = 0

    init(_ text: String) {
        var rest = text.utf8[...]
        while let token = Self.scanToken(&rest) { tokens.append(token) }
    }

    private static func scanToken(_ rest: inout Substring.UTF8View) -> Token? {
        rest = rest.drop { isWhitespace($0) }
        guard let first = rest.first else { return nil }
        if isSymbol(first) {
            let symbols = ["==", "!=", "=", "!", "(", ")", ",", ">", "<"]
            let symbol = symbols.first { rest.starts(with: $0.utf8) } ?? String(decoding: [first], as: UTF8.self)
            rest = rest.dropFirst(symbol.utf8.count)
            return .symbol(symbol)
        }
        let word = rest.prefix { !isSymbol($0) && !isWhitespace($0) }
        rest = rest[word.endIndex...]
        return .identifier(String(decoding: word, as: UTF8.self))
    }

    private static func isWhitespace(_ byte: UInt8) -> Bool {
        byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") || byte == UInt8(ascii: "\n")
            || byte == UInt8(ascii: "\r")
    }

    private static func isSymbol(_ byte: UInt8) -> Bool { "=!(),><".utf8.contains(byte) }

    private var nextToken: Token { position < tokens.count ? tokens[position] : .end }

    /// Returns `nextToken` and steps over it.
    private mutating func advance() -> Token {
        defer { position += 1 }
        return nextToken
    }

    mutating func parseRequirements() throws(StatusError) -> [LabelSelector.Requirement] {
        var requirements: [LabelSelector.Requirement] = []
        if tokens.isEmpty { return [] }
        while true {
            guard requirements.count < Self.requirementsMax else {
                throw Status.badRequest("too many label requirements")
            }
            requirements.append(try parseRequirement())
            switch advance() {
            case .end: return requirements
            case .symbol(","):
                // A name must follow a comma.
                guard case .end = nextToken else { continue }
                throw syntaxError("", "identifier after ','")
            case let token: throw syntaxError(token.text, "',' or 'end of string'")
            }
        }
    }

    private mutating func parseRequirement() throws(StatusError) -> LabelSelector.Requirement {
        let isNegated = nextToken == .symbol("!")
        if isNegated { position += 1 }
        guard case .identifier(let key) = advance() else {
            // Step back, so that `nextToken` is the offending token.
            position -= 1
            let isEmptyRequirement = !isNegated && (nextToken.text == "," || nextToken == .end)
            throw syntaxError(nextToken.text, isEmptyRequirement ? "!, identifier, or 'end of string'" : "identifier")
        }
        if isNegated { return .init(key: key, op: .notExists) }
        if nextToken == .end || nextToken == .symbol(",") { return .init(key: key, op: .exists) }
        return try parseComparison(key)
    }

    private mutating func parseComparison(_ key: String) throws(StatusError) -> LabelSelector.Requirement {
        let token = advance()
        switch token {
        case .identifier("in"): return .init(key: key, op: .in, values: try parseValueSet())
        case .identifier("notin"): return .init(key: key, op: .notIn, values: try parseValueSet())
        case .symbol("="): return .init(key: key, op: .equals, values: [try parseValue()])
        case .symbol("=="): return .init(key: key, op: .doubleEquals, values: [try parseValue()])
        case .symbol("!="): return .init(key: key, op: .notEquals, values: [try parseValue()])
        case .symbol(">"), .identifier("gt"): return .init(key: key, op: .greater, values: [try parseValue()])
        case .symbol("<"), .identifier("lt"): return .init(key: key, op: .less, values: [try parseValue()])
        default: throw syntaxError(token.text, "in, notin, =, ==, !=, gt, lt")
        }
    }

    private mutating func parseValue() throws(StatusError) -> String {
        if nextToken == .end || nextToken == .symbol(",") { return "" }
        let token = advance()
        guard case .identifier(let value) = token else { throw syntaxError(token.text, "identifier") }
        return value
    }

    /// Parses the values in parentheses after `in` or `notin`. An omitted value counts as the empty string.
    private mutating func parseValueSet() throws(StatusError) -> [String] {
        let open = advance()
        guard open == .symbol("(") else { throw syntaxError(open.text, "'('") }
        var values: [String] = []
        while true {
            switch advance() {
            case .identifier(let value):
                values.append(value)
                if nextToken == .symbol(")") {
                    position += 1
                    return values
                }
                guard nextToken == .symbol(",") else { throw syntaxError(nextToken.text, "',' or ')'") }
                position += 1
            case .symbol(")"): return values + [""]
            case .symbol(","): values.append("")
            case let token: throw syntaxError(token.text, "',', ')' or identifier")
            }
        }
    }

    private func syntaxError(_ actual: String, _ expected: String) -> StatusError {
        Status.badRequest("unable to parse requirement: found '\(actual)', expected: \(expected)")
    }
}
