// The CEL parser, by recursive descent. It reports syntax errors with cel-go's messages, and stops at the first one
// from which it cannot recover. Nesting is limited, and chains of `&&` and `||` become balanced trees, so that no input
// can overflow the stack.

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
    /// The index of the next token.
    var position = 0
    /// The current depth of the parser's recursion, which grows with each expression inside another, as in parentheses.
    /// Its limit protects the parser's own stack. `checkDepth` limits the tree, which can be deep without any recursion
    /// here: `a + b + c + ...` is parsed in a loop.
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
        guard source.scalars.count <= CELLimits.expressionLengthMax else {
            let limit = CELLimits.expressionLengthMax
            let message = "expression code point size exceeds limit: size: \(source.scalars.count), limit \(limit)"
            throw CELCompileError([Problem(offset: -1, message: message)], in: source)
        }
        var parser = Parser(source, options)
        let expression: Expression?
        do throws(Stop) { expression = try parser.parseToEnd() } catch { expression = nil }
        guard let expression, parser.problems.isEmpty else { throw CELCompileError(parser.problems, in: source) }
        return expression
    }

    private mutating func parseToEnd() throws(Stop) -> Expression {
        let expression = try parseExpression()
        if token.kind == .end { return expression }
        throw tokens[position + 1].kind == .end ? extraneousInput("<EOF>") : mismatchedInput("<EOF>")
    }

    var token: Token { tokens[position] }

    func isNext(_ symbol: Symbol) -> Bool { tokens[position].kind == .symbol(symbol) }

    /// Consumes and returns the next token if it is this symbol.
    mutating func consume(_ symbol: Symbol) -> Token? {
        guard isNext(symbol) else { return nil }
        defer { position += 1 }
        return tokens[position]
    }

    /// Consumes and returns a symbol that must follow. As in cel-go, two errors are reported without stopping the
    /// parser: one extra token before the symbol, and a missing symbol. The result is then the token that stood in the
    /// symbol's place, which callers use only for its position. Any other mismatch throws.
    mutating func expect(_ symbol: Symbol) throws(Stop) -> Token {
        if let token = consume(symbol) { return token }
        let unexpectedToken = token
        if position + 1 < tokens.count, tokens[position + 1].kind == .symbol(symbol) {
            reportSyntaxError("extraneous input '\(tokenText)' expecting '\(symbol.rawValue)'")
            position += 2
        } else if symbol == .colon ? startsExpression(position) : endsExpression(position) {
            // Only the symbol is missing, because the next token could follow it: after a colon the start of an
            // expression, after a bracket anything that may follow a complete expression.
            reportSyntaxError("missing '\(symbol.rawValue)' at '\(tokenText)'")
        } else {
            throw mismatchedInput("'\(symbol.rawValue)'")
        }
        return unexpectedToken
    }

    /// Consumes the closing bracket of a list, map or object constructor.
    mutating func expectClosing(_ symbol: Symbol) throws(Stop) {
        if consume(symbol) != nil { return }
        let hasOneExtraToken =
            position + 1 < tokens.count && [.symbol(symbol), .symbol(.comma)].contains(tokens[position + 1].kind)
        throw hasOneExtraToken
            ? extraneousInput("{'\(symbol.rawValue)', ','}") : mismatchedInput("{'\(symbol.rawValue)', ','}")
    }

    func startsExpression(_ tokenIndex: Int) -> Bool {
        guard tokenIndex < tokens.count else { return false }
        switch tokens[tokenIndex].kind {
        case .identifier, .int, .uint, .double, .string, .bytes: return true
        case .symbol(let symbol):
            return [.openBracket, .openBrace, .openParen, .dot, .minus, .not, .true, .false, .null].contains(symbol)
        default: return false
        }
    }

    /// Whether the token may follow a complete expression.
    private func endsExpression(_ tokenIndex: Int) -> Bool {
        if case .symbol(let symbol) = tokens[tokenIndex].kind {
            return ![.openBrace, .openParen, .not, .true, .false, .null].contains(symbol)
        }
        return tokens[tokenIndex].kind == .end
    }

    /// The tokens that can begin an expression, as cel-go's messages list them.
    static let expressionStart =
        "{'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', "
        + "NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}"

    private var tokenText: String { token.kind == .end ? "<EOF>" : source.text(token.range) }

    private mutating func reportSyntaxError(_ message: String) {
        problems.append(Problem(offset: token.range.lowerBound, message: "Syntax error: \(message)"))
    }

    mutating func mismatchedInput(_ expected: String) -> Stop {
        reportSyntaxError("mismatched input '\(tokenText)' expecting \(expected)")
        return Stop()
    }

    mutating func extraneousInput(_ expected: String) -> Stop {
        reportSyntaxError("extraneous input '\(tokenText)' expecting \(expected)")
        return Stop()
    }

    /// Reports that no name follows a dot.
    mutating func missingFieldName() -> Stop {
        if [.symbol(.true), .symbol(.false), .symbol(.null)].contains(token.kind) {
            return mismatchedInput("IDENTIFIER")
        }
        reportSyntaxError("no viable alternative at input '.\(token.kind == .end ? "" : tokenText)'")
        return Stop()
    }

    /// Reports an error and returns the value to throw. An offset of -1 means the whole expression.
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
    mutating func makeNode(_ kind: Expression.Kind, at offset: Int) throws(Stop) -> Expression {
        try checkDepth(Expression(kind, at: offset))
    }

    /// Returns the node, or throws if the tree below it is too deep by one of two measures. `nesting` is the depth as
    /// Kubernetes counts it: only selections, method calls and infix operators other than `&&` and `||`. `height`
    /// counts every node.
    mutating func checkDepth(_ node: Expression) throws(Stop) -> Expression {
        // `height` has a higher limit, because lists, function calls and macros add levels that `nesting` omits.
        if node.nesting > CELLimits.depthMax || node.height > 4 * CELLimits.depthMax {
            throw fail("max recursion depth exceeded", at: -1)
        }
        return node
    }
}

