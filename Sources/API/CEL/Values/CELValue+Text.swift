// Formats CEL values as strings: as CEL literals (for tests and messages), and as Go prints them in errors.
import API

extension CELValue: CustomStringConvertible {
    /// A literal: `"a"`, `1u`, `[1, 2]`, `timestamp("...")`. The entries of maps are sorted.
    package var description: String {
        switch self {
        case .null: "null"
        case .bool(let value): value ? "true" : "false"
        case .int(let value): String(value)
        case .uint(let value): "\(value)u"
        case .double(let value): Self.doubleLiteral(value)
        case .string(let value): Go.quote(value)
        case .bytes(let value): "b\"" + value.map(Self.octalEscape).joined() + "\""
        case .duration(let value): "duration(\"\(value.text)\")"
        case .timestamp(let value): "timestamp(\"\(value.text)\")"
        case .type(let type): type.nameAsValue
        case .optional(let value): value.map { "optional.of(\($0))" } ?? "optional.none()"
        case .list(let list): "[" + Self.printableElements(list).map(\.description).joined(separator: ", ") + "]"
        case .map(let map):
            "{" + Self.printableEntries(map).map { "\($0): \($1)" }.sorted().joined(separator: ", ") + "}"
        case .structure(let structure):
            structure.typeName + "{" + structure.fields.map { "\($0.name): \($0.value)" }.joined(separator: ", ") + "}"
        default: plainText
        }
    }

    /// The text in errors, equal to Go's `%v`: `no such key: a`.
    var plainText: String {
        switch self {
        case .string(let value): value
        case .uint(let value): String(value)
        case .double(let value): GoNumber.shortest(value)
        case .quantity(let value): "quantity(\(value.text))"
        case .address(let value): "ip(\(value))"
        case .network(let value): "cidr(\(value.text))"
        case .url(let value): "url(\(value.text))"
        case .version(let value): "semver(\(value.text))"
        case .format(let value): "format(\(value.displayName))"
        case .authorizer, .variables: runtimeType.declaredName
        default: description
        }
    }

    private static func doubleLiteral(_ value: Double) -> String {
        if !value.isFinite { return value.isNaN ? "double(\"NaN\")" : "double(\"\(value < 0 ? "-" : "")Infinity\")" }
        let text = GoNumber.fixed(value)
        return text.contains(".") ? text : text + ".0"
    }

    private static func octalEscape(_ byte: UInt8) -> String {
        let digits = String(byte, radix: 8)
        return "\\" + String(repeating: "0", count: 3 - digits.count) + digits
    }

    /// Printing cannot fail: here and in `printableEntries`, the error message replaces JSON data that does not fit its
    /// schema.
    private static func printableElements(_ list: CELList) -> [CELValue] {
        do { return try list.allElements() } catch { return [.string(error.message)] }
    }

    private static func printableEntries(_ map: CELMap) -> [(CELValue, CELValue)] {
        switch map {
        case .entries(let entries): return Array(zip(entries.keys, entries.values))
        case .data(let object, let schema):
            return object.members.map { member in
                let valueSchema =
                    schema.element ?? schema.property(PropertyName.escape(member.key) ?? "")?.schema ?? .dynamic
                do throws(CELFailure) { return (.string(member.key), try read(member.value, valueSchema)) } catch {
                    return (.string(member.key), .string(error.message))
                }
            }
        }
    }
}
