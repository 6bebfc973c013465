// The CEL parser, by recursive descent. It stops at the first syntax error, with cel-go's message. Nesting is limited,
// and chains of `&&` and `||` become balanced trees, so that no input can overflow the stack.

struct Parser {
    /// Extensions of the standard syntax.
    struct Options: Sendable {
        /// Whether `cel.bind(x, value, expression)` is allowed.
        var hasBindings = false
        /// Whether names in backquotes are allowed: `` a.`b-c` ``.
        var hasEscapedNames = false
    }

    /// Thrown to stop parsing. The error has already been added to `problems`.
    struct Stop: Error {}

    let source: Source
    let options: Options
    let tokens: [Token]
    var at = 0
    var depth = 0
    var problems: [Problem]

    private init(_ source: Source, _ options: Options) {
        self.source = source
        self.options = options
        let lexer = Lexer(source)
        tokens = lexer.tokens
        problems = lexer.problems
    }

    static func parse(_ source: Source, _ options: Options) throws(CELCompileError) -> Expression {
        guard source.scalars.count <= CELLimits.textMax else {
            let message =
                "expression code point size exceeds limit: size: \(source.scalars.count), limit \(CELLimits.textMax)"
            throw CELCompileError([Problem(offset: -1, message: message)], in: source)
        }
        var parser = Parser(source, options)
        let expression: Expression?
        do throws(Stop) { expression = try parser.whole() } catch { expression = nil }
        guard let expression, parser.problems.isEmpty else { throw CELCompileError(parser.problems, in: source) }
        return expression
    }

    private mutating func whole() throws(Stop) -> Expression {
        let expression = try expression()
        if token.kind == .end { return expression }
        throw tokens[at + 1].kind == .end ? unwanted("<EOF>") : mismatched("<EOF>")
    }

    var token: Token { tokens[at] }

    func isNext(_ symbol: Symbol) -> Bool { tokens[at].kind == .symbol(symbol) }

    /// Consumes and returns the next token if it is this symbol.
    mutating func take(_ symbol: Symbol) -> Token? {
        guard isNext(symbol) else { return nil }
        defer { at += 1 }
        return tokens[at]
    }

    /// Consumes a token that must follow. As in upstream's parser, one missing or extra token is reported and parsing
    /// continues; any other mismatch stops it.
    mutating func expect(_ symbol: Symbol) throws(Stop) -> Token {
        if let token = take(symbol) { return token }
        let wrong = token
        if at + 1 < tokens.count, tokens[at + 1].kind == .symbol(symbol) {
            problem("extraneous input '\(shownToken)' expecting '\(symbol.rawValue)'")
            at += 2
        } else if symbol == .colon ? startsExpression(at) : endsExpression(at) {
            problem("missing '\(symbol.rawValue)' at '\(shownToken)'")
        } else {
            throw mismatched("'\(symbol.rawValue)'")
        }
        return wrong
    }

    /// Consumes the closing bracket of a list, map or object constructor.
    mutating func close(_ symbol: Symbol) throws(Stop) {
        if take(symbol) != nil { return }
        let follows = at + 1 < tokens.count && [.symbol(symbol), .symbol(.comma)].contains(tokens[at + 1].kind)
        throw follows ? unwanted("{'\(symbol.rawValue)', ','}") : mismatched("{'\(symbol.rawValue)', ','}")
    }

    func startsExpression(_ place: Int) -> Bool {
        guard place < tokens.count else { return false }
        switch tokens[place].kind {
        case .identifier, .int, .uint, .double, .string, .bytes: return true
        case .symbol(let symbol):
            return [.openBracket, .openBrace, .openParen, .dot, .minus, .not, .true, .false, .null].contains(symbol)
        default: return false
        }
    }

    private func endsExpression(_ place: Int) -> Bool {
        if case .symbol(let symbol) = tokens[place].kind {
            return ![.openBrace, .openParen, .not, .true, .false, .null].contains(symbol)
        }
        return tokens[place].kind == .end
    }

    static let expressionStart =
        "{'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', "
        + "NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"

    private var shownToken: String { token.kind == .end ? "<EOF>" : source.text(token.range) }

    private mutating func problem(_ message: String) {
        problems.append(Problem(offset: token.range.lowerBound, message: "Syntax error: \(message)"))
    }

    mutating func mismatched(_ expected: String) -> Stop {
        problem("mismatched input '\(shownToken)' expecting \(expected)")
        return Stop()
    }

