// Expands CEL macros (`has`, `all`, `exists`, `map`, ...) to comprehensions and presence tests. The resulting trees
// match cel-go's, so that costs and error messages are the same.

/// Builds the tree of one macro. Messages about any of its nodes point to the call.
private struct MacroBuilder {
    static let accumulator = "@result"

    let offset: Int

    func literal(_ value: CELValue) -> Expression { Expression(.literal(value), at: offset) }
    func name(_ name: String) -> Expression { Expression(.name(name), at: offset) }
    /// A reference to the accumulator.
    var result: Expression { name(Self.accumulator) }

    func call(_ function: String, _ arguments: Expression...) -> Expression {
        Expression(.call(function, target: nil, arguments: arguments), at: offset)
    }

    func member(_ function: String, of target: Expression, _ arguments: Expression...) -> Expression {
        Expression(.call(function, target: target, arguments: arguments), at: offset)
    }

    func list(_ elements: Expression...) -> Expression {
        Expression(.list(elements.map { Expression.Element(value: $0, isOptional: false) }), at: offset)
    }

    /// Builds a loop over `range`. The accumulator starts as `initial`, and becomes `step` for each element while
    /// `condition` holds (by default always). The loop's value is `result`, by default the accumulator.
    func comprehension(
        _ macroKind: Expression.MacroKind, _ range: Expression, _ variables: [String], initial: Expression,
        while condition: Expression? = nil,
        step: Expression, result: Expression? = nil
    ) -> Expression {
        let comprehension = Expression.Comprehension(
            macroKind: macroKind, range: range, variable: variables[0],
            secondVariable: variables.count > 1 ? variables[1] : nil,
            accumulator: Self.accumulator, initial: initial, condition: condition ?? literal(.bool(true)), step: step,
            result: result ?? self.result)
        return Expression(.comprehension(comprehension), at: offset)
    }

    /// Makes `value` available under a name in `body`. As in cel-go, this is a comprehension over an empty list whose
    /// accumulator is the variable.
    func bind(_ variable: String, _ value: Expression, in body: Expression) -> Expression {
        let comprehension = Expression.Comprehension(
            macroKind: .bind, range: list(), variable: "#unused", secondVariable: nil, accumulator: variable,
            initial: value,
            condition: literal(.bool(false)), step: name(variable), result: body)
        return Expression(.comprehension(comprehension), at: offset)
    }

    /// Builds `filter ? step : accumulator`, or just `step` without a filter.
    func filtered(_ filter: Expression?, _ step: Expression) -> Expression {
        filter.map { call(Operator.conditional, $0, step, result) } ?? step
    }
}

extension Parser {
    /// Expands a macro call; nil if the call is not a macro. `target` is the receiver: `a` in `a.all(x, test)`. For an
    /// invalid macro, `report` records the error and returns a placeholder node.
    mutating func expandMacro(
        _ function: String, target: Expression?, _ arguments: [Expression], at offset: Int
    ) throws(Stop) -> Expression? {
        let builder = MacroBuilder(offset: offset)
        guard let target else {
            return function == "has" && arguments.count == 1 ? expandHas(arguments[0], builder) : nil
        }
        let expanded: Expression?
        switch (function, arguments.count) {
        case ("all", 2...3), ("exists", 2...3), ("exists_one", 2...3), ("existsOne", 2...3):
            expanded = expandQuantifier(function, target, arguments, builder)
        case ("map", 2...3), ("filter", 2): expanded = expandTransform(function, target, arguments, builder)
        case ("transformList", 3...4), ("transformMap", 3...4), ("transformMapEntry", 3...4):
            expanded = expandTwoVariableTransform(function, target, arguments, builder)
        case ("optMap", 2), ("optFlatMap", 2): expanded = expandOptionalMap(function, target, arguments, builder)
        case ("sortBy", 2): expanded = expandSortBy(target, arguments, builder)
        case ("bind", 3) where options.hasBindings && target.qualifiedName == "cel":
            guard case .name(let variable) = arguments[0].kind else {
                return report("cel.bind() variable names must be simple identifiers", at: arguments[0].offset)
            }
            expanded = builder.bind(variable, arguments[1], in: arguments[2])
        default: return nil
        }
        guard let expanded else { return Expression(.invalid, at: offset) }
        // For the depth limit, the macro counts as one call, whatever it expands to.
        expanded.nesting = 1 + (arguments + [target]).reduce(0) { max($0, $1.nesting) }
        return try checkDepth(expanded)
    }

    private mutating func expandHas(_ argument: Expression, _ builder: MacroBuilder) -> Expression {
        guard case .select(let operand, let field, _) = argument.kind else {
            return report("invalid argument to has() macro", at: argument.offset)
        }
        return Expression(.select(operand, field: field, isPresenceTest: true), at: builder.offset)
    }

