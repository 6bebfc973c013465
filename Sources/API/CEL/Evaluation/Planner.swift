// Compiles a type-checked CEL syntax tree to closures, which can then run many times. Costs match Kubernetes' exactly,
// including its irregularities: a selection costs one unit per name, but one less as a branch of a conditional;
// conditionals and constants are free.
//
// The closures take a `Frame`, the state of one evaluation. It holds the cost so far, and the value of each variable in
// a numbered slot.

/// A compiled expression: a closure that computes its value from the state of one evaluation.
typealias Evaluator = @Sendable (inout Frame) throws -> CELValue

/// A compiled expression, with what the enclosing expression needs to know about it.
struct Plan {
    let run: Evaluator
    /// The value, if it is known before the evaluation.
    var constant: CELValue?
    /// For a variable or selection: the same evaluation without the one cost unit for the expression as a whole.
    var runWithoutOwnCost: Evaluator?

    init(_ run: @escaping Evaluator, runWithoutOwnCost: Evaluator? = nil) {
        self.run = run
        self.runWithoutOwnCost = runWithoutOwnCost
    }

    init(constant: CELValue) {
        run = { _ in constant }
        self.constant = constant
    }
}

struct Planner {
    /// The local variables in scope, innermost last. Only a `cel.bind` variable has `compute`; see `pushLocal`.
    private(set) var scope: [(name: String, slot: Int, compute: Evaluator?)] = []
    /// The global variables that the expression reads, each with its index in `Frame.slots`.
    private(set) var variables: [(name: String, slot: Int)] = []
    private(set) var slotCount = 0
    let environment: CELEnvironment
    /// The first failure that occurs whatever the input is, as in `duration('x')`. It makes compilation fail.
    private(set) var constantFailure: CELFailure?
    private var plansByNode: [ObjectIdentifier: Plan] = [:]

    init(_ environment: CELEnvironment) { self.environment = environment }

    mutating func recordConstantFailure(_ failure: CELFailure) { constantFailure = constantFailure ?? failure }

    /// Returns a closure that reads a variable at no cost. A global variable gets its slot on first use.
    private mutating func planVariableRead(_ name: String) -> Evaluator {
        if let local = scope.last(where: { $0.name == name }) {
            let slot = local.slot
            guard let compute = local.compute else { return { frame in try frame.read(slot) } }
            return { frame in try frame.read(slot, orCompute: compute) }
        }
        let slot = variables.first { $0.name == name }?.slot ?? slotCount
        if slot == slotCount {
            variables.append((name, slotCount))
            slotCount += 1
        }
        return { frame in try frame.read(slot) }
    }

    /// Declares a local variable and returns its slot; `popLocals` ends its scope. With `compute`, its value is
    /// computed when it is first read.
    mutating func pushLocal(_ name: String, compute: Evaluator? = nil) -> Int {
        scope.append((name, slotCount, compute))
        slotCount += 1
        return slotCount - 1
    }

    mutating func popLocals(_ count: Int) { scope.removeLast(count) }

    /// Plans an expression. The result is cached, because a macro may reference one node twice, with the same variables
    /// in scope.
    mutating func plan(_ expression: Expression) -> Plan {
        if let cached = plansByNode[ObjectIdentifier(expression)] { return cached }
        let plan = makePlan(expression)
        plansByNode[ObjectIdentifier(expression)] = plan
        return plan
    }

    private mutating func makePlan(_ expression: Expression) -> Plan {
        // The checker sets `constant` for the name of a type, such as `int`.
        if let constant = expression.constant { return Plan(constant: constant) }
        switch expression.kind {
        case .literal(let value): return Plan(constant: value)
        case .name, .select: return planSelection(expression)
        case .call(let function, let target, let arguments): return planCall(function, target, arguments, expression)
        case .list(let elements): return planList(elements)
        case .map(let entries): return planMap(entries)
        case .structure(let name, let fields): return planStructure(name, fields)
        case .comprehension(let comprehension): return planComprehension(comprehension)
        case .invalid: return Plan { _ in throw CELFailure("invalid expression") }
        }
    }
}