// Operators, from the lowest to the highest precedence.
extension Parser {
    mutating func parseExpression() throws(Stop) -> Expression {
        depth += 1
        defer { depth -= 1 }
        guard depth <= CELLimits.depthMax else {
            throw fail("expression recursion limit exceeded: \(CELLimits.depthMax)", at: -1)
        }
        let condition = try parseLogical(.or)
        guard let operatorToken = consume(.question) else { return condition }
        let whenTrue = try parseLogical(.or)
        _ = try expect(.colon)
        let whenFalse = try parseExpression()
        return try makeCall(Operator.conditional, [condition, whenTrue, whenFalse], at: operatorToken)
    }

    private mutating func makeCall(
        _ function: String, _ arguments: [Expression], at token: Token
    ) throws(Stop) -> Expression {
        try makeNode(.call(function, target: nil, arguments: arguments), at: token.range.lowerBound)
    }

    /// Parses `a || b || c` or `a && b && c`, depending on `symbol`.
    private mutating func parseLogical(_ symbol: Symbol) throws(Stop) -> Expression {
        var terms = [symbol == .or ? try parseLogical(.and) : try parseBinary(0)]
        var operatorOffsets: [Int] = []
        while let operatorToken = consume(symbol) {
            operatorOffsets.append(operatorToken.range.lowerBound)
            terms.append(symbol == .or ? try parseLogical(.and) : try parseBinary(0))
        }
        if operatorOffsets.isEmpty { return terms[0] }
        return try balancedTree(symbol == .or ? Operator.or : Operator.and, terms[...], operatorOffsets[...])
    }

    /// Joins the terms with one operator, splitting in the middle so that the depth is logarithmic.
    private mutating func balancedTree(
        _ function: String, _ terms: ArraySlice<Expression>, _ operatorOffsets: ArraySlice<Int>
    ) throws(Stop) -> Expression {
        if operatorOffsets.isEmpty { return terms[terms.startIndex] }
        let middle = operatorOffsets.count / 2
        let left = try balancedTree(function, terms.prefix(middle + 1), operatorOffsets.prefix(middle))
        let right = try balancedTree(function, terms.dropFirst(middle + 1), operatorOffsets.dropFirst(middle + 1))
        let offset = operatorOffsets[operatorOffsets.startIndex + middle]
        return try makeNode(.call(function, target: nil, arguments: [left, right]), at: offset)
    }

    private static let precedenceLevels = [Operator.relational, Operator.additive, Operator.multiplicative]

    /// Parses left-associative binary operators of one precedence level, which is an index into `precedenceLevels`.
    private mutating func parseBinary(_ level: Int) throws(Stop) -> Expression {
        if level == Self.precedenceLevels.count { return try parseUnary() }
        var left = try parseBinary(level + 1)
        while case .symbol(let symbol) = token.kind, let function = Self.precedenceLevels[level][symbol] {
            let operatorToken = token
            position += 1
            let right = try parseBinary(level + 1)
            left = try makeCall(function, [left, right], at: operatorToken)
        }
        return left
    }

    private mutating func parseUnary() throws(Stop) -> Expression {
        for (symbol, function) in [(Symbol.not, Operator.not), (.minus, Operator.negate)] {
            guard isNext(symbol) else { continue }
            let first = token
            // A single minus before a number is the number's sign, not an operator. `allowsSign` lets `parseMember`
            // read it as part of the literal, which the smallest integer needs: its magnitude alone would overflow.
            if symbol == .minus, [.int, .double].contains(tokens[position + 1].kind) { break }
            var count = 0
            while consume(symbol) != nil { count += 1 }
            let operand = try parseMember(allowsSign: false)
            // Two negations cancel each other.
            return count % 2 == 0 ? operand : try makeCall(function, [operand], at: first)
        }
        return try parseMember(allowsSign: true)
    }
}
