// Parses the CEL expressions with the highest precedence: literals, names, constructors, and the selections, indexes
// and calls that follow them.

extension Parser {
    /// Parses a primary expression with the selections, indexes and calls after it. With `isSigned`, a leading minus
    /// may be part of a number.
    mutating func member(isSigned: Bool) throws(Stop) -> Expression {
        var value = try primary(isSigned: isSigned)
        while true {
            if let dot = take(.dot) {
                value = try selection(of: value, dot)
            } else if let bracket = take(.openBracket) {
                let function = take(.question) == nil ? Operator.index : Operator.optionalIndex
                let index = try expression()
                _ = try expect(.closeBracket)
                let kind = Expression.Kind.call(function, target: nil, arguments: [value, index])
                value = try node(kind, at: bracket.range.lowerBound)
            } else {
                return value
            }
        }
    }

    private mutating func selection(of operand: Expression, _ dot: Token) throws(Stop) -> Expression {
        let isOptional = take(.question) != nil
        let name = token
        if !isOptional, name.kind != .identifier, name.kind != .escapedIdentifier { throw noField() }
        guard let field = try fieldName("{IDENTIFIER, ESC_IDENTIFIER}") else {
            return report("unsupported syntax: '`'", at: name.range.lowerBound)
        }
        if !isOptional, name.kind == .identifier, let open = take(.openParen) {
            let arguments = try self.arguments()
            return try callOrMacro(field, target: operand, arguments, at: open.range.lowerBound)
        }
        guard isOptional else {
            return try node(.select(operand, field: field, isTest: false), at: dot.range.lowerBound)
        }
        let literal = try node(.literal(.string(field)), at: name.range.lowerBound)
        let kind = Expression.Kind.call(Operator.optionalSelect, target: nil, arguments: [operand, literal])
        return try node(kind, at: dot.range.lowerBound)
    }

    /// Reads a field name; nil if it is in backquotes and the options do not allow that.
    private mutating func fieldName(_ expected: String) throws(Stop) -> String? {
        let name = token
        switch name.kind {
        case .identifier:
            at += 1
            return source.text(name.range)
        case .escapedIdentifier:
            at += 1
            let inner = name.range.lowerBound + 1..<name.range.upperBound - 1
            return options.hasEscapedNames ? source.text(inner) : nil
        default: throw mismatched(expected)
        }
    }

    /// Parses the arguments of a call, from after the opening parenthesis through the closing one.
    private mutating func arguments() throws(Stop) -> [Expression] {
        if take(.closeParen) != nil { return [] }
        var arguments = [try expression()]
        while take(.comma) != nil { arguments.append(try expression()) }
        _ = try expect(.closeParen)
        return arguments
    }

    private mutating func primary(isSigned: Bool) throws(Stop) -> Expression {
        let first = token
        switch first.kind {
        case .identifier: return try named(leadingDot: nil)
        case .symbol(.dot):
            at += 1
            guard token.kind == .identifier else { throw mismatched("IDENTIFIER") }
            return try named(leadingDot: first)
        case .symbol(.openParen):
            at += 1
            let inner = try expression()
            _ = try expect(.closeParen)
            return inner
        case .symbol(.openBracket): return try list()
        case .symbol(.openBrace): return try map()
        default: return try literal(isSigned: isSigned)
        }
    }

    private mutating func literal(isSigned: Bool) throws(Stop) -> Expression {
        let start = token
        let isNegative = isSigned && isNext(.minus) && [.int, .double].contains(tokens[at + 1].kind)
        if isNegative { at += 1 }
        let text = (isNegative ? "-" : "") + source.text(token.range)
        let offset = start.range.lowerBound
        let value: CELValue?
        switch token.kind {
        case .int: value = Self.int(text).map(CELValue.int)
        case .uint: value = Self.uint(text).map(CELValue.uint)
        case .double: value = Double(text).flatMap { $0.isFinite ? .double($0) : nil }
        case .symbol(.true): value = .bool(true)
        case .symbol(.false): value = .bool(false)
        case .symbol(.null): value = .null
        case .string, .bytes:
            at += 1
            return quoted(tokens[at - 1])
        default:
            guard token.kind != .end, startsExpression(at + 1) else { throw mismatched(Self.expressionStart) }
            // Skip the unexpected token and try again. Each retry recurses, so it counts towards the depth limit.
            guard depth < CELLimits.depthMax else { throw mismatched(Self.expressionStart) }
            depth += 1
            defer { depth -= 1 }
            _ = unwanted(Self.expressionStart)
            at += 1
            return try primary(isSigned: isSigned)
        }
        let kind = token.kind
        at += 1
        guard let value else {
            let name = kind == .int ? "int" : kind == .uint ? "uint" : "double"
            return report("invalid \(name) literal", at: offset)
        }
        return try node(.literal(value), at: offset)
    }

