// Compiles CEL calls to closures: logical operators (which ignore an error on one side if the other side decides the
// result), conditionals, comparisons and library functions.
//
// To plan an expression is to compile it to a `Plan`: `run` is its closure, and `constant` its value if that is known
// in advance. The closure takes a `Frame`, the state of one evaluation. `frame.addCost` counts Kubernetes' cost units,
// and `frame.budget` separately limits the elementary steps of work.

extension Planner {
    /// Plans the call `expression`. `target` is the receiver: `a` in `a.f(b)`.
    mutating func planCall(
        _ function: String, _ target: Expression?, _ arguments: [Expression], _ expression: Expression
    ) -> Plan {
        switch function {
        case Operator.index, Operator.optionalIndex, Operator.optionalSelect: return planSelection(expression)
        case Operator.and: return planLogicalOperator(arguments, isAnd: true)
        case Operator.or: return planLogicalOperator(arguments, isAnd: false)
        case Operator.conditional: return planConditional(arguments)
        case "or", "orValue":
            if let target, expression.overloads.contains(where: { $0.id.hasPrefix("optional_or") }) {
                return planOptionalOr(target, arguments[0], unwrapsResult: function == "orValue")
            }
        default: break
        }
        let plans = ((target.map { [$0] } ?? []) + arguments).map { plan($0) }
        if let operatorPlan = planOperator(function, plans, expression.overloads) { return operatorPlan }
        return planLibraryCall(function, plans, expression.overloads)
    }

    /// Plans `&&` or `||`. Either side may fail or have a wrong type if the other one decides the result.
    private mutating func planLogicalOperator(_ arguments: [Expression], isAnd: Bool) -> Plan {
        let left = plan(arguments[0]).run
        let right = plan(arguments[1]).run
        return Plan { frame in
            var failure: CELFailure?
            for side in [left, right] {
                do {
                    guard case .bool(let value) = try side(&frame) else { throw CELFailure.noSuchOverload }
                    // False decides `&&`, and true decides `||`.
                    if value != isAnd { return .bool(value) }
                } catch {
                    // Keeps the first ordinary error for later, and throws at once if a limit was exceeded.
                    failure = try CELFailure.deferOrThrow(error, after: failure)
                }
            }
            if let failure { throw failure }
            return .bool(isAnd)
        }
    }

    /// Plans `a ? b : c`. As in Kubernetes, the conditional itself is free, and a variable or selection costs one unit
    /// less as a branch (`runWithoutOwnCost`).
    private mutating func planConditional(_ arguments: [Expression]) -> Plan {
        let condition = plan(arguments[0]).run
        let (truePlan, falsePlan) = (plan(arguments[1]), plan(arguments[2]))
        let (whenTrue, whenFalse) = (
            truePlan.runWithoutOwnCost ?? truePlan.run, falsePlan.runWithoutOwnCost ?? falsePlan.run
        )
        let run: Evaluator = { frame in
            guard case .bool(let value) = try condition(&frame) else { throw CELFailure.noSuchOverload }
            return try value ? whenTrue(&frame) : whenFalse(&frame)
        }
        return Plan(run, runWithoutOwnCost: run)
    }

    /// Plans `a.or(b)` or `a.orValue(b)`. `b` is evaluated only if it is needed.
    private mutating func planOptionalOr(_ target: Expression, _ argument: Expression, unwrapsResult: Bool) -> Plan {
        let (first, second) = (plan(target).run, plan(argument).run)
        return Plan { frame in
            let value = try first(&frame)
            guard case .optional(let inner) = value else { throw CELFailure.noSuchOverload }
            guard let inner else { return try second(&frame) }
            return unwrapsResult ? inner : value
        }
    }

    /// Plans an operator; nil if the function is not one.
    private mutating func planOperator(_ function: String, _ plans: [Plan], _ overloads: [Overload]) -> Plan? {
        let first = plans.first?.run
        switch function {
        // The loop condition of `all` and `exists`. Errors and values other than Booleans count as true.
        case Operator.notStrictlyFalse:
            guard let first else { return nil }
            return Plan { frame in
                do {
                    let value = try first(&frame)
                    try frame.addCost(1)
                    if case .bool = value { return value }
                } catch {
                    // Throws only if a limit was exceeded.
                    _ = try CELFailure.deferOrThrow(error, after: nil)
                    try frame.addCost(1)
                }
                return .bool(true)
            }
        case Operator.not:
            guard let first else { return nil }
            return Plan { frame in
                guard case .bool(let value) = try first(&frame) else { throw CELFailure("no such overload") }
                try frame.addCost(1)
                return .bool(!value)
            }
        case Operator.equals: return planEquality(plans, isNegated: false)
        case Operator.notEquals: return planEquality(plans, isNegated: true)
        case Operator.in: return planMembership(plans, overloads)
        case Operator.negate:
            guard let first else { return nil }
            return Plan { frame in
                let value = try Arithmetic.negate(try first(&frame))
                try frame.addCost(1)
                return value
            }
        default: return planBinaryOperator(function, plans, overloads)
        }
    }

