// Ordering and equality of CEL values. Numbers of different types are compared by value. Values of other different
// types are unequal, which is not an error. Comparing large values counts steps, so that no expression runs forever.
//
// A list or map of the case `.data` wraps JSON with its schema; the other cases hold computed values.
import API

/// The number of elementary steps that an evaluation may still take.
struct StepBudget {
    private(set) var remaining: Int

    mutating func consume(_ count: Int) throws(CELFailure) {
        remaining -= count
        if remaining < 0 { throw .interrupted }
    }
}

enum Comparison {
    /// Compares two values and returns a negative number, 0 or a positive one.
    static func order(_ left: CELValue, _ right: CELValue) throws(CELFailure) -> Int {
        switch (left, right) {
        case (.int(let a), .int(let b)): return order(a, b)
        case (.string(let a), .string(let b)): return order(a.utf8, b.utf8)
        case (.double(let a), .double(let b)):
            if a.isNaN || b.isNaN { throw CELFailure("NaN values cannot be ordered") }
            return order(a, b)
        case (.uint(let a), .uint(let b)): return order(a, b)
        case (.bool(let a), .bool(let b)): return order(a ? 1 : 0, b ? 1 : 0)
        case (.timestamp(let a), .timestamp(let b)): return order(a, b)
        case (.duration(let a), .duration(let b)): return order(a.nanoseconds, b.nanoseconds)
        case (.bytes(let a), .bytes(let b)):
            return order(a, b)
        default:
            guard let a = Number(left), let b = Number(right) else { throw .noSuchOverload }
            return try a.order(b)
        }
    }

    private static func order<T: Comparable>(_ a: T, _ b: T) -> Int { a < b ? -1 : a == b ? 0 : 1 }

    /// Compares bytes, since Swift treats different encodings of one character as equal.
    private static func order(_ a: some Sequence<UInt8>, _ b: some Sequence<UInt8>) -> Int {
        a.lexicographicallyPrecedes(b) ? -1 : b.lexicographicallyPrecedes(a) ? 1 : 0
    }

    static func equals(_ left: CELValue, _ right: CELValue, _ budget: inout StepBudget) throws(CELFailure) -> Bool {
        switch (left, right) {
        case (.string(let a), .string(let b)):
            guard a.utf8.count == b.utf8.count else { return false }
            // One step per 16 bytes.
            try budget.consume(a.utf8.count >> 4)
            return a.utf8.elementsEqual(b.utf8)
        case (.int(let a), .int(let b)): return a == b
        case (.bool(let a), .bool(let b)): return a == b
        case (.null, .null): return true
        case (.bytes(let a), .bytes(let b)): return a == b
        case (.double(let a), .double(let b)): return a == b
        case (.uint(let a), .uint(let b)): return a == b
        case (.duration(let a), .duration(let b)): return a == b
        case (.timestamp(let a), .timestamp(let b)): return a == b
        case (.type(let a), .type(let b)): return a.name == b.name
        case (.list(let a), .list(let b)): return try listsEqual(a, b, &budget)
        case (.map(let a), .map(let b)): return try mapsEqual(a, b, &budget)
        case (.optional(let a), .optional(let b)):
            guard let a, let b else { return a == nil && b == nil }
            return try equals(a, b, &budget)
        default: return try uncommonValuesEqual(left, right, &budget)
        }
    }

    /// The less common cases of `equals`: library types, constructed objects, and numbers of different types.
    private static func uncommonValuesEqual(
        _ left: CELValue, _ right: CELValue, _ budget: inout StepBudget
    ) throws(CELFailure) -> Bool {
        switch (left, right) {
        case (.quantity(let a), .quantity(let b)): return a == b
        case (.address(let a), .address(let b)): return a == b
        case (.network(let a), .network(let b)): return a == b
        case (.url(let a), .url(let b)): return a.text == b.text
        case (.version(let a), .version(let b)): return a.order(b) == 0
        case (.format(let a), .format(let b)): return a == b
        case (.structure(let a), .structure(let b)):
            guard a.typeName == b.typeName, a.fields.count == b.fields.count else { return false }
            for field in a.fields {
                guard let other = b.field(field.name), try equals(field.value, other, &budget) else { return false }
            }
            return true
        default:
            guard let a = Number(left), let b = Number(right) else { return false }
            return a.equals(b)
        }
    }