    /// The names of a comprehension's variables; nil after an error was reported.
    private mutating func variableNames(_ arguments: ArraySlice<Expression>, _ message: String) -> [String]? {
        var names: [String] = []
        for argument in arguments {
            guard case .name(let name) = argument.kind else {
                _ = report(message, at: argument.offset)
                return nil
            }
            if names.contains(name) {
                _ = report("duplicate variable name: \(name)", at: argument.offset)
                return nil
            }
            // cel-go reserves this name for the accumulator too.
            if name == "__result__" {
                _ = report("iteration variable overwrites accumulator variable", at: argument.offset)
                return nil
            }
            names.append(name)
        }
        return names
    }

    /// Expands `all`, `exists` or `exists_one`, whose arguments are one or two variables and a test. `notStrictlyFalse`
    /// is true for anything but `false`, so that the loop continues after an error.
    private mutating func expandQuantifier(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ builder: MacroBuilder
    ) -> Expression? {
        guard let names = variableNames(arguments.dropLast(), "argument must be a simple name") else { return nil }
        let test = arguments[arguments.count - 1]
        switch function {
        case "all":
            return builder.comprehension(
                .all(test), target, names, initial: builder.literal(.bool(true)),
                while: builder.call(Operator.notStrictlyFalse, builder.result),
                step: builder.call(Operator.and, builder.result, test))
        case "exists":
            return builder.comprehension(
                .exists(test), target, names, initial: builder.literal(.bool(false)),
                while: builder.call(Operator.notStrictlyFalse, builder.call(Operator.not, builder.result)),
                step: builder.call(Operator.or, builder.result, test))
        default:
            let increment = builder.call(Operator.add, builder.result, builder.literal(.int(1)))
            return builder.comprehension(
                .existsOne(test), target, names, initial: builder.literal(.int(0)),
                step: builder.filtered(test, increment),
                result: builder.call(Operator.equals, builder.result, builder.literal(.int(1))))
        }
    }

    /// Expands `map(x, value)`, `map(x, filter, value)` or `filter(x, test)`.
    private mutating func expandTransform(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ builder: MacroBuilder
    ) -> Expression? {
        guard let names = variableNames(arguments.prefix(1), "argument is not an identifier") else { return nil }
        let isFilter = function == "filter"
        let filter = isFilter || arguments.count == 3 ? arguments[1] : nil
        let element = isFilter ? arguments[0] : arguments[arguments.count - 1]
        let step = builder.call(Operator.add, builder.result, builder.list(element))
        let macroKind = Expression.MacroKind.collect(element, filter: filter)
        return builder.comprehension(
            macroKind, target, names, initial: builder.list(), step: builder.filtered(filter, step))
    }

    /// Expands `transformList`, `transformMap` or `transformMapEntry`, whose arguments are `(key, value, [filter,]
    /// result)`.
    private mutating func expandTwoVariableTransform(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ builder: MacroBuilder
    ) -> Expression? {
        guard let names = variableNames(arguments.prefix(2), "argument must be a simple name") else { return nil }
        let filter = arguments.count == 4 ? arguments[2] : nil
        let value = arguments[arguments.count - 1]
        if function == "transformList" {
            let step = builder.call(Operator.add, builder.result, builder.list(value))
            let macroKind = Expression.MacroKind.collect(value, filter: filter)
            return builder.comprehension(
                macroKind, target, names, initial: builder.list(), step: builder.filtered(filter, step))
        }
        let isInsert = function == "transformMap"
        let step =
            isInsert
            ? builder.call("cel.@mapInsert", builder.result, builder.name(names[0]), value)
            : builder.call("cel.@mapInsert", builder.result, value)
        let empty = Expression(.map([]), at: builder.offset)
        let macroKind: Expression.MacroKind = isInsert ? .insert(value, filter: filter) : .merge(value, filter: filter)
        return builder.comprehension(macroKind, target, names, initial: empty, step: builder.filtered(filter, step))
    }

    /// Expands `optMap` or `optFlatMap` to `target.hasValue() ? ... : optional.none()`.
    private mutating func expandOptionalMap(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ builder: MacroBuilder
    ) -> Expression? {
        guard case .name(let variable) = arguments[0].kind else {
            return report("\(function)() variable name must be a simple identifier", at: arguments[0].offset)
        }
        let mapped = builder.bind(variable, builder.member("value", of: target), in: arguments[1])
        let whenPresent = function == "optMap" ? builder.call("optional.of", mapped) : mapped
        return builder.call(
            Operator.conditional, builder.member("hasValue", of: target), whenPresent, builder.call("optional.none"))
    }

    /// Expands `target.sortBy(x, key)` to `input.@sortByAssociatedKeys(input.map(x, key))`, with `input` bound to
    /// `target` so that it is evaluated once.
    private mutating func expandSortBy(
        _ target: Expression, _ arguments: [Expression], _ builder: MacroBuilder
    ) -> Expression? {
        switch target.kind {
        case .literal, .map, .structure:
            let message =
                "sortBy can only be applied to a list, identifier, comprehension, call or select expression"
            return report(message, at: target.offset)
        default: break
        }
        let input = "@__sortBy_input__"
        guard let keys = expandTransform("map", builder.name(input), arguments, builder) else { return nil }
        return builder.bind(input, target, in: builder.member("@sortByAssociatedKeys", of: builder.name(input), keys))
    }
}