    private mutating func planEquality(_ plans: [Plan], isNegated: Bool) -> Plan {
        let (left, right) = (plans[0].run, plans[1].run)
        return Plan { frame in
            let a = try left(&frame)
            let b = try right(&frame)
            let isEqual = try Comparison.equals(a, b, &frame.budget)
            try frame.addCost(CostFormula.equalityCost(a, b))
            return .bool(isEqual != isNegated)
        }
    }

    /// Plans an arithmetic or ordering operator; nil for any other function. If the static types leave several
    /// overloads, the operator costs one unit.
    private func planBinaryOperator(_ function: String, _ plans: [Plan], _ overloads: [Overload]) -> Plan? {
        guard plans.count == 2 else { return nil }
        let (left, right) = (plans[0].run, plans[1].run)
        let costFormula = overloads.count == 1 ? overloads[0].costFormula : .unit
        if let operation = Self.arithmeticOperations[function] {
            let isAddition = function == Operator.add
            return Plan { frame in
                let a = try left(&frame)
                let b = try right(&frame)
                if isAddition { try Arithmetic.chargeConcatenation(a, b, &frame.budget) }
                let value = try operation(a, b)
                try frame.addCost(costFormula.cost([a, b], value))
                if case .list = value { return try frame.bounded(value) }
                return value
            }
        }
        guard let isSatisfied = Self.orderingTests[function] else { return nil }
        return Plan { frame in
            let a = try left(&frame)
            let b = try right(&frame)
            let value = isSatisfied(try Comparison.order(a, b))
            try frame.addCost(costFormula == .unit ? 1 : costFormula.cost([a, b], .bool(value)))
            return .bool(value)
        }
    }

    private typealias Operation = @Sendable (CELValue, CELValue) throws -> CELValue

    private static let arithmeticOperations: [String: Operation] = [
        Operator.add: Arithmetic.add, Operator.subtract: Arithmetic.subtract, Operator.multiply: Arithmetic.multiply,
        Operator.divide: Arithmetic.divide, Operator.modulo: Arithmetic.modulo
    ]

    /// For each comparison operator, the test of the result of `Comparison.order`.
    private static let orderingTests: [String: @Sendable (Int) -> Bool] = [
        Operator.less: { $0 < 0 }, Operator.lessEquals: { $0 <= 0 }, Operator.greater: { $0 > 0 },
        Operator.greaterEquals: { $0 >= 0 }
    ]

    /// Plans `item in container`. A constant list becomes a set, and a look-up in it is free.
    private mutating func planMembership(_ plans: [Plan], _ overloads: [Overload]) -> Plan {
        let (item, container) = (plans[0].run, plans[1].run)
        let isList = overloads.count == 1 && overloads[0].id == "in_list"
        if isList, case .list(let list) = plans[1].constant, let set = Self.keySet(list) {
            if set.isEmpty { return Plan(constant: .bool(false)) }
            return Plan { frame in .bool(CELKey(try item(&frame)).map(set.contains) ?? false) }
        }
        return Plan { frame in
            let value = try item(&frame)
            switch try container(&frame) {
            case .list(let list):
                try frame.addCost(isList ? UInt64(list.count) : 1)
                return .bool(try list.contains(value, &frame.budget))
            case .map(let map):
                try frame.addCost(1)
                return .bool(try Access.hasKey(value, map, &frame))
            default: throw CELFailure.noSuchOverload
            }
        }
    }

    /// The elements of a constant list as a set, for a fast `in`; nil if an element cannot be a map key.
    private static func keySet(_ list: CELList) -> Set<CELKey>? {
        guard case .values(let values) = list else { return nil }
        let keys = values.compactMap { CELKey($0) }
        return keys.count == values.count ? Set(keys) : nil
    }
}

extension CELList {
    func contains(_ value: CELValue, _ budget: inout StepBudget) throws(CELFailure) -> Bool {
        try budget.consume(count)
        for index in 0..<count where try Comparison.equals(value, element(index), &budget) { return true }
        return false
    }
}

