// CEL type checker: resolves a call to the function overloads that it can refer to.

extension Checker {
    /// Checks a call and returns the type of its result. `target` is the receiver: `a` in `a.f(b)`.
    mutating func call(
        _ function: String, _ target: Expression?, _ arguments: [Expression], _ expression: Expression
    ) -> CELType {
        // The parser represents the optional field selection `a.?b` as a call with the arguments `a` and "b".
        if function == Operator.optionalSelect, case .literal(.string(let field)) = arguments[1].kind {
            check(arguments[1])
            return unifier.resolved(select(field, of: arguments[0], expression, isOptional: true))
        }
        for argument in arguments { check(argument) }
        let functions = environment.functions
        guard let target else {
            let plain = function.hasPrefix(".") ? String(function.dropFirst()) : function
            guard let overloads = functions.overloads(of: plain) else { return undeclared(function, expression) }
            expression.kind = .call(plain, target: nil, arguments: arguments)
            return resolve(overloads, plain, nil, arguments, expression)
        }
        // A function's name may contain dots: in `sets.contains(a, b)`, `sets` is not a receiver.
        if let prefix = target.qualifiedName, let overloads = functions.overloads(of: "\(prefix).\(function)") {
            let full = "\(prefix).\(function)"
            expression.kind = .call(full, target: nil, arguments: arguments)
            return resolve(overloads, full, nil, arguments, expression)
        }
        check(target)
        guard let overloads = functions.overloads(of: function) else { return undeclared(function, expression) }
        return resolve(overloads, function, target, arguments, expression)
    }

    private mutating func resolve(
        _ overloads: [Overload], _ function: String, _ target: Expression?, _ arguments: [Expression],
        _ expression: Expression
    ) -> CELType {
        let all = (target.map { [$0] } ?? []) + arguments
        let types = all.map { $0.type ?? .error }
        if function == Operator.and || function == Operator.or {
            return logic(overloads, all, types, expression)
        }
        var result: CELType?
        for overload in overloads where overload.isMember == (target != nil) {
            let signature = unifier.instantiate(overload)
            guard unifier.assign(types, to: signature.parameters) else { continue }
            expression.overloads.append(overload)
            let found = unifier.resolved(signature.result)
            // If several overloads match and their result types differ, the result is `dyn`.
            result = result.map { $0 == .dynamic || $0 == found ? $0 : .dynamic } ?? found
        }
        if let result { return result }
        let shown = types.map { unifier.resolved($0, isFinal: true).description }
        let list = shown.dropFirst(target == nil ? 0 : 1).joined(separator: ", ")
        let signature = target == nil ? "(\(list))" : "\(shown[0]).(\(list))"
        report("found no matching overload for '\(function)' applied to '\(signature)'", at: expression)
        return .error
    }

    private mutating func logic(
        _ overloads: [Overload], _ arguments: [Expression], _ types: [CELType], _ expression: Expression
    ) -> CELType {
        expression.overloads = overloads
        var isGood = true
        for (argument, type) in zip(arguments, types) where !unifier.assign(type, to: .bool) {
            report("expected type 'bool' but found '\(type)'", at: argument)
            isGood = false
        }
        return isGood ? .bool : .error
    }
}
