// CEL's arithmetic operators. Unsupported operand types fail with `no such overload`. Integers never wrap around.
import API

enum Arithmetic {
    private static let intOverflow = CELFailure("integer overflow")
    private static let uintOverflow = CELFailure("unsigned integer overflow")

    private static func checked<T>(
        _ result: (partialValue: T, overflow: Bool), _ failure: CELFailure
    ) throws(CELFailure) -> T {
        if result.overflow { throw failure }
        return result.partialValue
    }

    static func add(_ left: CELValue, _ right: CELValue) throws(CELFailure) -> CELValue {
        switch (left, right) {
        case (.int(let a), .int(let b)): return .int(try checked(a.addingReportingOverflow(b), intOverflow))
        case (.uint(let a), .uint(let b)): return .uint(try checked(a.addingReportingOverflow(b), uintOverflow))
        case (.double(let a), .double(let b)): return .double(a + b)
        case (.string(let a), .string(let b)): return .string(a + b)
        case (.bytes(let a), .bytes(let b)): return .bytes(a + b)
        case (.duration(let a), .duration(let b)):
            let sum = try checked(a.nanoseconds.addingReportingOverflow(b.nanoseconds), intOverflow)
            return .duration(CELDuration(nanoseconds: sum))
        case (.timestamp(let time), .duration(let duration)), (.duration(let duration), .timestamp(let time)):
            return .timestamp(try time.adding(Int128(duration.nanoseconds)))
        case (.list(let a), .list(let b)): return .list(try a.joined(b))
        default: throw .noSuchOverload
        }
    }

    /// Counts each byte that `left + right` would copy as a step, and refuses a result that is too large. The cost is
    /// no limit here: it is one unit for lists, and for strings and bytes of type `dyn`.
    static func chargeConcatenation(
        _ left: CELValue, _ right: CELValue, _ budget: inout StepBudget
    ) throws(CELFailure) {
        let byteCount: Int
        switch (left, right) {
        case (.string(let a), .string(let b)): byteCount = a.utf8.count + b.utf8.count
        case (.bytes(let a), .bytes(let b)): byteCount = a.count + b.count
        case (.list(let a), .list(let b)): byteCount = (a.count + b.count) * MemoryLayout<CELValue>.stride
        default: return
        }
        if byteCount > CELLimits.resultMax { throw .interrupted }
        try budget.consume(byteCount)
    }

    static func subtract(_ left: CELValue, _ right: CELValue) throws(CELFailure) -> CELValue {
        switch (left, right) {
        case (.int(let a), .int(let b)): return .int(try checked(a.subtractingReportingOverflow(b), intOverflow))
        case (.uint(let a), .uint(let b)): return .uint(try checked(a.subtractingReportingOverflow(b), uintOverflow))
        case (.double(let a), .double(let b)): return .double(a - b)
        case (.duration(let a), .duration(let b)):
            let difference = try checked(a.nanoseconds.subtractingReportingOverflow(b.nanoseconds), intOverflow)
            return .duration(CELDuration(nanoseconds: difference))
        case (.timestamp(let time), .duration(let duration)):
            return .timestamp(try time.adding(-Int128(duration.nanoseconds)))
        case (.timestamp(let a), .timestamp(let b)): return .duration(try a.since(b))
        default: throw .noSuchOverload
        }
    }

    static func multiply(_ left: CELValue, _ right: CELValue) throws(CELFailure) -> CELValue {
        switch (left, right) {
        case (.int(let a), .int(let b)): return .int(try checked(a.multipliedReportingOverflow(by: b), intOverflow))
        case (.uint(let a), .uint(let b)): return .uint(try checked(a.multipliedReportingOverflow(by: b), uintOverflow))
        case (.double(let a), .double(let b)): return .double(a * b)
        default: throw .noSuchOverload
        }
    }

    static func divide(_ left: CELValue, _ right: CELValue) throws(CELFailure) -> CELValue {
        switch (left, right) {
        case (.int, .int(0)), (.uint, .uint(0)): throw CELFailure("division by zero")
        case (.int(let a), .int(let b)): return .int(try checked(a.dividedReportingOverflow(by: b), intOverflow))
        case (.uint(let a), .uint(let b)): return .uint(a / b)
        case (.double(let a), .double(let b)): return .double(a / b)
        default: throw .noSuchOverload
        }
    }

    static func modulo(_ left: CELValue, _ right: CELValue) throws(CELFailure) -> CELValue {
        switch (left, right) {
        case (.int, .int(0)), (.uint, .uint(0)): throw CELFailure("modulus by zero")
        case (.int(let a), .int(let b)):
            return .int(try checked(a.remainderReportingOverflow(dividingBy: b), intOverflow))
        case (.uint(let a), .uint(let b)): return .uint(a % b)
        default: throw .noSuchOverload
        }
    }

    static func negate(_ value: CELValue) throws(CELFailure) -> CELValue {
        switch value {
        case .int(let value): return .int(try checked(Int64(0).subtractingReportingOverflow(value), intOverflow))
        case .double(let value): return .double(-value)
        default: throw .noSuchOverload
        }
    }
}

extension CELList {
    /// Evaluates `a + b`. If `a` is JSON data (`.data`) whose `x-kubernetes-list-type` (`identity`) is `set` or `map`,
    /// the lists are merged as by server-side apply: an element replaces the one with the same key. Other lists are
    /// concatenated.
    func joined(_ other: CELList) throws(CELFailure) -> CELList {
        if case .data(let elements, let schema) = self, case .list(_, let identity) = schema.shape, identity != .ordered
        {
            return .data(try Self.merged(elements, try other.allElements(), identity), schema)
        }
        if other.count == 0 { return self }
        if count == 0 { return other }
        return .values(try allElements() + other.allElements())
    }

    private static func merged(
        _ elements: [JSON], _ added: [CELValue], _ identity: CELSchema.ListIdentity
    ) throws(CELFailure) -> [JSON] {
        var elements = elements
        var indexByKey = Dictionary(
            elements.enumerated().map { (identity.key($1), $0) }, uniquingKeysWith: { first, _ in first })
        for value in added {
            let json = try value.json()
            let key = identity.key(json)
            if let index = indexByKey[key] {
                elements[index] = json
            } else {
                indexByKey[key] = elements.count
                elements.append(json)
            }
        }
        return elements
    }
}

extension CELSchema.ListIdentity {
    /// The key that decides whether elements are the same.
    func key(_ element: JSON) -> JSON {
        if case .map(let keys) = self { .array(keys.map { element[$0] ?? .null }) } else { element }
    }
}