// Functions of libraries.
extension Planner {
    private static let conversionFunctions: Set<String> = [
        "bool", "bytes", "double", "duration", "dyn", "int", "string", "timestamp", "type", "uint"
    ]

    /// Plans a function call. If several overloads match the static types, the values select one at run time. The
    /// conversion of a constant is computed now.
    private mutating func planLibraryCall(_ function: String, _ plans: [Plan], _ overloads: [Overload]) -> Plan {
        guard let first = overloads.first else { return Plan { _ in throw CELFailure.noSuchOverload } }
        let run: Evaluator
        if overloads.count == 1 {
            run = planSingleOverload(first, plans)
        } else {
            let arguments = plans.map(\.run)
            run = { frame in
                var values: [CELValue] = []
                for argument in arguments { values.append(try argument(&frame)) }
                guard let overload = overloads.first(where: { $0.accepts(values) }) else {
                    throw CELFailure("no such overload: \(function)")
                }
                let result = try overload.call(values, &frame)
                let formula: CostFormula = overload.costFormula
                try frame.charge(formula.appliesToDynamicDispatch ? formula : .unit, values, result)
                return result
            }
        }
        let isConversion = plans.count == 1 && plans[0].constant != nil && Self.conversionFunctions.contains(function)
        return isConversion ? foldConstant(run) : Plan(run)
    }

    /// Plans a call for which the checker found exactly one overload.
    private mutating func planSingleOverload(_ overload: Overload, _ plans: [Plan]) -> Evaluator {
        let costFormula = overload.costFormula
        let types = overload.parameters
        switch overload.body {
        case .nullary(let body):
            return { frame in
                try frame.addCost(1)
                return body()
            }
        case .unary(let body):
            let argument = plans[0].run
            return { frame in
                let value = try argument(&frame)
                guard Overload.fits(value, types[0]) else { throw CELFailure.noSuchOverload }
                let result = try body(&frame, value)
                if costFormula == .unit { try frame.addCost(1) } else { try frame.charge(costFormula, [value], result) }
                return result
            }
        case .binary(let body):
            let (left, right) = (plans[0].run, plans[1].run)
            return { frame in
                let a = try left(&frame)
                let b = try right(&frame)
                guard Overload.fits(a, types[0]), Overload.fits(b, types[1]) else { throw CELFailure.noSuchOverload }
                let result = try body(&frame, a, b)
                if costFormula == .unit { try frame.addCost(1) } else { try frame.charge(costFormula, [a, b], result) }
                return result
            }
        case .pattern(let body):
            if case .string(let text) = plans[1].constant {
                return planConstantPatternCall(text, overload, body, plans)
            }
        case .variadic, .builtIn: break
        }
        let arguments = plans.map(\.run)
        return { frame in
            var values: [CELValue] = []
            for argument in arguments { values.append(try argument(&frame)) }
            guard overload.accepts(values) else { throw CELFailure.noSuchOverload }
            let result = try overload.call(values, &frame)
            try frame.charge(costFormula, values, result)
            return result
        }
    }

    /// Plans a call whose regular expression is a constant, and compiles that only once.
    private mutating func planConstantPatternCall(
        _ text: String, _ overload: Overload,
        _ body: @escaping @Sendable (inout Frame, Pattern, [CELValue]) throws -> CELValue, _ plans: [Plan]
    ) -> Evaluator {
        let pattern: Pattern
        do { pattern = try Pattern(text) } catch {
            recordConstantFailure(error)
            return { _ in throw error }
        }
        let arguments = plans.map(\.run)
        return { frame in
            var values: [CELValue] = []
            for argument in arguments { values.append(try argument(&frame)) }
            guard overload.accepts(values) else { throw CELFailure.noSuchOverload }
            let result = try body(&frame, pattern, values)
            try frame.addCost(overload.costFormula.cost(values, result))
            return result
        }
    }
}

extension Overload {
    func call(_ values: [CELValue], _ frame: inout Frame) throws -> CELValue {
        switch body {
        case .nullary(let body): return body()
        case .unary(let body): return try body(&frame, values[0])
        case .binary(let body): return try body(&frame, values[0], values[1])
        case .variadic(let body): return try body(&frame, values)
        case .pattern(let body):
            guard case .string(let text) = values[1] else { throw CELFailure.noSuchOverload }
            return try body(&frame, try frame.pattern(text), values)
        case .builtIn: throw CELFailure.noSuchOverload
        }
    }
}
