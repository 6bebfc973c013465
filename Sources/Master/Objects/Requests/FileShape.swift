// A schema for configuration files: the allowed fields and their types. Without it, a misspelt field would silently
// weaken a rule. So would `yes` in place of a string, because YAML reads `yes`, `no` and `y` as booleans.
import API

package enum FileShape: Sendable {
    /// A string, and a Boolean.
    case text, flag
    /// Any value.
    case other
    indirect case list(FileShape)
    indirect case fields([String: FileShape])

    /// Adds an issue for each value of the wrong type and, with `refusesUnknown`, for each unknown field.
    package func check(_ value: JSON, at path: FieldPath, refusesUnknown: Bool, _ issues: inout Issues) {
        switch (self, value) {
        case (_, .null), (.other, _), (.text, .string), (.flag, .bool): break
        case (.list(let shape), .array(let elements)):
            for (index, element) in elements.enumerated() {
                shape.check(element, at: path[index], refusesUnknown: refusesUnknown, &issues)
            }
        case (.fields(let shapes), .object(let object)):
            for member in object.members {
                if let shape = shapes[member.key] {
                    shape.check(member.value, at: path[member.key], refusesUnknown: refusesUnknown, &issues)
                } else if refusesUnknown {
                    issues.forbidden(path[member.key], "unknown field")
                }
            }
        default: issues.invalid(path, value, "must be \(expectedType)")
        }
    }

    private var expectedType: String {
        switch self {
        case .text: "a string"
        case .flag: "a boolean"
        case .other: "a value"
        case .list: "a list"
        case .fields: "an object"
        }
    }
}

extension FileShape {
    static let texts = FileShape.list(.text)

    /// The shape of an `AuthenticationConfiguration` file.
    package static let authentication: FileShape = {
        let source = FileShape.fields(["claim": .text, "prefix": .text, "expression": .text])
        let issuer = FileShape.fields([
            "url": .text, "discoveryURL": .text, "certificateAuthority": .text, "audiences": .texts,
            "audienceMatchPolicy": .text, "egressSelectorType": .text
        ])
        let mappings = FileShape.fields([
            "username": source, "groups": source, "uid": .fields(["claim": .text, "expression": .text]),
            "extra": .list(.fields(["key": .text, "valueExpression": .text]))
        ])
        let claimRule = FileShape.fields([
            "claim": .text, "requiredValue": .text, "expression": .text, "message": .text
        ])
        let jwt = FileShape.fields([
            "issuer": issuer, "claimMappings": mappings, "claimValidationRules": .list(claimRule),
            "userValidationRules": .list(.fields(["expression": .text, "message": .text]))
        ])
        let anonymous = FileShape.fields(["enabled": .flag, "conditions": .list(.fields(["path": .text]))])
        return .fields(["kind": .text, "apiVersion": .text, "jwt": .list(jwt), "anonymous": anonymous])
    }()

    package static let auditPolicy: FileShape = {
        let group = FileShape.fields(["group": .text, "resources": .texts, "resourceNames": .texts])
        let rule = FileShape.fields([
            "level": .text, "users": .texts, "userGroups": .texts, "verbs": .texts, "resources": .list(group),
            "namespaces": .texts, "nonResourceURLs": .texts, "omitStages": .texts, "omitManagedFields": .flag
        ])
        return .fields([
            "kind": .text, "apiVersion": .text, "metadata": .other, "rules": .list(rule), "omitStages": .texts,
            "omitManagedFields": .flag
        ])
    }()
}

/// The reason why a file or a set of flags is refused.
package struct SettingsProblem: Error, Equatable, CustomStringConvertible {
    package let description: String

    package init(_ text: String) { description = text }

    package init(_ issues: Issues) {
        description = issues.list.map { "\($0.field): \($0.message)" }.joined(separator: "; ")
    }
}
