// Compiles CEL comprehensions (`all`, `exists`, `map`, `filter` and similar macros) to closures. Each element costs
// what it does in cel-go's generic loop: the condition, the step, and their reads of the accumulator.

extension Planner {
    /// The list or map that a comprehension iterates over, and the slots of its one or two variables.
    private struct Loop: Sendable {
        let range: Step
        let first: Int
        let second: Int?

        /// Calls `body` for each element until it returns false.
        func run(
            _ frame: inout Frame, _ body: (inout Frame) throws -> Bool
        ) throws {
            switch try range(&frame) {
            case .list(let list):
                for index in 0..<list.count {
                    frame.slots[second ?? first] = Self.slot { () throws(CELFailure) in try list.element(index) }
                    if second != nil { frame.slots[first] = .value(.int(Int64(index))) }
                    try frame.budget.take(1)
                    guard try body(&frame) else { return }
                }
            case .map(let map):
                for key in map.keys {
                    frame.slots[first] = .value(key)
                    if let second {
                        do {
                            frame.slots[second] = .value(try Access.element(key, of: .map(map), &frame) ?? .null)
                        } catch {
                            frame.slots[second] = .failure(error)
                        }
                    }
                    try frame.budget.take(1)
                    guard try body(&frame) else { return }
                }
            case let other: throw CELFailure("got '\(other.runtimeType.declared)', expected iterable type")
            }
        }

        private static func slot(_ read: () throws(CELFailure) -> CELValue) -> Frame.Slot {
            do { return .value(try read()) } catch { return .failure(error) }
        }
    }

    mutating func fold(_ fold: Expression.Fold) -> Plan {
        if case .bind = fold.purpose { return bind(fold) }
        let range = plan(fold.range).run
        let first = enter(fold.variable)
        let second = fold.second.map { enter($0) }
        defer { leave(second == nil ? 1 : 2) }
        let loop = Loop(range: range, first: first, second: second)
        switch fold.purpose {
        case .all(let test): return quantifier(loop, plan(test).run, isAll: true)
        case .exists(let test): return quantifier(loop, plan(test).run, isAll: false)
        case .existsOne(let test): return existsOne(loop, plan(test).run)
        case .collect(let element, let filter): return collect(loop, plan(element), filter.map { plan($0).run })
        case .insert(let value, let filter): return insert(loop, plan(value).run, filter.map { plan($0).run })
        case .merge(let entry, let filter): return merge(loop, plan(entry).run, filter.map { plan($0).run })
        case .bind: return bind(fold)
        }
    }

    private mutating func bind(_ fold: Expression.Fold) -> Plan {
        let slot = enter(fold.accumulator, compute: plan(fold.initial).run)
        defer { leave(1) }
        let body = plan(fold.result).run
        return Plan { frame in
            frame.slots[slot] = .pending
            return try body(&frame)
        }
    }

    /// Plans `all` or `exists`. If an element decides the result, errors from other elements are ignored.
    private func quantifier(_ loop: Loop, _ test: @escaping Step, isAll: Bool) -> Plan {
        let conditionCost: UInt64 = isAll ? 2 : 3
        return Plan { frame in
            var isDecided = false
            var failure: CELFailure?
            try loop.run(&frame) { frame in
                try frame.spend(conditionCost)
                if isDecided { return false }
                try frame.spend(1)
                do {
                    guard case .bool(let value) = try test(&frame) else { throw CELFailure.noSuchOverload }
                    isDecided = value != isAll
                } catch {
                    failure = try CELFailure.absorbed(error, after: failure)
                }
                return true
            }
            try frame.spend(1)
            if isDecided { return .bool(!isAll) }
            if let failure { throw failure }
            return .bool(isAll)
        }
    }

    private func existsOne(_ loop: Loop, _ test: @escaping Step) -> Plan {
        Plan { frame in
            var count = 0
            try loop.run(&frame) { frame in
                if try Self.passes(test, &frame) {
                    count += 1
                    try frame.spend(2)
                }
                return true
            }
            try frame.spend(2)
            return .bool(count == 1)
        }
    }

    private static func passes(_ filter: Step?, _ frame: inout Frame) throws -> Bool {
        guard let filter else { return true }
        guard case .bool(let value) = try filter(&frame) else { throw CELFailure.noSuchOverload }
        return value
    }

    private func collect(_ loop: Loop, _ element: Plan, _ filter: Step?) -> Plan {
        let run = element.run
        let cost: UInt64 = element.constant == nil ? 12 : 2
        return Plan { frame in
            var values: [CELValue] = []
            try loop.run(&frame) { frame in
                guard try Self.passes(filter, &frame) else { return true }
                values.append(try run(&frame))
                try frame.spend(cost)
                return true
            }
            try frame.spend(1)
            return .list(.values(values))
        }
    }

    private func insert(_ loop: Loop, _ value: @escaping Step, _ filter: Step?) -> Plan {
        Plan { frame in
            var entries = CELEntries()
            try loop.run(&frame) { frame in
                guard try Self.passes(filter, &frame) else { return true }
                try entries.insert(try frame.read(loop.first), try value(&frame))
                try frame.spend(3)
                return true
            }
            try frame.spend(1)
            return .map(.entries(entries))
        }
    }

    private func merge(_ loop: Loop, _ entry: @escaping Step, _ filter: Step?) -> Plan {
        Plan { frame in
            var entries = CELEntries()
            try loop.run(&frame) { frame in
                guard try Self.passes(filter, &frame) else { return true }
                guard case .map(let map) = try entry(&frame) else { throw CELFailure.noSuchOverload }
                let added = try map.entries()
                for (key, value) in zip(added.keys, added.values) { try entries.insert(key, value) }
                try frame.spend(2)
                return true
            }
            try frame.spend(1)
            return .map(.entries(entries))
        }
    }
}
