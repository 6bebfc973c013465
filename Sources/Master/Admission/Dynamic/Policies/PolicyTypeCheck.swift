// Compiles the expressions of a ValidatingAdmissionPolicy against the types of the objects that it matches. Mistakes
// become warnings in the policy's status and do not switch the policy off.
import API
import CEL
import Kinds

package struct PolicyTypeCheck: Sendable {
    private static let kindsMax = 10
    private let schema: SchemaTable

    package init(_ schema: SchemaTable) { self.schema = schema }

    /// The value of the policy's `status.typeChecking.expressionWarnings`.
    package func warnings(_ policy: JSON) -> [JSON] {
        let spec = policy["spec"] ?? [:]
        let environments = kinds(spec).compactMap { kind in environment(spec, kind).map { (kind, $0) } }
        var warnings: [JSON] = []
        for (i, validation) in (spec["validations"]?.elements ?? []).enumerated() {
            for member in ["expression", "messageExpression"] {
                guard let text = validation[member]?.string, !text.isEmpty else { continue }
                let lines = environments.compactMap { kind, environment -> String? in
                    do throws(CELCompileError) {
                        _ = try environment.compile(text)
                        return nil
                    } catch {
                        return "\(kind.group)/\(kind.version), Kind=\(kind.kind): \(error.description)\n"
                    }
                }
                if lines.isEmpty { continue }
                warnings.append([
                    "fieldRef": .string("spec.validations[\(i)].\(member)"),
                    "warning": .string(lines.joined(separator: "\n"))
                ])
            }
        }
        return warnings
    }

    /// The kinds that the rules name; a rule with a wildcard names none.
    private func kinds(_ spec: JSON) -> [GroupVersionKind] {
        var kinds: Set<GroupVersionKind> = []
        for rule in spec["matchConstraints", "resourceRules"]?.elements ?? [] {
            func strings(_ member: String) -> [String] { (rule[member]?.elements ?? []).compactMap(\.string).sorted() }
            let (groups, versions) = (strings("apiGroups"), strings("apiVersions"))
            if groups.contains("*") || versions.contains("*") { continue }
            let resources = strings("resources").filter { !$0.contains("*") && !$0.contains("/") }
            for group in groups {
                for version in versions {
                    for resource in resources where kinds.count < Self.kindsMax {
                        if let served = schema.resource(GroupVersionResource(group, version, resource)) {
                            kinds.insert(served.kind)
                        }
                    }
                }
            }
        }
        return kinds.sorted { ($0.group, $0.version, $0.kind) < ($1.group, $1.version, $1.kind) }
    }

    /// The CEL environment in which `object` and `oldObject` have the type of `kind`; nil if that type is unknown.
    private func environment(_ spec: JSON, _ kind: GroupVersionKind) -> CELEnvironment? {
        guard let object = schema.expressionSchema(kind) else { return nil }
        let parameters = spec["paramKind"].flatMap { $0.isNull ? nil : $0 }
        var baseEnvironment = AdmissionVariables.environment(hasParams: parameters != nil)
            .declaring("object", object).declaring("oldObject", object)
        if let parameters {
            let kind = GroupVersionKind(apiVersion: parameters.apiVersion, kind: parameters.kind)
            baseEnvironment = baseEnvironment.declaring("params", schema.expressionSchema(kind) ?? .dynamic)
        }
        var composition = CELComposition(baseEnvironment)
        composition.define(variablesOf: spec)
        return composition.environment
    }
}

extension SchemaTable {
    /// The CEL schema of a kind; nil for an unknown kind.
    func expressionSchema(_ kind: GroupVersionKind) -> CELSchema? {
        guard let custom = resource(kind: kind)?.custom else {
            return type(of: kind).map { expressionSchema($0, enclosing: []) }
        }
        guard let converted = CELSchema(openAPI: custom.source, isResourceRoot: true, name: kind.kind),
            case .object(let properties) = converted.shape
        else { return nil }
        var fields = properties.values.filter { $0.name != "metadata" }
        if let metadata = type(named: "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta") {
            fields.append(.init(name: "metadata", schema: expressionSchema(metadata, enclosing: [])))
        }
        return .object(kind.kind, fields)
    }

    /// The CEL schema of a definition. `enclosing` holds the enclosing definitions; where one contains itself, its type
    /// is dynamic.
    private func expressionSchema(_ type: TypeSchema, enclosing: Set<String>) -> CELSchema {
        if enclosing.contains(type.name) { return .dynamic }
        let ancestors = enclosing.union([type.name])
        let properties = type.fields.map { field in
            CELSchema.Property(name: field.name, schema: expressionSchema(field.type, ancestors))
        }
        return .object(type.name, properties)
    }

    private func expressionSchema(_ type: FieldType, _ ancestors: Set<String>) -> CELSchema {
        switch type {
        case .string, .quantity: .string
        case .int32, .int64: .int
        case .bool: .bool
        case .double: .double
        case .time, .microTime: .timestamp
        case .bytes: .bytes
        case .reference(let id): expressionSchema(self.type(id), enclosing: ancestors)
        case .list(let element): .list(expressionSchema(element, ancestors))
        case .map(let element): .map(expressionSchema(element, ancestors))
        default: .dynamic
        }
    }
}
