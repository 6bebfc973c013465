// The schema of the data that a CEL expression reads. The schemas of CustomResourceDefinitions, built-in kinds and
// policy variables are all converted to this form. The type checker uses its types, and the cost estimator its sizes.
// The evaluator uses it to interpret JSON: a string with the format `date-time`, for example, becomes a timestamp.
// Immutable.
import API

package final class CELSchema: Sendable {
    package enum Shape: Sendable {
        /// Any JSON value. Its type is known only at run time.
        case dynamic
        case intOrString
        case bool, int, double, string, bytes, duration, date, timestamp
        case list(CELSchema, ListIdentity)
        /// An object whose members all have one schema.
        case map(CELSchema)
        /// The properties by their names in expressions (`PropertyName.escape`).
        case object([String: Property])
        /// Values that the embedding program provides, rather than data of an object.
        case external
    }

    /// The list's `x-kubernetes-list-type`, which determines how `==` and `+` work. `ordered` stands for `atomic`.
    package enum ListIdentity: Sendable, Hashable {
        case ordered, set
        case map(keys: [String])
    }

    package struct Property: Sendable {
        /// The name in the data.
        package let name: String
        package let schema: CELSchema

        package init(name: String, schema: CELSchema) {
            self.name = name
            self.schema = schema
        }
    }

    /// How JSON is read. It is more specific than `type`: `date` and `timestamp` both have the type `timestamp`.
    package let shape: Shape
    package let type: CELType
    /// The maximum number of elements, members or bytes; -1 if there is no limit, and 0 if none was given.
    let sizeMax: Int64
    /// The smallest size of such data in JSON, in bytes: 4 for `true`, 2 for `""` or `[]`.
    package let bytesMin: Int64
    let isNullable: Bool

    init(_ shape: Shape, _ type: CELType, sizeMax: Int64 = 0, bytesMin: Int64 = 1, isNullable: Bool = false) {
        self.shape = shape
        self.type = type
        self.sizeMax = sizeMax
        self.bytesMin = bytesMin
        self.isNullable = isNullable
    }

    /// Data without a schema: `object`, `oldObject`, `params`.
    package static let dynamic = CELSchema(.dynamic, .dynamic)
    package static let bool = CELSchema(.bool, .bool, bytesMin: 4)
    package static let int = CELSchema(.int, .int)
    package static let double = CELSchema(.double, .double)
    package static let string = CELSchema(.string, .string, bytesMin: 2)
    package static let bytes = CELSchema(.bytes, .bytes, bytesMin: 2)
    package static let timestamp = CELSchema(.timestamp, .timestamp, bytesMin: 12)
    package static let authorizer = CELSchema(type: AuthorizerType.authorizer)
    package static let resourceCheck = CELSchema(type: AuthorizerType.resourceCheck)

    /// A schema for values that are not object data, such as the result of another expression.
    package convenience init(type: CELType) { self.init(.external, type, sizeMax: -1) }

    /// A value that may be missing: `oldSelf` with `optionalOldSelf`.
    package static func optional(_ schema: CELSchema) -> CELSchema { CELSchema(type: .optional(schema.type)) }

    package static func list(
        _ element: CELSchema, identity: ListIdentity = .ordered, sizeMax: Int64 = -1, isNullable: Bool = false
    ) -> CELSchema {
        CELSchema(
            .list(element, identity), .list(element.type), sizeMax: sizeMax, bytesMin: 2, isNullable: isNullable)
    }

    package static func map(_ value: CELSchema, sizeMax: Int64 = -1, isNullable: Bool = false) -> CELSchema {
        CELSchema(.map(value), .map(.string, value.type), sizeMax: sizeMax, bytesMin: 2, isNullable: isNullable)
    }

    /// `name` is the name of the type. Types with the same name are equal.
    package static func object(
        _ name: String, _ properties: [Property], bytesMin: Int64 = 2, isNullable: Bool = false
    ) -> CELSchema {
        let escapedProperties = properties.compactMap { property in
            PropertyName.escape(property.name).map { ($0, property) }
        }
        let shape = Shape.object(Dictionary(escapedProperties, uniquingKeysWith: { first, _ in first }))
        return CELSchema(shape, .object(name), bytesMin: bytesMin, isNullable: isNullable)
    }

    /// Looks up a property by its name in expressions. A reserved word is also found unescaped: `namespace` for
    /// `__namespace__`.
    func property(_ name: String) -> Property? {
        guard case .object(let properties) = shape else { return nil }
        if let property = properties[name] { return property }
        return PropertyName.reserved.contains(name) ? properties["__\(name)__"] : nil
    }

    /// The schema of elements or members.
    var element: CELSchema? {
        switch shape {
        case .list(let element, _), .map(let element): element
        case .dynamic: .dynamic
        default: nil
        }
    }

    /// Collects all object types inside this schema by name.
    func collectObjects(into objectTypes: inout [String: CELSchema]) {
        switch shape {
        case .list(let element, _), .map(let element): element.collectObjects(into: &objectTypes)
        case .object(let properties):
            guard case .object(let name) = type, objectTypes.updateValue(self, forKey: name) == nil else { return }
            for property in properties.values { property.schema.collectObjects(into: &objectTypes) }
        default: break
        }
    }
}
