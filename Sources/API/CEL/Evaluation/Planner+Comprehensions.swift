// Compiles CEL comprehensions (`all`, `exists`, `map`, `filter` and similar macros) to closures. Each element has the
// same cost as in cel-go's generic loop: the condition, the step, and their reads of the accumulator. The numbers
// passed to `addCost` are these costs, one unit per read or operator.
//
// A `Plan` is a compiled expression, and `run` its closure (an `Evaluator`). The closure takes a `Frame`, the state of
// one evaluation, which holds the variables in `slots`. `frame.budget` limits the elementary steps of an evaluation,
// independently of its cost.

extension Planner {
    /// The list or map that a comprehension iterates over, and the slots of its one or two variables. A single variable
    /// is a list's element or a map's key. Of two, the first is the index or key and the second the value.
    private struct Loop: Sendable {
        let range: Evaluator
        let firstSlot: Int
        let secondSlot: Int?

        /// Calls `body` for each element until it returns false.
        func run(
            _ frame: inout Frame, _ body: (inout Frame) throws -> Bool
        ) throws {
            switch try range(&frame) {
            case .list(let list):
                for index in 0..<list.count {
                    frame.slots[secondSlot ?? firstSlot] = Self.slot { () throws(CELFailure) in try list.element(index)
                    }
                    if secondSlot != nil { frame.slots[firstSlot] = .value(.int(Int64(index))) }
                    try frame.budget.consume(1)
                    guard try body(&frame) else { return }
                }
            case .map(let map):
                for key in map.keys {
                    frame.slots[firstSlot] = .value(key)
                    if let secondSlot {
                        do {
                            frame.slots[secondSlot] = .value(try Access.element(key, of: .map(map), &frame) ?? .null)
                        } catch {
                            frame.slots[secondSlot] = .failure(error)
                        }
                    }
                    try frame.budget.consume(1)
                    guard try body(&frame) else { return }
                }
            case let other: throw CELFailure("got '\(other.runtimeType.declaredName)', expected iterable type")
            }
        }

        /// An element that cannot be read becomes a failure in its slot, which is thrown only if the variable is used.
        private static func slot(_ read: () throws(CELFailure) -> CELValue) -> Frame.Slot {
            do { return .value(try read()) } catch { return .failure(error) }
        }
    }

    mutating func planComprehension(_ comprehension: Expression.Comprehension) -> Plan {
        if case .bind = comprehension.macroKind { return planBind(comprehension) }
        let range = plan(comprehension.range).run
        let firstSlot = pushLocal(comprehension.variable)
        let secondSlot = comprehension.secondVariable.map { pushLocal($0) }
        defer { popLocals(secondSlot == nil ? 1 : 2) }
        let loop = Loop(range: range, firstSlot: firstSlot, secondSlot: secondSlot)
        switch comprehension.macroKind {
        case .all(let test): return planQuantifier(loop, plan(test).run, isAll: true)
        case .exists(let test): return planQuantifier(loop, plan(test).run, isAll: false)
        case .existsOne(let test): return planExistsOne(loop, plan(test).run)
        case .collect(let element, let filter): return planCollect(loop, plan(element), filter.map { plan($0).run })
        case .insert(let value, let filter): return planInsert(loop, plan(value).run, filter.map { plan($0).run })
        case .merge(let entry, let filter): return planMerge(loop, plan(entry).run, filter.map { plan($0).run })
        case .bind: return planBind(comprehension)
        }
    }

    /// Plans `cel.bind(accumulator, initial, result)`, as the comprehension names its parts. The variable is computed
    /// when it is first read.
    private mutating func planBind(_ comprehension: Expression.Comprehension) -> Plan {
        let slot = pushLocal(comprehension.accumulator, compute: plan(comprehension.initial).run)
        defer { popLocals(1) }
        let body = plan(comprehension.result).run
        return Plan { frame in
            // Inside a loop, the slot still holds the value of the previous iteration.
            frame.slots[slot] = .pending
            return try body(&frame)
        }
    }

