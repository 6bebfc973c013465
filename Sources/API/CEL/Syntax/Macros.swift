// Expands CEL macros (`has`, `all`, `exists`, `map`, ...) to comprehensions and presence tests. The resulting trees
// match cel-go's, so that costs and error messages are the same.

/// Builds the tree of one macro. Messages about any of its nodes point to the call.
private struct Expansion {
    static let accumulator = "@result"

    let offset: Int

    func literal(_ value: CELValue) -> Expression { Expression(.literal(value), at: offset) }
    func name(_ name: String) -> Expression { Expression(.name(name), at: offset) }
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

    func fold(
        _ purpose: Expression.Purpose, _ range: Expression, _ variables: [String], initial: Expression,
        while condition: Expression? = nil,
        step: Expression, result: Expression? = nil
    ) -> Expression {
        let fold = Expression.Fold(
            purpose: purpose, range: range, variable: variables[0], second: variables.count > 1 ? variables[1] : nil,
            accumulator: Self.accumulator, initial: initial, condition: condition ?? literal(.bool(true)), step: step,
            result: result ?? self.result)
        return Expression(.fold(fold), at: offset)
    }

    /// Makes `value` available under a name in `body`.
    func bind(_ variable: String, _ value: Expression, in body: Expression) -> Expression {
        let fold = Expression.Fold(
            purpose: .bind, range: list(), variable: "#unused", second: nil, accumulator: variable, initial: value,
            condition: literal(.bool(false)), step: name(variable), result: body)
        return Expression(.fold(fold), at: offset)
    }

    /// Builds `filter ? step : accumulator`, or just `step` without a filter.
    func only(_ filter: Expression?, _ step: Expression) -> Expression {
        filter.map { call(Operator.conditional, $0, step, result) } ?? step
    }
}

extension Parser {
    /// Expands a macro call; nil if the call is not a macro.
    mutating func expandMacro(
        _ function: String, target: Expression?, _ arguments: [Expression], at offset: Int
    ) throws(Stop) -> Expression? {
        let make = Expansion(offset: offset)
        guard let target else { return function == "has" && arguments.count == 1 ? has(arguments[0], make) : nil }
        let expanded: Expression?
        switch (function, arguments.count) {
        case ("all", 2...3), ("exists", 2...3), ("exists_one", 2...3), ("existsOne", 2...3):
            expanded = quantifier(function, target, arguments, make)
        case ("map", 2...3), ("filter", 2): expanded = transform(function, target, arguments, make)
        case ("transformList", 3...4), ("transformMap", 3...4), ("transformMapEntry", 3...4):
            expanded = transformBoth(function, target, arguments, make)
        case ("optMap", 2), ("optFlatMap", 2): expanded = optional(function, target, arguments, make)
        case ("sortBy", 2): expanded = sortBy(target, arguments, make)
        case ("bind", 3) where options.hasBindings && target.qualifiedName == "cel":
            guard case .name(let variable) = arguments[0].kind else {
                return report("cel.bind() variable names must be simple identifiers", at: arguments[0].offset)
            }
            expanded = make.bind(variable, arguments[1], in: arguments[2])
        default: return nil
        }
        guard let expanded else { return Expression(.invalid, at: offset) }
        expanded.nesting = 1 + (arguments + [target]).reduce(0) { max($0, $1.nesting) }
        return try checked(expanded)
    }

    private mutating func has(_ argument: Expression, _ make: Expansion) -> Expression {
        guard case .select(let operand, let field, _) = argument.kind else {
            return report("invalid argument to has() macro", at: argument.offset)
        }
        return Expression(.select(operand, field: field, isTest: true), at: make.offset)
    }

    /// The names of a fold's variables; nil after an error was reported.
    private mutating func variables(_ arguments: ArraySlice<Expression>, _ message: String) -> [String]? {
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
            if name == "__result__" {
                _ = report("iteration variable overwrites accumulator variable", at: argument.offset)
                return nil
            }
            names.append(name)
        }
        return names
    }

    private mutating func quantifier(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ make: Expansion
    ) -> Expression? {
        guard let names = variables(arguments.dropLast(), "argument must be a simple name") else { return nil }
        let test = arguments[arguments.count - 1]
        switch function {
        case "all":
            return make.fold(
                .all(test), target, names, initial: make.literal(.bool(true)),
                while: make.call(Operator.notStrictlyFalse, make.result),
                step: make.call(Operator.and, make.result, test))
        case "exists":
            return make.fold(
                .exists(test), target, names, initial: make.literal(.bool(false)),
                while: make.call(Operator.notStrictlyFalse, make.call(Operator.not, make.result)),
                step: make.call(Operator.or, make.result, test))
        default:
            let one = make.call(Operator.add, make.result, make.literal(.int(1)))
            return make.fold(
                .existsOne(test), target, names, initial: make.literal(.int(0)), step: make.only(test, one),
                result: make.call(Operator.equals, make.result, make.literal(.int(1))))
        }
    }

    private mutating func transform(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ make: Expansion
    ) -> Expression? {
        guard let names = variables(arguments.prefix(1), "argument is not an identifier") else { return nil }
        let isFilter = function == "filter"
        let filter = isFilter || arguments.count == 3 ? arguments[1] : nil
        let element = isFilter ? arguments[0] : arguments[arguments.count - 1]
        let step = make.call(Operator.add, make.result, make.list(element))
        let purpose = Expression.Purpose.collect(element, filter: filter)
        return make.fold(purpose, target, names, initial: make.list(), step: make.only(filter, step))
    }

    private mutating func transformBoth(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ make: Expansion
    ) -> Expression? {
        guard let names = variables(arguments.prefix(2), "argument must be a simple name") else { return nil }
        let filter = arguments.count == 4 ? arguments[2] : nil
        let value = arguments[arguments.count - 1]
        if function == "transformList" {
            let step = make.call(Operator.add, make.result, make.list(value))
            let purpose = Expression.Purpose.collect(value, filter: filter)
            return make.fold(purpose, target, names, initial: make.list(), step: make.only(filter, step))
        }
        let isInsert = function == "transformMap"
        let step =
            isInsert
            ? make.call("cel.@mapInsert", make.result, make.name(names[0]), value)
            : make.call("cel.@mapInsert", make.result, value)
        let empty = Expression(.map([]), at: make.offset)
        let purpose: Expression.Purpose = isInsert ? .insert(value, filter: filter) : .merge(value, filter: filter)
        return make.fold(purpose, target, names, initial: empty, step: make.only(filter, step))
    }

    private mutating func optional(
        _ function: String, _ target: Expression, _ arguments: [Expression], _ make: Expansion
    ) -> Expression? {
        guard case .name(let variable) = arguments[0].kind else {
            return report("\(function)() variable name must be a simple identifier", at: arguments[0].offset)
        }
        let mapped = make.bind(variable, make.member("value", of: target), in: arguments[1])
        let some = function == "optMap" ? make.call("optional.of", mapped) : mapped
        return make.call(Operator.conditional, make.member("hasValue", of: target), some, make.call("optional.none"))
    }

    private mutating func sortBy(_ target: Expression, _ arguments: [Expression], _ make: Expansion) -> Expression? {
        switch target.kind {
        case .literal, .map, .structure:
            let message =
                "sortBy can only be applied to a list, identifier, comprehension, call or select expression"
            return report(message, at: target.offset)
        default: break
        }
        let input = "@__sortBy_input__"
        guard let keys = transform("map", make.name(input), arguments, make) else { return nil }
        return make.bind(input, target, in: make.member("@sortByAssociatedKeys", of: make.name(input), keys))
    }
}