    private static func int(_ text: String) -> Int64? {
        guard let mark = text.firstRange(of: "0x") else { return Int64(text) }
        return Int64(text[..<mark.lowerBound] + text[mark.upperBound...], radix: 16)
    }

    private static func uint(_ text: String) -> UInt64? {
        let digits = text.dropLast()
        return digits.hasPrefix("0x") ? UInt64(digits.dropFirst(2), radix: 16) : UInt64(digits)
    }

    private mutating func quoted(_ token: Token) -> Expression {
        let text = Array(source.scalars[token.range])
        do throws(Literal.Flaw) {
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
    private mutating func named(leadingDot: Token?) throws(Stop) -> Expression {
        let first = token
        if let brace = structureBrace() { return try structure(leadingDot: leadingDot, brace: brace) }
        at += 1
        let name = source.text(first.range)
        let offset = (leadingDot ?? first).range.lowerBound
        let full = (leadingDot == nil ? "" : ".") + name
        let isReserved = Self.reserved.contains(name)
        guard let open = take(.openParen) else {
            if isReserved { return report("reserved identifier: \(name)", at: offset) }
            return try node(.name(full), at: first.range.lowerBound)
        }
        let arguments = try self.arguments()
        if isReserved { return report("reserved identifier: \(name)", at: offset) }
        return try callOrMacro(full, target: nil, arguments, at: open.range.lowerBound)
    }

    /// The index of the `{` token if the input continues like `a.b.c{`; otherwise nil.
    private func structureBrace() -> Int? {
        var place = at + 1
        while tokens[place].kind == .symbol(.dot), tokens[place + 1].kind == .identifier { place += 2 }
        return tokens[place].kind == .symbol(.openBrace) ? place : nil
    }

    private mutating func callOrMacro(
        _ function: String, target: Expression?, _ arguments: [Expression], at offset: Int
    ) throws(Stop) -> Expression {
        if let expanded = try expandMacro(function, target: target, arguments, at: offset) { return expanded }
        return try node(.call(function, target: target, arguments: arguments), at: offset)
    }
}

// Constructors.
extension Parser {
    private mutating func list() throws(Stop) -> Expression {
        let open = try expect(.openBracket)
        var elements: [Expression.Element] = []
        while !isNext(.closeBracket), !(elements.isEmpty && isNext(.comma)) {
            let isOptional = take(.question) != nil
            elements.append(Expression.Element(value: try expression(), isOptional: isOptional))
            if !isNext(.comma) || tokens[at + 1].kind == .symbol(.closeBracket) { break }
            at += 1
        }
        _ = take(.comma)
        try close(.closeBracket)
        return try node(.list(elements), at: open.range.lowerBound)
    }

    private mutating func map() throws(Stop) -> Expression {
        let open = try expect(.openBrace)
        var entries: [Expression.Entry] = []
        while !isNext(.closeBrace), !(entries.isEmpty && isNext(.comma)) {
            let isOptional = take(.question) != nil
            let key = try expression()
            _ = try expect(.colon)
            entries.append(Expression.Entry(key: key, value: try expression(), isOptional: isOptional))
            if !isNext(.comma) || tokens[at + 1].kind == .symbol(.closeBrace) { break }
            at += 1
        }
        _ = take(.comma)
        try close(.closeBrace)
        return try node(.map(entries), at: open.range.lowerBound)
    }

    private mutating func structure(leadingDot: Token?, brace: Int) throws(Stop) -> Expression {
        let names = tokens[at..<brace].filter { $0.kind == .identifier }.map { source.text($0.range) }
        let typeName = (leadingDot == nil ? "" : ".") + names.joined(separator: ".")
        at = brace + 1
        var fields: [Expression.Field] = []
        while !isNext(.closeBrace), !(fields.isEmpty && isNext(.comma)) {
            let isOptional = take(.question) != nil
            let place = token.range.lowerBound
            let name = try fieldName("{'}', ',', '?', IDENTIFIER, ESC_IDENTIFIER}")
            if name == nil { _ = report("unsupported syntax: '`'", at: place) }
            let colon = try expect(.colon)
            fields.append(
                Expression.Field(
                    name: name ?? "", value: try expression(), isOptional: isOptional, offset: colon.range.lowerBound))
            if !isNext(.comma) || tokens[at + 1].kind == .symbol(.closeBrace) { break }
            at += 1
        }
        _ = take(.comma)
        try close(.closeBrace)
        return try node(.structure(typeName, fields), at: tokens[brace].range.lowerBound)
    }
}
