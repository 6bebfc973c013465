// The tokens of a CEL expression, which `Lexer` produces and `Parser` reads.

struct Token {
    enum Kind: Hashable {
        case identifier, escapedIdentifier
        case int, uint, double, string, bytes
        /// Operators, brackets and the words `in`, `true`, `false`, `null`.
        case symbol(Symbol)
        case end
    }

    let kind: Kind
    /// The position in the source, in characters.
    let range: Range<Int>
}

enum Symbol: String, CaseIterable {
    case equals = "==", notEquals = "!=", `in` = "in"
    case less = "<", lessEquals = "<=", greaterEquals = ">=", greater = ">"
    case and = "&&", or = "||"
    case openBracket = "[", closeBracket = "]", openBrace = "{", closeBrace = "}", openParen = "(", closeParen = ")"
    case dot = ".", comma = ",", minus = "-", not = "!", question = "?", colon = ":"
    case plus = "+", times = "*", divide = "/", modulo = "%"
    case `true` = "true", `false` = "false", null = "null"
}
