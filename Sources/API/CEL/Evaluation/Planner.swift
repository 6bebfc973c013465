// Compiles a type-checked CEL syntax tree to closures, which can then run many times. Costs match Kubernetes' exactly,
// including its irregularities: a selection costs one unit per name, but one less as a branch of a conditional;
// conditionals and constants are free.

typealias Step = @Sendable (inout Frame) throws -> CELValue

/// One planned expression.
struct Plan {
    let run: Step
    /// The value, if it is known before the evaluation.
    var constant: CELValue?
    /// For a variable or selection: the same evaluation without the one cost unit for the expression as a whole.
    var bare: Step?

    init(_ run: @escaping Step, bare: Step? = nil) {
        self.run = run
        self.bare = bare
    }

    init(constant: CELValue) {
        run = { _ in constant }
        self.constant = constant
    }
}

struct Planner {
    /// The local variables in scope, innermost last.
    private(set) var scope: [(name: String, slot: Int, compute: Step?)] = []
    private(set) var variables: [(name: String, slot: Int)] = []
    private(set) var slotCount = 0
    let environment: CELEnvironment
    /// The first failure that occurs whatever the input is, as in `duration('x')`. It makes compilation fail.
    private(set) var flaw: CELFailure?

    init(_ environment: CELEnvironment) { self.environment = environment }

    mutating func note(_ failure: CELFailure) { flaw = flaw ?? failure }

    /// Returns a step that reads a variable at no cost. A global variable gets its slot on first use.
    private mutating func read(_ name: String) -> Step {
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

    /// Declares a local variable and returns its slot; `leave` ends its scope. With `compute`, its value is computed
    /// when it is first read.
    mutating func enter(_ name: String, compute: Step? = nil) -> Int {
        scope.append((name, slotCount, compute))
        slotCount += 1
        return slotCount - 1
    }

    mutating func leave(_ count: Int) { scope.removeLast(count) }

    mutating func plan(_ expression: Expression) -> Plan {
        if let constant = expression.constant { return Plan(constant: constant) }
        switch expression.kind {
        case .literal(let value): return Plan(constant: value)
        case .name, .select: return selection(expression)
        case .call(let function, let target, let arguments): return call(function, target, arguments, expression)
        case .list(let elements): return list(elements)
        case .map(let entries): return map(entries)
        case .structure(let name, let fields): return structure(name, fields)
        case .fold(let fold): return self.fold(fold)
        case .invalid: return Plan { _ in throw CELFailure("invalid expression") }
        }
    }
}

// Constructors.
extension Planner {
    private mutating func list(_ elements: [Expression.Element]) -> Plan {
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
            try frame.spend(10)
            return .list(.values(values))
        }
    }

    private mutating func map(_ entries: [Expression.Entry]) -> Plan {
        let parts = entries.map { (key: plan($0.key), value: plan($0.value), isOptional: $0.isOptional) }
        let run: Step = { frame in
            var made = CELEntries()
            for part in parts {
                let key = try part.key.run(&frame)
                let value = try part.value.run(&frame)
                if !part.isOptional {
                    try made.set(key, value)
                } else if let inner = try Self.optional(value, for: key.plainText) {
                    try made.set(key, inner)
                }
            }
            try frame.spend(30)
            return .map(.entries(made))
        }
        let isConstant = parts.allSatisfy { $0.key.constant != nil && $0.value.constant != nil && !$0.isOptional }
        return isConstant ? fixed(run) : Plan(run)
    }

    private static func optional(_ value: CELValue, for name: String) throws(CELFailure) -> CELValue? {
        guard case .optional(let inner) = value else {
            let message = "cannot initialize optional entry '\(name)' from non-optional value \(value.plainText)"
            throw CELFailure(message)
        }
        return inner
    }

    private mutating func structure(_ name: String, _ fields: [Expression.Field]) -> Plan {
        let parts = fields.map { (name: $0.name, run: plan($0.value).run, isOptional: $0.isOptional) }
        return Plan { frame in
            var made: [(name: String, value: CELValue)] = []
            for part in parts {
                var value = try part.run(&frame)
                if part.isOptional {
                    guard let inner = try Self.optional(value, for: part.name) else { continue }
                    value = inner
                }
                made.append((part.name, value))
            }
            try frame.spend(40)
            return .structure(CELStructure(typeName: name, fields: made))
        }
    }

    /// Constant folding: evaluates a subexpression without variables now. A failure is recorded in `flaw`.
    mutating func fixed(_ run: Step) -> Plan {
        var frame = Frame(slots: [], costMax: CELLimits.callCostMax)
        do {
            return Plan(constant: try run(&frame))
        } catch {
            let failure = CELFailure(error)
            note(failure)
            return Plan { _ in throw failure }
        }
    }
}

