// The CEL type checker. It infers the type of every expression, and resolves names and overloads. Error messages match
// Kubernetes'. A syntax node that occurs twice in the tree is checked once.

struct Checker {
    let environment: CELEnvironment
    /// Infers type variables (`CELType.parameter`). `assign` tests whether two types fit and binds their variables;
    /// `resolved` substitutes the bindings.
    var unifier = Unifier()
    var problems: [Problem] = []
    /// The variables of the enclosing comprehensions, innermost last.
    private var locals: [(name: String, type: CELType)] = []

    init(_ environment: CELEnvironment) { self.environment = environment }

    /// Type-checks a tree and writes the inferred types into its nodes.
    static func check(
        _ expression: Expression, in environment: CELEnvironment, _ source: Source
    ) throws(CELCompileError) {
        var checker = Checker(environment)
        checker.check(expression)
        if checker.problems.isEmpty { checker.finalizeTypes(expression) }
        if checker.unifier.isExhausted {
            checker.problems = [Problem(offset: -1, message: "the types of the expression are too large")]
        }
        if !checker.problems.isEmpty { throw CELCompileError(checker.problems, in: source) }
    }

    /// Replaces type variables with their inferred types; visits each node once.
    private func finalizeTypes(_ expression: Expression) {
        guard let type = expression.type, !expression.isTypeFinal else { return }
        expression.isTypeFinal = true
        expression.type = unifier.resolved(type, isFinal: true)
        Expression.forEachChild(expression.kind) { finalizeTypes($0) }
    }

    mutating func report(_ message: String, at expression: Expression) { report(message, at: expression.offset) }
    mutating func report(_ message: String, at offset: Int) {
        problems.append(Problem(offset: offset, message: message))
    }

    @discardableResult mutating func check(_ expression: Expression) -> CELType {
        if let cachedType = expression.type { return cachedType }
        let inferred: CELType = infer(expression)
        let type: CELType = unifier.bounded(inferred)
        expression.type = type
        return type
    }

    private mutating func infer(_ expression: Expression) -> CELType {
        switch expression.kind {
        case .literal(let value): return value.runtimeType
        case .name(let name): return resolveName(name, expression) ?? reportUndeclared(name, expression)
        case .select(let operand, let field, let isPresenceTest):
            // `isPresenceTest` means `has(a.b)`. Otherwise `a.b` may be a single name that contains a dot, such as the
            // variable `authorizer.requestResource` or the type `net.IP`.
            if !isPresenceTest, let qualifiedName = expression.qualifiedName, !startsWithLocalVariable(qualifiedName),
                let type = resolveName(qualifiedName, expression)
            {
                return type
            }
            let type = checkSelection(field, of: operand, expression, isOptional: false)
            return isPresenceTest ? .bool : unifier.resolved(type)
        case .call(let function, let target, let arguments): return checkCall(function, target, arguments, expression)
        case .list(let elements): return .list(commonType(elements.map { ($0.value, $0.isOptional) }))
        case .map(let entries):
            // Check keys and values alternately, so that errors are reported in the order of the text.
            for entry in entries {
                check(entry.key)
                check(entry.value)
            }
            return .map(
                commonType(entries.map { ($0.key, false) }), commonType(entries.map { ($0.value, $0.isOptional) }))
        case .structure(let name, let fields): return checkStructure(name, fields, expression)
        case .comprehension(let comprehension): return checkComprehension(comprehension)
        case .invalid: return .error
        }
    }

    /// Whether a name with dots begins with a local variable, which hides declared names with the same beginning.
    private func startsWithLocalVariable(_ name: String) -> Bool {
        guard !locals.isEmpty else { return false }
        let first = name.prefix { $0 != "." }
        return locals.contains { $0.name == first }
    }

    mutating func reportUndeclared(_ name: String, _ expression: Expression) -> CELType {
        report("undeclared reference to '\(name)' (in container '')", at: expression)
        return .error
    }

    /// Returns the type of a variable or type name; nil if the name is unknown. The node is rewritten to refer to that
    /// variable or type.
    private func resolveName(_ name: String, _ expression: Expression) -> CELType? {
        // A leading dot marks a global name, which local variables do not hide.
        let bareName = name.hasPrefix(".") ? String(name.dropFirst()) : name
        if let local = locals.last(where: { $0.name == name }) { return local.type }
        if let schema = environment.variable(bareName) {
            expression.kind = .name(bareName)
            return schema.type
        }
        guard let namedType = environment.namedType(bareName) else { return nil }
        expression.constant = .type(namedType)
        return .type(namedType)
    }