// Constructors.
extension Planner {
    private mutating func planList(_ elements: [Expression.Element]) -> Plan {
        let plans = elements.map { plan($0.value) }
        let constants = plans.compactMap(\.constant)
        let hasOptional = elements.contains(where: \.isOptional)
        if constants.count == plans.count && !hasOptional { return Plan(constant: .list(.values(constants))) }
        let parts = zip(plans, elements).map { ($0.run, $1.isOptional) }
        return Plan { frame in
            var values: [CELValue] = []
            values.reserveCapacity(parts.count)
            for (run, isOptional) in parts {
                let value = try run(&frame)
                if !isOptional {
                    values.append(value)
                } else if case .optional(let inner) = value {
                    if let inner { values.append(inner) }
                } else {
                    let message = "cannot initialize optional list element from non-optional value \(value.plainText)"
                    throw CELFailure(message)
                }
            }
            try frame.addCost(CostFormula.listCreationCost)
            return try frame.bounded(.list(.values(values)))
        }
    }

    private mutating func planMap(_ entries: [Expression.Entry]) -> Plan {
        let parts = entries.map { (key: plan($0.key), value: plan($0.value), isOptional: $0.isOptional) }
        let run: Evaluator = { frame in
            var mapEntries = CELEntries()
            for part in parts {
                let key = try part.key.run(&frame)
                let value = try part.value.run(&frame)
                if !part.isOptional {
                    try mapEntries.set(key, value)
                } else if let inner = try Self.unwrapOptionalEntry(value, for: key.plainText) {
                    try mapEntries.set(key, inner)
                }
            }
            try frame.addCost(CostFormula.mapCreationCost)
            return try frame.bounded(.map(.entries(mapEntries)))
        }
        let isConstant = parts.allSatisfy { $0.key.constant != nil && $0.value.constant != nil && !$0.isOptional }
        return isConstant ? foldConstant(run) : Plan(run)
    }

    /// The value of an optional entry such as `{?name: value}`; nil if it has none, so that the entry is left out.
    private static func unwrapOptionalEntry(_ value: CELValue, for name: String) throws(CELFailure) -> CELValue? {
        guard case .optional(let inner) = value else {
            let message = "cannot initialize optional entry '\(name)' from non-optional value \(value.plainText)"
            throw CELFailure(message)
        }
        return inner
    }

    private mutating func planStructure(_ name: String, _ fields: [Expression.Field]) -> Plan {
        let parts = fields.map { (name: $0.name, run: plan($0.value).run, isOptional: $0.isOptional) }
        return Plan { frame in
            var fieldValues: [(name: String, value: CELValue)] = []
            for part in parts {
                var value = try part.run(&frame)
                if part.isOptional {
                    guard let inner = try Self.unwrapOptionalEntry(value, for: part.name) else { continue }
                    value = inner
                }
                fieldValues.append((part.name, value))
            }
            try frame.addCost(CostFormula.structureCreationCost)
            return try frame.bounded(.structure(CELStructure(typeName: name, fields: fieldValues)))
        }
    }

    /// Constant folding: evaluates a subexpression without variables now. A failure is recorded in `constantFailure`.
    mutating func foldConstant(_ run: Evaluator) -> Plan {
        var frame = Frame(slots: [], costMax: CELLimits.callCostMax)
        do {
            return Plan(constant: try run(&frame))
        } catch {
            let failure = CELFailure(error)
            recordConstantFailure(failure)
            return Plan { _ in throw failure }
        }
    }
}

// Selections: a variable or other expression followed by fields and indexes, such as `a.b[0].c`.
extension Planner {
    /// One step of a selection.
    enum Qualifier: Sendable {
        case field(String)
        /// The key is known in advance, as in `a[0]`.
        case constant(CELValue)
        /// The key is computed.
        case computed(Evaluator)
    }

    private struct SelectionStep {
        let qualifier: Qualifier
        /// `a.?b` or `a[?b]`: a missing key gives an empty optional instead of an error.
        let isOptional: Bool
    }

    /// Plans a selection. It collects the steps from the outermost inwards, plans the base expression, and applies the
    /// steps to it in order. For `has(...)`, the last step only tests for presence.
    mutating func planSelection(_ expression: Expression) -> Plan {
        var steps: [SelectionStep] = []
        var testedField: String?
        var current = expression
        // The last value of `.select` is true for `has(a.b)`.
        if case .select(let operand, let field, true) = expression.kind {
            testedField = field
            current = operand
        }
        while current.constant == nil, let (operand, step) = splitLastStep(current) {
            steps.append(step)
            current = operand
        }
        steps.reverse()
        let base = planBase(current)
        if let testedField { return planPresenceTest(testedField, base.run, steps) }
        if steps.isEmpty { return base.plan }
        let select = Self.chain(base.run, steps)
        if base.isConditional { return Plan(select, runWithoutOwnCost: select) }
        return Plan(
            { frame in
                let value = try select(&frame)
                try frame.addCost(1)
                return value
            }, runWithoutOwnCost: select)
    }

