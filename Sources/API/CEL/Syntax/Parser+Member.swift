// Parses the CEL expressions with the highest precedence: literals, names, constructors, and the selections, indexes
// and calls that follow them.
//
// `token` is the next token, at the index `position`. `report` records an error and returns a placeholder node, so that
// parsing continues; throwing `Stop` ends it.

extension Parser {
    /// Parses a primary expression with the selections, indexes and calls after it. With `allowsSign`, a leading minus
    /// may be part of a number.
    mutating func parseMember(allowsSign: Bool) throws(Stop) -> Expression {
        var value = try parsePrimary(allowsSign: allowsSign)
        while true {
            if let dot = consume(.dot) {
                value = try parseSelection(of: value, dot)
            } else if let bracket = consume(.openBracket) {
                let function = consume(.question) == nil ? Operator.index : Operator.optionalIndex
                let index = try parseExpression()
                _ = try expect(.closeBracket)
                let kind = Expression.Kind.call(function, target: nil, arguments: [value, index])
                value = try makeNode(kind, at: bracket.range.lowerBound)
            } else {
                return value
            }
        }
    }

    /// Parses the part after a dot: `.field`, `.?field` or `.method(...)`.
    private mutating func parseSelection(of operand: Expression, _ dot: Token) throws(Stop) -> Expression {
        let isOptional = consume(.question) != nil
        let name = token
        if !isOptional, name.kind != .identifier, name.kind != .escapedIdentifier { throw missingFieldName() }
        guard let field = try parseFieldName("{IDENTIFIER, ESC_IDENTIFIER}") else {
            return report("unsupported syntax: '`'", at: name.range.lowerBound)
        }
        if !isOptional, name.kind == .identifier, let open = consume(.openParen) {
            let arguments = try parseArguments()
            return try callOrMacro(field, target: operand, arguments, at: open.range.lowerBound)
        }
        guard isOptional else {
            return try makeNode(.select(operand, field: field, isPresenceTest: false), at: dot.range.lowerBound)
        }
        let literal = try makeNode(.literal(.string(field)), at: name.range.lowerBound)
        let kind = Expression.Kind.call(Operator.optionalSelect, target: nil, arguments: [operand, literal])
        return try makeNode(kind, at: dot.range.lowerBound)
    }

    /// Reads a field name; nil if it is in backquotes and the options do not allow that. `expected` lists the allowed
    /// tokens for the error message.
    private mutating func parseFieldName(_ expected: String) throws(Stop) -> String? {
        let name = token
        switch name.kind {
        case .identifier:
            position += 1
            return source.text(name.range)
        case .escapedIdentifier:
            position += 1
            let inner = name.range.lowerBound + 1..<name.range.upperBound - 1
            return options.hasEscapedNames ? source.text(inner) : nil
        default: throw mismatchedInput(expected)
        }
    }

    /// Parses the arguments of a call, from after the opening parenthesis through the closing one.
    private mutating func parseArguments() throws(Stop) -> [Expression] {
        if consume(.closeParen) != nil { return [] }
        var arguments = [try parseExpression()]
        while consume(.comma) != nil { arguments.append(try parseExpression()) }
        _ = try expect(.closeParen)
        return arguments
    }

    private mutating func parsePrimary(allowsSign: Bool) throws(Stop) -> Expression {
        let first = token
        switch first.kind {
        case .identifier: return try parseNamed(leadingDot: nil)
        case .symbol(.dot):
            position += 1
            guard token.kind == .identifier else { throw mismatchedInput("IDENTIFIER") }
            return try parseNamed(leadingDot: first)
        case .symbol(.openParen):
            position += 1
            let inner = try parseExpression()
            _ = try expect(.closeParen)
            return inner
        case .symbol(.openBracket): return try parseList()
        case .symbol(.openBrace): return try parseMap()
        default: return try parseLiteral(allowsSign: allowsSign)
        }
    }

    private mutating func parseLiteral(allowsSign: Bool) throws(Stop) -> Expression {
        let start = token
        let isNegative = allowsSign && isNext(.minus) && [.int, .double].contains(tokens[position + 1].kind)
        if isNegative { position += 1 }
        let text = (isNegative ? "-" : "") + source.text(token.range)
        let offset = start.range.lowerBound
        let value: CELValue?
        switch token.kind {
        case .int: value = Self.parseInt(text).map(CELValue.int)
        case .uint: value = Self.parseUInt(text).map(CELValue.uint)
        case .double: value = Double(text).flatMap { $0.isFinite ? .double($0) : nil }
        case .symbol(.true): value = .bool(true)
        case .symbol(.false): value = .bool(false)
        case .symbol(.null): value = .null
        case .string, .bytes:
            position += 1
            return decodeQuoted(tokens[position - 1])
        default:
            guard token.kind != .end, startsExpression(position + 1) else {
                throw mismatchedInput(Self.expressionStart)
            }
            // Skip the unexpected token and try again. Each retry recurses, so it counts towards the depth limit.
            guard depth < CELLimits.depthMax else { throw mismatchedInput(Self.expressionStart) }
            depth += 1
            defer { depth -= 1 }
            _ = extraneousInput(Self.expressionStart)
            position += 1
            return try parsePrimary(allowsSign: allowsSign)
        }
        let kind = token.kind
        position += 1
        guard let value else {
            let name = kind == .int ? "int" : kind == .uint ? "uint" : "double"
            return report("invalid \(name) literal", at: offset)
        }
        return try makeNode(.literal(value), at: offset)
    }

