// CEL type checker: resolves a call to the function overloads that it can refer to.

extension Checker {
    /// Checks the call `expression` and returns the type of its result. `target` is the receiver: `a` in `a.f(b)`.
    mutating func checkCall(
        _ function: String, _ target: Expression?, _ arguments: [Expression], _ expression: Expression
    ) -> CELType {
        // The parser represents the optional field selection `a.?b` as a call with the arguments `a` and "b".
        if function == Operator.optionalSelect, case .literal(.string(let field)) = arguments[1].kind {
            check(arguments[1])
            return unifier.resolved(checkSelection(field, of: arguments[0], expression, isOptional: true))
        }
        for argument in arguments { check(argument) }
        let functions = environment.functions
        guard let target else {
            // A leading dot, as in `.f(x)`, marks a global name and is not part of the function's name.
            let bareName = function.hasPrefix(".") ? String(function.dropFirst()) : function
            guard let overloads = functions.overloads(of: bareName) else {
                return reportUndeclared(function, expression)
            }
            expression.kind = .call(bareName, target: nil, arguments: arguments)
            return resolveOverload(overloads, bareName, nil, arguments, expression)
        }
        // A function's name may contain dots: in `sets.contains(a, b)`, `sets` is not a receiver.
        if let prefix = target.qualifiedName, let overloads = functions.overloads(of: "\(prefix).\(function)") {
            let qualifiedName = "\(prefix).\(function)"
            expression.kind = .call(qualifiedName, target: nil, arguments: arguments)
            return resolveOverload(overloads, qualifiedName, nil, arguments, expression)
        }
        check(target)
        guard let overloads = functions.overloads(of: function) else { return reportUndeclared(function, expression) }
        return resolveOverload(overloads, function, target, arguments, expression)
    }

    /// Records all overloads that fit the argument types in `expression`, and returns the type of the result.
    private mutating func resolveOverload(
        _ overloads: [Overload], _ function: String, _ target: Expression?, _ arguments: [Expression],
        _ expression: Expression
    ) -> CELType {
        let operands = (target.map { [$0] } ?? []) + arguments
        let types = operands.map { $0.type ?? .error }
        if function == Operator.and || function == Operator.or {
            return checkLogicalOperator(overloads, operands, types, expression)
        }
        var result: CELType?
        for overload in overloads where overload.isMember == (target != nil) {
            // The unifier gives a generic overload fresh type variables, and `assign` binds them if the types fit.
            let signature = unifier.instantiate(overload)
            guard unifier.assign(types, to: signature.parameters) else { continue }
            expression.overloads.append(overload)
            let overloadResult = unifier.resolved(signature.result)
            // If several overloads match and their result types differ, the result is `dyn`.
            result = (result == nil || result == overloadResult) ? overloadResult : CELType.dynamic
        }
        if let result { return result }
        let typeNames = types.map { unifier.resolved($0, isFinal: true).description }
        let argumentList = typeNames.dropFirst(target == nil ? 0 : 1).joined(separator: ", ")
        let signature = target == nil ? "(\(argumentList))" : "\(typeNames[0]).(\(argumentList))"
        report("found no matching overload for '\(function)' applied to '\(signature)'", at: expression)
        return .error
    }

    /// Checks `&&` or `||`. Unlike in other calls, each operand of a wrong type gets its own error.
    private mutating func checkLogicalOperator(
        _ overloads: [Overload], _ arguments: [Expression], _ types: [CELType], _ expression: Expression
    ) -> CELType {
        expression.overloads = overloads
        var areOperandsBool = true
        for (argument, type) in zip(arguments, types) where !unifier.assign(type, to: .bool) {
            report("expected type 'bool' but found '\(type)'", at: argument)
            areOperandsBool = false
        }
        return areOperandsBool ? .bool : .error
    }
}