    /// Checks the expressions and returns their common type; `dyn` if they have none.
    private mutating func commonType(_ parts: [(expression: Expression, isOptional: Bool)]) -> CELType {
        var common: CELType?
        for (expression, isOptional) in parts {
            var type = check(expression)
            if isOptional { type = unwrapOptional(type, expression) }
            guard let previous = common else {
                common = type
                continue
            }
            if unifier.assign(previous, to: type) {
                common = Unifier.isAtLeastAsGeneral(previous, type) ? previous : type
            } else {
                common = .dynamic
            }
        }
        // The element type of an empty literal is inferred from its use.
        return common ?? unifier.newVariable()
    }

    /// The value type of an optional element such as `x` in `[?x]`. Reports an error if `type` is not optional.
    private mutating func unwrapOptional(_ type: CELType, _ expression: Expression) -> CELType {
        if let inner = type.unwrapped { return inner }
        if type != .dynamic { report("expected type '\(CELType.optional(type))' but found '\(type)'", at: expression) }
        return type
    }

    /// The type of a field. It is optional if the selection is `a.?b` (`isOptional`), or if the operand is optional.
    mutating func checkSelection(
        _ field: String, of operand: Expression, _ expression: Expression, isOptional: Bool
    ) -> CELType {
        let operandType = unifier.resolved(check(operand))
        let type = operandType.unwrapped ?? operandType
        var result = CELType.dynamic
        switch type {
        case .map(_, let value): result = value
        case .object(let name): result = fieldType(field, of: name, expression.offset)
        // An operand whose type is not inferred yet becomes `dyn`.
        case .parameter: _ = unifier.assign(.dynamic, to: type)
        case .dynamic, .error: break
        default: report("type '\(type)' does not support field selection", at: expression)
        }
        return isOptional || operandType.unwrapped != nil ? .optional(result) : result
    }

    private mutating func fieldType(_ field: String, of type: String, _ offset: Int) -> CELType {
        guard let lookup = environment.fieldType(field, of: type) else {
            report("unexpected failed resolution of '\(type)'", at: offset)
            return .error
        }
        if let declaredType = lookup { return declaredType }
        report("undefined field '\(field)'", at: offset)
        return .error
    }

    /// Checks an object constructor such as `Object.spec{replicas: 2}`.
    private mutating func checkStructure(
        _ name: String, _ fields: [Expression.Field], _ expression: Expression
    ) -> CELType {
        let bareName = name.hasPrefix(".") ? String(name.dropFirst()) : name
        guard let namedType = environment.namedType(bareName) else { return reportUndeclared(name, expression) }
        guard case .object(let typeName) = namedType else {
            report("'\(namedType.declaredName)' is not a message type", at: expression)
            return .error
        }
        for field in fields {
            var type = check(field.value)
            if field.isOptional { type = unwrapOptional(type, field.value) }
            let expectedType = fieldType(field.name, of: typeName, field.offset)
            if !unifier.assign(expectedType, to: type) {
                let message =
                    "expected type of field '\(field.name)' is '\(expectedType)' but provided type is '\(type)'"
                report(message, at: field.offset)
            }
        }
        return namedType
    }

    /// Checks the loop that a macro such as `all` expands to. The accumulator starts as `initial`, and becomes `step`
    /// for each element of `range` while `condition` holds. `result` gives the loop's value.
    private mutating func checkComprehension(_ comprehension: Expression.Comprehension) -> CELType {
        check(comprehension.range)
        let accumulatorType = check(comprehension.initial)
        let range = unifier.resolved(comprehension.range.type ?? .error)
        let outerLocalCount = locals.count
        locals.append((comprehension.accumulator, accumulatorType))
        let (first, second) = elementTypes(range, comprehension)
        locals.append((comprehension.variable, first))
        if let name = comprehension.secondVariable { locals.append((name, second)) }
        expect(.bool, comprehension.condition)
        expect(accumulatorType, comprehension.step)
        // `result` sees the accumulator, but not the loop variables.
        locals.removeSubrange((outerLocalCount + 1)...)
        let result = check(comprehension.result)
        locals.removeSubrange(outerLocalCount...)
        return unifier.resolved(result)
    }

    /// The types of a comprehension's first and second variable. The second is `.error` if it is not used or the range
    /// is invalid.
    private mutating func elementTypes(
        _ range: CELType, _ comprehension: Expression.Comprehension
    ) -> (CELType, CELType) {
        switch range {
        case .list(let element): return comprehension.secondVariable == nil ? (element, .error) : (.int, element)
        case .map(let key, let value): return (key, value)
        case .dynamic, .error, .parameter:
            _ = unifier.assign(.dynamic, to: range)
            return (.dynamic, .dynamic)
        default:
            let message =
                "expression of type '\(range)' cannot be range of a comprehension (must be list, map, or dynamic)"
            report(message, at: comprehension.range)
            return (.error, .error)
        }
    }

    private mutating func expect(_ type: CELType, _ expression: Expression) {
        let actualType = check(expression)
        if !unifier.assign(type, to: actualType) {
            report("expected type '\(type)' but found '\(actualType)'", at: expression)
        }
    }
}