    /// Plans `all` or `exists`. If an element decides the result, errors from other elements are ignored.
    private func planQuantifier(_ loop: Loop, _ test: @escaping Evaluator, isAll: Bool) -> Plan {
        // cel-go's loop condition reads the accumulator and tests it (2 units); `exists` also negates it.
        let conditionCost: UInt64 = isAll ? 2 : 3
        return Plan { frame in
            var isDecided = false
            var failure: CELFailure?
            try loop.run(&frame) { frame in
                try frame.addCost(conditionCost)
                // The loop ends only at the next element, because cel-go charges that element's condition too.
                if isDecided { return false }
                try frame.addCost(1)
                do {
                    guard case .bool(let value) = try test(&frame) else { throw CELFailure.noSuchOverload }
                    isDecided = value != isAll
                } catch {
                    failure = try CELFailure.deferOrThrow(error, after: failure)
                }
                return true
            }
            try frame.addCost(1)
            if isDecided { return .bool(!isAll) }
            if let failure { throw failure }
            return .bool(isAll)
        }
    }

    private func planExistsOne(_ loop: Loop, _ test: @escaping Evaluator) -> Plan {
        Plan { frame in
            var count = 0
            try loop.run(&frame) { frame in
                if try Self.satisfies(test, &frame) {
                    count += 1
                    try frame.addCost(2)
                }
                return true
            }
            try frame.addCost(2)
            return .bool(count == 1)
        }
    }

    /// Evaluates a predicate for the current element; true if there is no predicate.
    private static func satisfies(_ filter: Evaluator?, _ frame: inout Frame) throws -> Bool {
        guard let filter else { return true }
        guard case .bool(let value) = try filter(&frame) else { throw CELFailure.noSuchOverload }
        return value
    }

    /// Plans `map`, `filter` or `transformList`, which build a list.
    private func planCollect(_ loop: Loop, _ element: Plan, _ filter: Evaluator?) -> Plan {
        let run = element.run
        // cel-go's step `accumulator + [element]` costs 2 units, plus the new list unless that is a constant.
        let stepCost: UInt64 = element.constant == nil ? 2 + CostFormula.listCreationCost : 2
        return Plan { frame in
            var values: [CELValue] = []
            var room: Int = CELLimits.resultMax
            try loop.run(&frame) { frame in
                guard try Self.satisfies(filter, &frame) else { return true }
                let value: CELValue = try run(&frame)
                try frame.take(value, from: &room)
                values.append(value)
                try frame.addCost(stepCost)
                return true
            }
            try frame.addCost(1)
            return .list(.values(values))
        }
    }

    /// Plans `transformMap`, which gives each key of the range a new value.
    private func planInsert(_ loop: Loop, _ value: @escaping Evaluator, _ filter: Evaluator?) -> Plan {
        Plan { frame in
            var entries = CELEntries()
            var room: Int = CELLimits.resultMax
            try loop.run(&frame) { frame in
                guard try Self.satisfies(filter, &frame) else { return true }
                let (key, element): (CELValue, CELValue) = (try frame.read(loop.firstSlot), try value(&frame))
                try frame.take(element, from: &room)
                try entries.insert(key, element)
                try frame.addCost(3)
                return true
            }
            try frame.addCost(1)
            return .map(.entries(entries))
        }
    }

    /// Plans `transformMapEntry`, which merges the maps that its steps produce.
    private func planMerge(_ loop: Loop, _ entry: @escaping Evaluator, _ filter: Evaluator?) -> Plan {
        Plan { frame in
            var entries = CELEntries()
            var room: Int = CELLimits.resultMax
            try loop.run(&frame) { frame in
                guard try Self.satisfies(filter, &frame) else { return true }
                guard case .map(let map) = try entry(&frame) else { throw CELFailure.noSuchOverload }
                try frame.take(.map(map), from: &room)
                let added = try map.entries()
                for (key, value) in zip(added.keys, added.values) { try entries.insert(key, value) }
                try frame.addCost(2)
                return true
            }
            try frame.addCost(1)
            return .map(.entries(entries))
        }
    }
}
