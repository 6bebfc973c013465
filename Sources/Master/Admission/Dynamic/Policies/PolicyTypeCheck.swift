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
            func texts(_ member: String) -> [String] { (rule[member]?.elements ?? []).compactMap(\.string).sorted() }
            let (groups, versions) = (texts("apiGroups"), texts("apiVersions"))
            if groups.contains("*") || versions.contains("*") { continue }
            let resources = texts("resources").filter { !$0.contains("*") && !$0.contains("/") }
            for group in groups {
                for version in versions {
                    for resource in resources where kinds.count < Self.kindsMax {
                        if let found = schema.resource(GroupVersionResource(group, version, resource)) {
                            kinds.insert(found.kind)
                        }
                    }
                }
            }
        }
        return kinds.sorted { ($0.group, $0.version, $0.kind) < ($1.group, $1.version, $1.kind) }
    }

    private func environment(_ spec: JSON, _ kind: GroupVersionKind) -> CELEnvironment? {
        guard let object = schema.expressionSchema(kind) else { return nil }
        let parameters = spec["paramKind"].flatMap { $0.isNull ? nil : $0 }
        var plain = AdmissionVariables.environment(hasParams: parameters != nil)
            .declaring("object", object).declaring("oldObject", object)
        if let parameters {
            let kind = GroupVersionKind(apiVersion: parameters.apiVersion, kind: parameters.kind)
            plain = plain.declaring("params", schema.expressionSchema(kind) ?? .dynamic)
        }
        var composition = CELComposition(plain)
        for variable in spec["variables"]?.elements ?? [] {
            let name = variable["name"]?.string ?? ""
            do throws(CELCompileError) { try composition.define(name, variable["expression"]?.string ?? "") } catch {
                composition.declareWithoutValue(name)
            }
        }
        return composition.environment
    }
}

extension SchemaTable {
    /// The CEL schema of a kind; nil for an unknown kind.
    func expressionSchema(_ kind: GroupVersionKind) -> CELSchema? {
        guard let custom = resource(kind: kind)?.custom else {
            return type(of: kind).map { expressionSchema($0, inside: []) }
        }
        guard let made = CELSchema(openAPI: custom.source, isResourceRoot: true, name: kind.kind),
            case .object(let properties) = made.shape
        else { return nil }
        var all = properties.values.filter { $0.name != "metadata" }
        if let metadata = type(named: "io.k8s.apimachinery.pkg.apis.meta.v1.ObjectMeta") {
            all.append(.init(name: "metadata", schema: expressionSchema(metadata, inside: [])))
        }
        return .object(kind.kind, all)
    }

    /// The CEL schema of a definition. `inside` holds the enclosing definitions; where one contains itself, its type is
    /// dynamic.
    private func expressionSchema(_ type: TypeSchema, inside: Set<String>) -> CELSchema {
        if inside.contains(type.name) { return .dynamic }
        let around = inside.union([type.name])
        let properties = type.fields.map { field in
            CELSchema.Property(name: field.name, schema: expressionSchema(field.type, around))
        }
        return .object(type.name, properties)
    }

    private func expressionSchema(_ type: FieldType, _ around: Set<String>) -> CELSchema {
        switch type {
        case .string, .quantity: .string
        case .int32, .int64: .int
        case .bool: .bool
        case .double: .double
        case .time, .microTime: .timestamp
        case .bytes: .bytes
        case .reference(let id): expressionSchema(self.type(id), inside: around)
        case .list(let element): .list(expressionSchema(element, around))
        case .map(let element): .map(expressionSchema(element, around))
        default: .dynamic
        }
    }
}
