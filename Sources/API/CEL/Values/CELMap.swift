// CEL maps. A computed map keeps insertion order; a map backed by object data reads its members lazily. Keys are
// booleans, integers and strings. Numerically equal keys are the same key, whatever their types.
import API

package enum CELMap: Sendable {
    /// A map that was built in memory, for example by a map literal.
    indirect case entries(CELEntries)
    /// A JSON object with its schema.
    case data(JSONObject, CELSchema)

    var count: Int {
        switch self {
        case .entries(let entries): entries.count
        case .data(let object, _): object.count
        }
    }

    /// The keys that an expression can see. If the schema declares properties, these are the escaped names
    /// (`a__dash__b` for `a-b`) of the declared ones.
    var keys: [CELValue] {
        switch self {
        case .entries(let entries): return entries.keys
        case .data(let object, let schema):
            guard case .object(let properties) = schema.shape else { return object.members.map { .string($0.key) } }
            return object.members.compactMap { member in
                PropertyName.escape(member.key).flatMap { properties[$0] == nil ? nil : .string($0) }
            }
        }
    }
}

/// A key of a map: equal numbers are equal keys.
enum CELKey: Hashable, Sendable {
    case bool(Bool)
    case int(Int64)
    /// A number above `Int64.max`.
    case largeUInt(UInt64)
    case string(String)

    /// Compares strings by their bytes, since Swift treats different encodings of one character as equal.
    static func == (left: CELKey, right: CELKey) -> Bool {
        switch (left, right) {
        case (.bool(let a), .bool(let b)): a == b
        case (.int(let a), .int(let b)): a == b
        case (.largeUInt(let a), .largeUInt(let b)): a == b
        case (.string(let a), .string(let b)): a.utf8.count == b.utf8.count && a.utf8.elementsEqual(b.utf8)
        default: false
        }
    }

    /// The map key for a value; nil if the value cannot be a key.
    init?(_ value: CELValue) {
        switch value {
        case .bool(let value): self = .bool(value)
        case .int(let value): self = .int(value)
        case .uint(let value): self = Int64(exactly: value).map(CELKey.int) ?? .largeUInt(value)
        case .string(let value): self = .string(value)
        case .double(let value):
            if let integer = Int64(exactly: value) {
                self = .int(integer)
            } else if let integer = UInt64(exactly: value) {
                self = .largeUInt(integer)
            } else {
                return nil
            }
        default: return nil
        }
    }
}

/// The entries of a computed map.
package struct CELEntries: Sendable {
    /// Up to this many keys, a linear search is faster than hashing.
    private static let unindexedMembersMax = 8

    private(set) var keys: [CELValue] = []
    private(set) var values: [CELValue] = []
    /// `keys` in the form in which they are compared, in the same order.
    private var normalizedKeys: [CELKey] = []
    /// Filled only when there are more than `unindexedMembersMax` keys.
    private var indexByKey: [CELKey: Int] = [:]
    /// The value that every missing key has, as an array of one element; empty if there is no such value.
    private let defaultValue: [CELValue]

    package init() { defaultValue = [] }

    init(defaultValue: CELValue) { self.defaultValue = [defaultValue] }

    var count: Int { keys.count }

    private func indexOfKey(_ key: CELKey) -> Int? {
        keys.count <= Self.unindexedMembersMax ? normalizedKeys.firstIndex(of: key) : indexByKey[key]
    }

    func value(_ key: CELKey) -> CELValue? { indexOfKey(key).map { values[$0] } ?? defaultValue.first }

    func has(_ key: CELKey) -> Bool { indexOfKey(key) != nil }

    /// Adds an entry, or replaces the value if the key exists.
    mutating func set(_ key: CELValue, _ value: CELValue) throws(CELFailure) {
        guard let normalizedKey = CELKey(key) else { throw CELFailure("unsupported key type: \(key.runtimeType.name)") }
        if let index = indexOfKey(normalizedKey) {
            values[index] = value
            return
        }
        keys.append(key)
        values.append(value)
        normalizedKeys.append(normalizedKey)
        if keys.count == Self.unindexedMembersMax + 1 {
            for (index, key) in normalizedKeys.enumerated() { indexByKey[key] = index }
        } else if keys.count > Self.unindexedMembersMax {
            indexByKey[normalizedKey] = keys.count - 1
        }
    }

    /// Adds an entry; throws if the key exists.
    mutating func insert(_ key: CELValue, _ value: CELValue) throws(CELFailure) {
        if let normalizedKey = CELKey(key), indexOfKey(normalizedKey) != nil {
            throw CELFailure("insert failed: key \(key.plainText) already exists")
        }
        try set(key, value)
    }
}

/// An object that an expression created, with the name of its type: `Object.spec`, `JSONPatch`.
package final class CELStructure: Sendable {
    package let typeName: String
    /// The fields in the order in which they were written.
    package let fields: [(name: String, value: CELValue)]

    init(typeName: String, fields: [(name: String, value: CELValue)]) {
        self.typeName = typeName
        self.fields = fields
    }

    package func field(_ name: String) -> CELValue? { fields.last { $0.name == name }?.value }
}
