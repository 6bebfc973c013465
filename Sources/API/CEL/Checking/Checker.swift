// The CEL type checker. It infers the type of every expression, and resolves names and overloads. Error messages match
// Kubernetes'. A syntax node that occurs twice in the tree is checked once.

struct Checker {
    let environment: CELEnvironment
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
        if !checker.problems.isEmpty { throw CELCompileError(checker.problems, in: source) }
        checker.settle(expression)
    }

    /// Replaces type variables with their inferred types; visits each node once.
    private func settle(_ expression: Expression) {
        guard let type = expression.type, !expression.isSettled else { return }
        expression.isSettled = true
        expression.type = unifier.resolved(type, isFinal: true)
        Expression.eachChild(expression.kind) { settle($0) }
    }

    mutating func report(_ message: String, at expression: Expression) { report(message, at: expression.offset) }
    mutating func report(_ message: String, at offset: Int) {
        problems.append(Problem(offset: offset, message: message))
    }

    @discardableResult mutating func check(_ expression: Expression) -> CELType {
        if let known = expression.type { return known }
        let type = infer(expression)
        expression.type = type
        return type
    }

    private mutating func infer(_ expression: Expression) -> CELType {
        switch expression.kind {
        case .literal(let value): return value.runtimeType
        case .name(let name): return self.name(name, expression) ?? undeclared(name, expression)
        case .select(let operand, let field, let isTest):
            if !isTest, let full = expression.qualifiedName, !isLocal(full), let type = name(full, expression) {
                return type
            }
            let type = select(field, of: operand, expression, isOptional: false)
            return isTest ? .bool : unifier.resolved(type)
        case .call(let function, let target, let arguments): return call(function, target, arguments, expression)
        case .list(let elements): return .list(join(elements.map { ($0.value, $0.isOptional) }))
        case .map(let entries):
            // Check keys and values alternately, so that errors are reported in the order of the text.
            for entry in entries {
                check(entry.key)
                check(entry.value)
            }
            return .map(join(entries.map { ($0.key, false) }), join(entries.map { ($0.value, $0.isOptional) }))
        case .structure(let name, let fields): return structure(name, fields, expression)
        case .fold(let fold): return self.fold(fold)
        case .invalid: return .error
        }
    }

    /// Whether a name with dots begins with a local variable, which hides declared names with the same beginning.
    private func isLocal(_ name: String) -> Bool {
        guard !locals.isEmpty else { return false }
        let first = name.prefix { $0 != "." }
        return locals.contains { $0.name == first }
    }

    mutating func undeclared(_ name: String, _ expression: Expression) -> CELType {
        report("undeclared reference to '\(name)' (in container '')", at: expression)
        return .error
    }

    /// Returns the type of a variable or type name; nil if the name is unknown. The node is rewritten to refer to that
    /// variable or type.
    private func name(_ name: String, _ expression: Expression) -> CELType? {
        let plain = name.hasPrefix(".") ? String(name.dropFirst()) : name
        if let local = locals.last(where: { $0.name == name }) { return local.type }
        if let schema = environment.variable(plain) {
            expression.kind = .name(plain)
            return schema.type
        }
        guard let meant = environment.namedType(plain) else { return nil }
        expression.constant = .type(meant)
        return .type(meant)
    }

    /// Checks the expressions and returns their common type; `dyn` if they have none.
    private mutating func join(_ parts: [(expression: Expression, isOptional: Bool)]) -> CELType {
        var joined: CELType?
        for (expression, isOptional) in parts {
            var type = check(expression)
            if isOptional { type = unwrapped(type, expression) }
            guard let previous = joined else {
                joined = type
                continue
            }
            if unifier.assign(previous, to: type) {
                joined = Unifier.isAtLeastAsGeneral(previous, type) ? previous : type
            } else {
                joined = .dynamic
            }
        }
        return joined ?? unifier.fresh()
    }

    private mutating func unwrapped(_ type: CELType, _ expression: Expression) -> CELType {
        if let inner = type.unwrapped { return inner }
        if type != .dynamic { report("expected type '\(CELType.optional(type))' but found '\(type)'", at: expression) }
        return type
    }

    /// The type of a field. A field of an optional value is optional too.
    mutating func select(
        _ field: String, of operand: Expression, _ expression: Expression, isOptional: Bool
    ) -> CELType {
        let full = unifier.resolved(check(operand))
        let type = full.unwrapped ?? full
        var result = CELType.dynamic
        switch type {
        case .map(_, let value): result = value
        case .object(let name): result = fieldType(field, of: name, expression.offset)
        case .parameter: _ = unifier.assign(.dynamic, to: type)
        case .dynamic, .error: break
        default: report("type '\(type)' does not support field selection", at: expression)
        }
        return isOptional || full.unwrapped != nil ? .optional(result) : result
    }

    private mutating func fieldType(_ field: String, of type: String, _ offset: Int) -> CELType {
        guard let known = environment.fieldType(field, of: type) else {
            report("unexpected failed resolution of '\(type)'", at: offset)
            return .error
        }
        if let found = known { return found }
        report("undefined field '\(field)'", at: offset)
        return .error
    }

    private mutating func structure(
        _ name: String, _ fields: [Expression.Field], _ expression: Expression
    ) -> CELType {
        let plain = name.hasPrefix(".") ? String(name.dropFirst()) : name
        guard let meant = environment.namedType(plain) else { return undeclared(name, expression) }
        guard case .object(let typeName) = meant else {
            report("'\(meant.declared)' is not a message type", at: expression)
            return .error
        }
        for field in fields {
            var type = check(field.value)
            if field.isOptional { type = unwrapped(type, field.value) }
            let wanted = fieldType(field.name, of: typeName, field.offset)
            if !unifier.assign(wanted, to: type) {
                let message = "expected type of field '\(field.name)' is '\(wanted)' but provided type is '\(type)'"
                report(message, at: field.offset)
            }
        }
        return meant
    }

    private mutating func fold(_ fold: Expression.Fold) -> CELType {
        check(fold.range)
        let accumulated = check(fold.initial)
        let range = unifier.resolved(fold.range.type ?? .error)
        let depth = locals.count
        locals.append((fold.accumulator, accumulated))
        let (first, second) = elementTypes(range, fold)
        locals.append((fold.variable, first))
        if let name = fold.second { locals.append((name, second)) }
        expect(.bool, fold.condition)
        expect(accumulated, fold.step)
        locals.removeSubrange((depth + 1)...)
        let result = check(fold.result)
        locals.removeSubrange(depth...)
        return unifier.resolved(result)
    }

    /// The types of a comprehension's first and second variable.
    private mutating func elementTypes(_ range: CELType, _ fold: Expression.Fold) -> (CELType, CELType) {
        switch range {
        case .list(let element): return fold.second == nil ? (element, .error) : (.int, element)
        case .map(let key, let value): return (key, value)
        case .dynamic, .error, .parameter:
            _ = unifier.assign(.dynamic, to: range)
            return (.dynamic, .dynamic)
        default:
            let message =
                "expression of type '\(range)' cannot be range of a comprehension (must be list, map, or dynamic)"
            report(message, at: fold.range)
            return (.error, .error)
        }
    }

    private mutating func expect(_ type: CELType, _ expression: Expression) {
        let found = check(expression)
        if !unifier.assign(type, to: found) { report("expected type '\(type)' but found '\(found)'", at: expression) }
    }
}
