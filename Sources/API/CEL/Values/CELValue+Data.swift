// Converts JSON to CEL values according to a schema, and CEL values back to JSON. The latter turns the result of a
// mutating policy into a patch.
//
// A list or map of the case `.data` wraps JSON with its schema; `.values` and `.entries` hold computed values.
import API

extension CELValue {
    /// Reads one value of an object's data. Parts of lists and objects are read when an expression needs them.
    static func read(_ json: JSON, _ schema: CELSchema) throws(CELFailure) -> CELValue {
        // These schemas do not describe the JSON, so its own types are used.
        if schema.isDynamic || schema.isExternal { return readDynamic(json) }
        switch (json, schema.shape) {
        case (.null, _):
            if schema.isNullable { return .null }
            throw CELFailure("invalid data, got null for schema with nullable=false")
        case (.string(let text), .string), (.string(let text), .intOrString): return .string(text)
        case (.int(let value), .int), (.int(let value), .intOrString): return .int(value)
        case (.bool(let value), .bool): return .bool(value)
        case (.int(let value), .double): return .double(Double(value))
        case (.double(let value), .double): return .double(value)
        case (.array(let elements), .list): return .list(.data(elements, schema))
        case (.object(let object), .object), (.object(let object), .map): return .map(.data(object, schema))
        case (.string(let text), _): return try parseFormattedString(text, schema.shape)
        case (_, .intOrString):
            throw CELFailure("invalid data, expected XIntOrString value to be either a string or integer")
        default: throw CELFailure("invalid data, expected \(expectedTypeText(schema.shape)), got \(goTypeName(json))")
        }
    }

    private static func readDynamic(_ json: JSON) -> CELValue {
        switch json {
        case .null: .null
        case .bool(let value): .bool(value)
        case .int(let value): .int(value)
        case .double(let value): .double(value)
        case .string(let value): .string(value)
        case .array(let elements): .list(.data(elements, .dynamic))
        case .object(let object): .map(.data(object, .dynamic))
        }
    }

    private static func parseFormattedString(_ text: String, _ shape: CELSchema.Shape) throws(CELFailure) -> CELValue {
        switch shape {
        case .bytes:
            guard let bytes = Base64.bytes(text) else { throw CELFailure("Invalid byte formatted string \(text)") }
            return .bytes(bytes)
        case .duration:
            guard let duration = CELDuration(lenient: text) else { throw CELFailure("Invalid duration \(text)") }
            return .duration(duration)
        case .date:
            guard text.utf8.count == "YYYY-MM-DD".utf8.count, let time = CELTimestamp(text + "T00:00:00Z") else {
                throw CELFailure("Invalid date formatted string \(text)")
            }
            return .timestamp(time)
        case .timestamp:
            guard let time = CELTimestamp(text) else { throw CELFailure("Invalid date-time formatted string \(text)") }
            return .timestamp(time)
        default: throw CELFailure("invalid data, expected \(expectedTypeText(shape)), got string")
        }
    }

    private static func expectedTypeText(_ shape: CELSchema.Shape) -> String {
        switch shape {
        case .list: "an array for the provided schema with type=array"
        case .object, .map: "a map for the provided schema with type=object"
        case .bool: "bool"
        case .int: "int"
        case .double: "float"
        default: "string"
        }
    }

    private static func goTypeName(_ json: JSON) -> String {
        switch json {
        case .null: "<nil>"
        case .bool: "bool"
        case .int: "int64"
        case .double: "float64"
        case .string: "string"
        case .array: "[]interface {}"
        case .object: "map[string]interface {}"
        }
    }

    /// The value as JSON. Times and bytes become strings, as in protobuf's JSON mapping.
    package func json() throws(CELFailure) -> JSON {
        switch self {
        case .null: return .null
        case .bool(let value): return .bool(value)
        case .int(let value): return .int(value)
        case .uint(let value): return Int64(exactly: value).map(JSON.int) ?? .double(Double(value))
        case .double(let value): return .double(value)
        case .string(let value): return .string(value)
        case .bytes(let value): return .string(Base64.encode(value))
        case .duration(let value): return .string(value.text)
        case .timestamp(let value): return .string(value.text)
        case .quantity(let value): return .string(value.text)
        case .list(.data(let elements, _)): return .array(elements)
        case .map(.data(let object, _)): return .object(object)
        case .list(.values(let values)):
            var elements: [JSON] = []
            for value in values { elements.append(try value.json()) }
            return .array(elements)
        case .map(.entries(let entries)): return try Self.jsonObject(entries)
        case .structure(let structure):
            // `MemberTable` builds a JSON object. If a field is written twice, the last value wins.
            var object = MemberTable()
            for field in structure.fields { object[field.name] = try field.value.json() }
            return .object(object.object)
        default: throw CELFailure("unsupported conversion of '\(runtimeType.declaredName)' to JSON")
        }
    }

    private static func jsonObject(_ entries: CELEntries) throws(CELFailure) -> JSON {
        var members: [JSONObject.Member] = []
        for (key, value) in zip(entries.keys, entries.values) {
            guard case .string(let name) = key else {
                throw CELFailure(
                    "map key \(Go.quote(key.plainText)) is of type \(key.runtimeType.declaredName), not string")
            }
            members.append(JSONObject.Member(key: name, value: try value.json()))
        }
        return .object(JSONObject(uniqueMembers: members))
    }
}