    mutating func unwanted(_ expected: String) -> Stop {
        problem("extraneous input '\(shownToken)' expecting \(expected)")
        return Stop()
    }

    /// Reports that no name follows a dot.
    mutating func noField() -> Stop {
        if [.symbol(.true), .symbol(.false), .symbol(.null)].contains(token.kind) { return mismatched("IDENTIFIER") }
        problem("no viable alternative at input '.\(token.kind == .end ? "" : shownToken)'")
        return Stop()
    }

    mutating func fail(_ message: String, at offset: Int) -> Stop {
        problems.append(Problem(offset: offset, message: message))
        return Stop()
    }

    /// Reports an error after which parsing can continue, and returns a placeholder node.
    mutating func report(_ message: String, at offset: Int) -> Expression {
        problems.append(Problem(offset: offset, message: message))
        return Expression(.invalid, at: offset)
    }

    /// Makes a node of the tree; throws if it is nested too deeply.
    mutating func node(_ kind: Expression.Kind, at offset: Int) throws(Stop) -> Expression {
        try checked(Expression(kind, at: offset))
    }

    mutating func checked(_ made: Expression) throws(Stop) -> Expression {
        // The tree's height has a higher limit, because macros and brackets add levels that `nesting` does not count.
        if made.nesting > CELLimits.depthMax || made.height > 4 * CELLimits.depthMax {
            throw fail("max recursion depth exceeded", at: -1)
        }
        return made
    }
}

// Operators, from the lowest to the highest precedence.
extension Parser {
    mutating func expression() throws(Stop) -> Expression {
        depth += 1
        defer { depth -= 1 }
        guard depth <= CELLimits.depthMax else {
            throw fail("expression recursion limit exceeded: \(CELLimits.depthMax)", at: -1)
        }
        let condition = try logic(.or)
        guard let mark = take(.question) else { return condition }
        let yes = try logic(.or)
        _ = try expect(.colon)
        let no = try expression()
        return try call(Operator.conditional, [condition, yes, no], at: mark)
    }

    private mutating func call(
        _ function: String, _ arguments: [Expression], at token: Token
    ) throws(Stop) -> Expression {
        try node(.call(function, target: nil, arguments: arguments), at: token.range.lowerBound)
    }

    /// Parses `a || b || c` or `a && b && c`, depending on `symbol`.
    private mutating func logic(_ symbol: Symbol) throws(Stop) -> Expression {
        var terms = [symbol == .or ? try logic(.and) : try binary(0)]
        var operators: [Int] = []
        while let mark = take(symbol) {
            operators.append(mark.range.lowerBound)
            terms.append(symbol == .or ? try logic(.and) : try binary(0))
        }
        if operators.isEmpty { return terms[0] }
        return try balanced(symbol == .or ? Operator.or : Operator.and, terms[...], operators[...])
    }

    private mutating func balanced(
        _ function: String, _ terms: ArraySlice<Expression>, _ operators: ArraySlice<Int>
    ) throws(Stop) -> Expression {
        if operators.isEmpty { return terms[terms.startIndex] }
        let middle = operators.count / 2
        let left = try balanced(function, terms.prefix(middle + 1), operators.prefix(middle))
        let right = try balanced(function, terms.dropFirst(middle + 1), operators.dropFirst(middle + 1))
        let offset = operators[operators.startIndex + middle]
        return try node(.call(function, target: nil, arguments: [left, right]), at: offset)
    }

    private static let levels = [Operator.relations, Operator.sums, Operator.products]

    /// Parses left-associative binary operators of one precedence level, which is an index into `levels`.
    private mutating func binary(_ level: Int) throws(Stop) -> Expression {
        if level == Self.levels.count { return try unary() }
        var left = try binary(level + 1)
        while case .symbol(let symbol) = token.kind, let function = Self.levels[level][symbol] {
            let mark = token
            at += 1
            let right = try binary(level + 1)
            left = try call(function, [left, right], at: mark)
        }
        return left
    }

    private mutating func unary() throws(Stop) -> Expression {
        for (symbol, function) in [(Symbol.not, Operator.not), (.minus, Operator.negate)] {
            guard isNext(symbol) else { continue }
            let first = token
            // A single minus before a number belongs to the number.
            if symbol == .minus, [.int, .double].contains(tokens[at + 1].kind) { break }
            var count = 0
            while take(symbol) != nil { count += 1 }
            let operand = try member(isSigned: false)
            return count % 2 == 0 ? operand : try call(function, [operand], at: first)
        }
        return try member(isSigned: true)
    }
}