    private static func parseInt(_ text: String) -> Int64? {
        guard let hexPrefix = text.firstRange(of: "0x") else { return Int64(text) }
        return Int64(text[..<hexPrefix.lowerBound] + text[hexPrefix.upperBound...], radix: 16)
    }

    private static func parseUInt(_ text: String) -> UInt64? {
        // Drops the suffix `u`.
        let digits = text.dropLast()
        return digits.hasPrefix("0x") ? UInt64(digits.dropFirst(2), radix: 16) : UInt64(digits)
    }

    private mutating func decodeQuoted(_ token: Token) -> Expression {
        let text = Array(source.scalars[token.range])
        do throws(Literal.UnescapeError) {
            let value: CELValue =
                token.kind == .bytes ? .bytes(try Literal.bytes(text)) : .string(try Literal.string(text))
            return Expression(.literal(value), at: token.range.lowerBound)
        } catch {
            return report(error.message, at: token.range.lowerBound)
        }
    }

    private static let reserved: Set<String> = PropertyName.reserved

    /// Parses an expression that begins with a name: a variable, a function call, or a constructor such as
    /// `Object{...}`.
    private mutating func parseNamed(leadingDot: Token?) throws(Stop) -> Expression {
        let first = token
        if let brace = findStructureBrace() { return try parseStructure(leadingDot: leadingDot, brace: brace) }
        position += 1
        let name = source.text(first.range)
        let offset = (leadingDot ?? first).range.lowerBound
        let fullName = (leadingDot == nil ? "" : ".") + name
        let isReserved = Self.reserved.contains(name)
        guard let open = consume(.openParen) else {
            if isReserved { return report("reserved identifier: \(name)", at: offset) }
            return try makeNode(.name(fullName), at: first.range.lowerBound)
        }
        let arguments = try parseArguments()
        if isReserved { return report("reserved identifier: \(name)", at: offset) }
        return try callOrMacro(fullName, target: nil, arguments, at: open.range.lowerBound)
    }

    /// The index of the `{` token if the input continues like `a.b.c{`; otherwise nil.
    private func findStructureBrace() -> Int? {
        var tokenIndex = position + 1
        while tokens[tokenIndex].kind == .symbol(.dot), tokens[tokenIndex + 1].kind == .identifier { tokenIndex += 2 }
        return tokens[tokenIndex].kind == .symbol(.openBrace) ? tokenIndex : nil
    }

    private mutating func callOrMacro(
        _ function: String, target: Expression?, _ arguments: [Expression], at offset: Int
    ) throws(Stop) -> Expression {
        if let expanded = try expandMacro(function, target: target, arguments, at: offset) { return expanded }
        return try makeNode(.call(function, target: target, arguments: arguments), at: offset)
    }
}

// Constructors.
extension Parser {
    /// Parses `[a, ?b]`. As in maps and object constructors, a trailing comma is allowed, even without elements: `[,]`.
    private mutating func parseList() throws(Stop) -> Expression {
        let open = try expect(.openBracket)
        var elements: [Expression.Element] = []
        while !isNext(.closeBracket), !(elements.isEmpty && isNext(.comma)) {
            let isOptional = consume(.question) != nil
            elements.append(Expression.Element(value: try parseExpression(), isOptional: isOptional))
            if !isNext(.comma) || tokens[position + 1].kind == .symbol(.closeBracket) { break }
            position += 1
        }
        _ = consume(.comma)
        try expectClosing(.closeBracket)
        return try makeNode(.list(elements), at: open.range.lowerBound)
    }

    private mutating func parseMap() throws(Stop) -> Expression {
        let open = try expect(.openBrace)
        var entries: [Expression.Entry] = []
        while !isNext(.closeBrace), !(entries.isEmpty && isNext(.comma)) {
            let isOptional = consume(.question) != nil
            let key = try parseExpression()
            _ = try expect(.colon)
            entries.append(Expression.Entry(key: key, value: try parseExpression(), isOptional: isOptional))
            if !isNext(.comma) || tokens[position + 1].kind == .symbol(.closeBrace) { break }
            position += 1
        }
        _ = consume(.comma)
        try expectClosing(.closeBrace)
        return try makeNode(.map(entries), at: open.range.lowerBound)
    }

    /// Parses a constructor such as `Object.spec{replicas: 2}`. `brace` is the index of its `{` token.
    private mutating func parseStructure(leadingDot: Token?, brace: Int) throws(Stop) -> Expression {
        let names = tokens[position..<brace].filter { $0.kind == .identifier }.map { source.text($0.range) }
        let typeName = (leadingDot == nil ? "" : ".") + names.joined(separator: ".")
        position = brace + 1
        var fields: [Expression.Field] = []
        while !isNext(.closeBrace), !(fields.isEmpty && isNext(.comma)) {
            let isOptional = consume(.question) != nil
            let nameOffset = token.range.lowerBound
            let name = try parseFieldName("{'}', ',', '?', IDENTIFIER, ESC_IDENTIFIER}")
            if name == nil { _ = report("unsupported syntax: '`'", at: nameOffset) }
            let colon = try expect(.colon)
            fields.append(
                Expression.Field(
                    name: name ?? "", value: try parseExpression(), isOptional: isOptional,
                    offset: colon.range.lowerBound))
            if !isNext(.comma) || tokens[position + 1].kind == .symbol(.closeBrace) { break }
            position += 1
        }
        _ = consume(.comma)
        try expectClosing(.closeBrace)
        return try makeNode(.structure(typeName, fields), at: tokens[brace].range.lowerBound)
    }
}
