// CEL evaluation of field selection, indexing and presence tests: `a.b`, `a[b]`, `has(a.b)`.
//
// A map is either `.data`, a JSON object with its schema, or `.entries`, a map that was built in memory. A schema's
// shape is `.object` if it has declared properties, and otherwise allows any key. `frame` is the state of the
// evaluation; its `member` looks up a JSON member through a cached index.
import API

enum Access {
    /// The value of a field; nil if it is absent.
    static func field(_ name: String, of value: CELValue, _ frame: inout Frame) throws(CELFailure) -> CELValue? {
        switch value {
        case .map(.data(let object, let schema)):
            switch schema.shape {
            case .object:
                // `name` is escaped (`a__dash__b`), and `property.name` is the name in the data (`a-b`). As in
                // Kubernetes, a declared property that is null counts as absent, whereas a map keeps its null values.
                guard let property = schema.property(name), let json = frame.member(property.name, of: object),
                    !json.isNull
                else { return nil }
                return try CELValue.read(json, property.schema)
            default:
                guard let json = frame.member(name, of: object) else { return nil }
                return try CELValue.read(json, schema.element ?? .dynamic)
            }
        case .map(.entries(let entries)): return entries.value(.string(name))
        // An object that the expression constructed, such as `Object{...}`.
        case .structure(let structure): return structure.field(name)
        // The `variables` of an admission policy, which are evaluated when they are first read.
        case .variables(let variables): return try variables.value(name, &frame)
        case .list: throw CELFailure("unsupported index type 'string' in list")
        default: return nil
        }
    }

    /// The element or member at `key`; nil if there is none.
    static func element(_ key: CELValue, of value: CELValue, _ frame: inout Frame) throws(CELFailure) -> CELValue? {
        if case .string(let name) = key { return try field(name, of: value, &frame) }
        switch value {
        case .list(let list):
            guard let index = try listIndex(key), list.count > index, index >= 0 else { return nil }
            return try list.element(index)
        case .map(.entries(let entries)): return CELKey(key).flatMap { entries.value($0) }
        // JSON has only string keys. Another key is absent from data without a schema, and a type error otherwise.
        case .map(.data(_, let schema)):
            if case .dynamic = schema.shape { return nil }
            throw .noSuchOverload
        default: return nil
        }
    }

    private static func listIndex(_ key: CELValue) throws(CELFailure) -> Int? {
        switch key {
        case .int(let value): return Int(value)
        case .uint(let value):
            guard let exact = Int(exactly: value) else { throw CELFailure("unsupported index value \(value) in list") }
            return exact
        case .double(let value):
            guard let exact = Int(exactly: value) else {
                throw CELFailure("unsupported index value \(key.plainText) in list")
            }
            return exact
        default: throw CELFailure("unsupported index type '\(key.runtimeType.declaredName)' in list")
        }
    }

    /// The error for a key or index that `value` does not have.
    static func missingKeyError(_ key: CELValue, in value: CELValue) -> CELFailure {
        if case .list = value { return CELFailure("index out of bounds: \(key.plainText)") }
        return CELFailure("no such key: \(key.plainText)")
    }

    /// Evaluates `key in map`.
    static func hasKey(_ key: CELValue, _ map: CELMap, _ frame: inout Frame) throws(CELFailure) -> Bool {
        if case .entries(let entries) = map { return CELKey(key).map(entries.has) ?? false }
        return try element(key, of: .map(map), &frame) != nil
    }
}