    private static func listsEqual(_ a: CELList, _ b: CELList, _ budget: inout StepBudget) throws(CELFailure) -> Bool {
        guard a.count == b.count else { return false }
        try budget.consume(a.count)
        if case .data(let elements, let schema) = a, case .list(_, let identity) = schema.shape, identity != .ordered {
            return try unorderedListsEqual(elements, schema, identity, b, &budget)
        }
        for index in 0..<a.count where !(try equals(a.element(index), b.element(index), &budget)) { return false }
        return true
    }

    /// Compares lists whose `x-kubernetes-list-type` (`identity`) is `set` or `map`, so that their order is irrelevant.
    /// `identity.key` is the element itself for a set, and the values of its key fields for a map.
    private static func unorderedListsEqual(
        _ elements: [JSON], _ schema: CELSchema, _ identity: CELSchema.ListIdentity, _ other: CELList,
        _ budget: inout StepBudget
    ) throws(CELFailure) -> Bool {
        let indexByKey = Dictionary(
            elements.enumerated().map { (identity.key($1), $0) }, uniquingKeysWith: { first, _ in first })
        for value in try other.allElements() {
            guard let index = indexByKey[identity.key(try value.json())],
                try equals(CELValue.read(elements[index], schema.element ?? .dynamic), value, &budget)
            else { return false }
        }
        return true
    }

    private static func mapsEqual(_ a: CELMap, _ b: CELMap, _ budget: inout StepBudget) throws(CELFailure) -> Bool {
        guard a.count == b.count else { return false }
        try budget.consume(a.count)
        if case .data(let left, let schema) = a, case .data(let right, let other) = b, schema === other {
            return try objectsEqual(left, right, schema, &budget)
        }
        let rightEntries = try b.entries()
        let leftEntries = try a.entries()
        for (key, value) in zip(leftEntries.keys, leftEntries.values) {
            guard let normalizedKey = CELKey(key), let rightValue = rightEntries.value(normalizedKey),
                try equals(value, rightValue, &budget)
            else {
                return false
            }
        }
        return true
    }

    /// Compares two JSON objects with the same schema and number of members. `MemberTable` makes the look-ups fast.
    private static func objectsEqual(
        _ left: JSONObject, _ right: JSONObject, _ schema: CELSchema, _ budget: inout StepBudget
    ) throws(CELFailure) -> Bool {
        var rightEntries = MemberTable(right)
        for member in left.members {
            guard let other = rightEntries[member.key] else { return false }
            let valueSchema = schema.memberSchema(member.key)
            // Nulls are compared directly, because reading one fails unless its schema is nullable.
            if member.value.isNull || other.isNull {
                if member.value.isNull != other.isNull { return false }
            } else if !(try equals(CELValue.read(member.value, valueSchema), CELValue.read(other, valueSchema), &budget))
            {
                return false
            }
        }
        return true
    }
}

extension CELSchema {
    /// The schema of a member by its name in the data. Members without a schema are dynamic.
    func memberSchema(_ name: String) -> CELSchema {
        element ?? PropertyName.escape(name).flatMap { property($0)?.schema } ?? .dynamic
    }
}

extension CELMap {
    /// All keys and values. The members of JSON data are converted now, and keep their unescaped names.
    func entries() throws(CELFailure) -> CELEntries {
        guard case .data(let object, let schema) = self else {
            if case .entries(let entries) = self { return entries }
            return CELEntries()
        }
        var entries = CELEntries()
        for member in object.members {
            try entries.set(.string(member.key), try CELValue.read(member.value, schema.memberSchema(member.key)))
        }
        return entries
    }
}

/// A number of any CEL type, for comparisons between different types.
private enum Number {
    case integer(Int128)
    case double(Double)

    init?(_ value: CELValue) {
        switch value {
        case .int(let value): self = .integer(Int128(value))
        case .uint(let value): self = .integer(Int128(value))
        case .double(let value): self = .double(value)
        default: return nil
        }
    }

    func order(_ other: Number) throws(CELFailure) -> Int {
        switch (self, other) {
        case (.integer(let a), .integer(let b)): return a < b ? -1 : a == b ? 0 : 1
        case (.double(let a), .double(let b)): return a < b ? -1 : a == b ? 0 : 1
        case (.double(let a), .integer(let b)):
            if a.isNaN { throw CELFailure("NaN values cannot be ordered") }
            return a < Double(b) ? -1 : a == Double(b) ? 0 : 1
        case (.integer, .double): return -(try other.order(self))
        }
    }

    func equals(_ other: Number) -> Bool {
        do { return try order(other) == 0 } catch { return false }
    }
}