    /// Splits an expression into its operand and its last selection step; nil if it is not a selection.
    private mutating func splitLastStep(_ expression: Expression) -> (Expression, SelectionStep)? {
        switch expression.kind {
        case .select(let operand, let field, false):
            return (operand, SelectionStep(qualifier: .field(field), isOptional: false))
        case .call(Operator.optionalSelect, _, let arguments):
            guard case .literal(.string(let field)) = arguments[1].kind else { return nil }
            return (arguments[0], SelectionStep(qualifier: .field(field), isOptional: true))
        case .call(let function, _, let arguments)
        where function == Operator.index || function == Operator.optionalIndex:
            let key = plan(arguments[1])
            let isOptional = function == Operator.optionalIndex
            if let constant = key.constant {
                return (arguments[0], SelectionStep(qualifier: .constant(constant), isOptional: isOptional))
            }
            return (
                arguments[0],
                SelectionStep(qualifier: .computed(key.runWithoutOwnCost ?? key.run), isOptional: isOptional)
            )
        default: return nil
        }
    }

    /// Plans the base of a selection. `run` is used if steps follow, and reads a variable at no cost. `plan` is used if
    /// the base stands alone. A selection from a conditional (`isConditional`) costs one unit less.
    private mutating func planBase(_ expression: Expression) -> (run: Evaluator, plan: Plan, isConditional: Bool) {
        if case .name(let name) = expression.kind, expression.constant == nil {
            let run = planVariableRead(name)
            let withCost = Plan(
                { frame in
                    let value = try run(&frame)
                    try frame.addCost(1)
                    return value
                }, runWithoutOwnCost: run)
            return (run, withCost, false)
        }
        let plan = self.plan(expression)
        if case .call(Operator.conditional, _, _) = expression.kind { return (plan.run, plan, true) }
        return (plan.run, plan, false)
    }

    /// Returns a closure that evaluates `base` and applies the steps. A single field, as in `a.b`, has a fast path.
    private static func chain(_ base: @escaping Evaluator, _ steps: [SelectionStep]) -> Evaluator {
        if steps.count == 1, case .field(let name) = steps[0].qualifier, !steps[0].isOptional {
            return { frame in
                let value = try base(&frame)
                if case .optional = value { return try apply(steps, to: value, &frame) }
                try frame.addCost(1)
                guard let selected = try Access.field(name, of: value, &frame) else {
                    throw Access.missingKeyError(.string(name), in: value)
                }
                return selected
            }
        }
        return { frame in try apply(steps, to: try base(&frame), &frame) }
    }

    /// Applies a chain of selections to `base`. After an optional value, all further selections are optional, and so is
    /// the result.
    private static func apply(_ steps: [SelectionStep], to base: CELValue, _ frame: inout Frame) throws -> CELValue {
        var value = base
        var isOptional = false
        if case .optional(let inner) = base {
            guard let inner else { return base }
            value = inner
            isOptional = true
        }
        for step in steps {
            isOptional = isOptional || step.isOptional
            let key: CELValue
            switch step.qualifier {
            case .field(let name): key = .string(name)
            case .constant(let constant): key = constant
            case .computed(let run): key = try run(&frame)
            }
            if let selected = try Access.element(key, of: value, &frame) {
                try frame.addCost(1)
                value = selected
            } else if isOptional {
                return .optional(nil)
            } else {
                try frame.addCost(1)
                throw Access.missingKeyError(key, in: value)
            }
        }
        return isOptional ? .optional(value) : value
    }

    /// Plans `has(a.b.c)`, in which only the last name may be missing.
    private func planPresenceTest(_ field: String, _ base: @escaping Evaluator, _ steps: [SelectionStep]) -> Plan {
        let select = steps.isEmpty ? base : Self.chain(base, steps)
        return Plan { frame in
            var value = try select(&frame)
            try frame.addCost(1)
            if case .optional(let inner) = value {
                guard let inner else { return .bool(false) }
                value = inner
            }
            return .bool(try Access.field(field, of: value, &frame) != nil)
        }
    }
}