// Selections: a variable or other expression followed by fields and indexes, such as `a.b[0].c`.
extension Planner {
    /// One step of a selection.
    enum Qualifier: Sendable {
        case field(String)
        case constant(CELValue)
        /// The key is computed.
        case computed(Step)
    }

    private struct Link {
        let qualifier: Qualifier
        let isOptional: Bool
    }

    /// Plans a selection. It collects the steps from the outermost inwards, plans the base expression, and applies the
    /// steps to it in order. For `has(...)`, the last step only tests for presence.
    mutating func selection(_ expression: Expression) -> Plan {
        var links: [Link] = []
        var test: String?
        var here = expression
        if case .select(let operand, let field, true) = expression.kind {
            test = field
            here = operand
        }
        while here.constant == nil, let (operand, link) = link(here) {
            links.append(link)
            here = operand
        }
        links.reverse()
        let base = self.base(here)
        if let test { return presence(test, base.run, links) }
        if links.isEmpty { return base.plan }
        let follow = Self.follow(base.run, links)
        if base.isConditional { return Plan(follow, bare: follow) }
        return Plan(
            { frame in
                let value = try follow(&frame)
                try frame.spend(1)
                return value
            }, bare: follow)
    }

    /// Splits an expression into its operand and its last selection step; nil if it is not a selection.
    private mutating func link(_ expression: Expression) -> (Expression, Link)? {
        switch expression.kind {
        case .select(let operand, let field, false): return (operand, Link(qualifier: .field(field), isOptional: false))
        case .call(Operator.optionalSelect, _, let arguments):
            guard case .literal(.string(let field)) = arguments[1].kind else { return nil }
            return (arguments[0], Link(qualifier: .field(field), isOptional: true))
        case .call(let function, _, let arguments)
        where function == Operator.index || function == Operator.optionalIndex:
            let key = plan(arguments[1])
            let isOptional = function == Operator.optionalIndex
            if let constant = key.constant {
                return (arguments[0], Link(qualifier: .constant(constant), isOptional: isOptional))
            }
            return (arguments[0], Link(qualifier: .computed(key.bare ?? key.run), isOptional: isOptional))
        default: return nil
        }
    }

    /// The base of a selection: a variable, which costs nothing by itself, or any other expression.
    private mutating func base(_ expression: Expression) -> (run: Step, plan: Plan, isConditional: Bool) {
        if case .name(let name) = expression.kind, expression.constant == nil {
            let run = read(name)
            let full = Plan(
                { frame in
                    let value = try run(&frame)
                    try frame.spend(1)
                    return value
                }, bare: run)
            return (run, full, false)
        }
        let plan = self.plan(expression)
        if case .call(Operator.conditional, _, _) = expression.kind { return (plan.run, plan, true) }
        return (plan.run, plan, false)
    }

    private static func follow(_ base: @escaping Step, _ links: [Link]) -> Step {
        if links.count == 1, case .field(let name) = links[0].qualifier, !links[0].isOptional {
            return { frame in
                let value = try base(&frame)
                if case .optional = value { return try apply(links, to: value, &frame) }
                try frame.spend(1)
                guard let found = try Access.field(name, of: value, &frame) else {
                    throw Access.missing(.string(name), in: value)
                }
                return found
            }
        }
        return { frame in try apply(links, to: try base(&frame), &frame) }
    }

    /// Applies a chain of selections to `base`. After an optional value, all further selections are optional, and so is
    /// the result.
    private static func apply(_ links: [Link], to base: CELValue, _ frame: inout Frame) throws -> CELValue {
        var value = base
        var isOptional = false
        if case .optional(let inner) = base {
            guard let inner else { return base }
            value = inner
            isOptional = true
        }
        for link in links {
            isOptional = isOptional || link.isOptional
            let key: CELValue
            switch link.qualifier {
            case .field(let name): key = .string(name)
            case .constant(let constant): key = constant
            case .computed(let run): key = try run(&frame)
            }
            if let found = try Access.element(key, of: value, &frame) {
                try frame.spend(1)
                value = found
            } else if isOptional {
                return .optional(nil)
            } else {
                try frame.spend(1)
                throw Access.missing(key, in: value)
            }
        }
        return isOptional ? .optional(value) : value
    }

    /// Plans `has(a.b.c)`, in which only the last name may be missing.
    private func presence(_ field: String, _ base: @escaping Step, _ links: [Link]) -> Plan {
        let follow = links.isEmpty ? base : Self.follow(base, links)
        return Plan { frame in
            var value = try follow(&frame)
            try frame.spend(1)
            if case .optional(let inner) = value {
                guard let inner else { return .bool(false) }
                value = inner
            }
            return .bool(try Access.field(field, of: value, &frame) != nil)
        }
    }
}
