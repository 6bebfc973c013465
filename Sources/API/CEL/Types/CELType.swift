// CEL types. The checker infers them, environments declare variables with them, and libraries declare functions with
// them. Type names match Kubernetes', because clients see them in messages.

package indirect enum CELType: Sendable, Hashable {
    /// The type is known only during the evaluation.
    case dynamic
    /// The type of an expression with a reported error. It fits everywhere, so that one mistake is reported once.
    case error
    case null, bool, int, uint, double, string, bytes, duration, timestamp
    case list(CELType)
    case map(CELType, CELType)
    /// A type as a value: `int` in `type(x) == int`. It holds nil if the type that it stands for is not specified.
    case type(CELType?)
    /// An object type with fields, identified by its name.
    case object(String)
    /// A type of a library: `net.IP`, `optional_type(int)`.
    case opaque(String, [CELType])
    /// A type parameter or type variable, which is inferred from the arguments of a call.
    case parameter(Int)

    package static func optional(_ type: CELType) -> CELType { .opaque("optional_type", [type]) }

    /// The type of an optional's value; nil for other types.
    var unwrapped: CELType? {
        if case .opaque("optional_type", let parameters) = self { parameters.first } else { nil }
    }

    var isDynamicOrError: Bool { self == .dynamic || self == .error }

    /// The types directly inside this one, such as `int` in `list(int)`.
    var parameters: [CELType] {
        switch self {
        case .list(let element): [element]
        case .map(let key, let value): [key, value]
        case .type(let inner): inner.map { [$0] } ?? []
        case .opaque(_, let parameters): parameters
        default: []
        }
    }
}

extension CELType: CustomStringConvertible {
    /// The name in messages of the checker: `list(string)`, `timestamp`.
    package var description: String {
        switch self {
        case .null: "null"
        case .duration: "duration"
        case .timestamp: "timestamp"
        case .error: "!error!"
        default: nameWithParameters(\.description)
        }
    }

    /// The name that `type(x)` prints, also in Kubernetes' messages about results: `google.protobuf.Timestamp`,
    /// `null_type`.
    package var declaredName: String {
        switch self {
        case .null: "null_type"
        case .duration: "google.protobuf.Duration"
        case .timestamp: "google.protobuf.Timestamp"
        case .error: "!error!"
        default: nameWithParameters(\.declaredName)
        }
    }

    /// The name that the type prints as a value, without parameters.
    var nameAsValue: String { parameters.isEmpty ? declaredName : name }

    private func nameWithParameters(_ inner: (CELType) -> String) -> String {
        parameters.isEmpty ? name : "\(name)(\(parameters.map(inner).joined(separator: ", ")))"
    }

    /// The name without type parameters, such as `list`. Two types are equal at run time if their names are.
    var name: String {
        switch self {
        case .dynamic: "dyn"
        case .error: "!error!"
        case .null: "null_type"
        case .bool: "bool"
        case .int: "int"
        case .uint: "uint"
        case .double: "double"
        case .string: "string"
        case .bytes: "bytes"
        case .duration: "google.protobuf.Duration"
        case .timestamp: "google.protobuf.Timestamp"
        case .list: "list"
        case .map: "map"
        case .type: "type"
        case .object(let name), .opaque(let name, _): name
        case .parameter(let number): "_var\(number)"
        }
    }
}
