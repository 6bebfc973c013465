// Validates the CEL expressions of one admission policy. Variables come first, because the other expressions may read
// them.
import API
import CEL
import Objects

struct PolicyExpressions {
    private static let annotationsMax = 20
    private static let valueBytesMax = 5 * 1024
    private static let reasons = ["Forbidden", "Invalid", "RequestEntityTooLarge"]
    /// Words that cannot name a variable.
    private static let reserved: Set<String> = [
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import",
        "let", "loop", "package", "namespace", "return", "var", "void", "while"
    ]

    private let hasParams: Bool
    private var composition: CELComposition
    private var hasVariables = false

    init(hasParams: Bool) {
        self.hasParams = hasParams
        composition = CELComposition(AdmissionVariables.environment(hasParams: hasParams))
    }

    private func environment(hasAuthorizer: Bool = true) -> CELEnvironment {
        let plain = AdmissionVariables.environment(hasParams: hasParams, hasAuthorizer: hasAuthorizer)
        return hasVariables ? composition.variables(in: plain) : plain
    }

    mutating func define(_ variables: [JSON], at path: FieldPath, _ issues: inout Issues) {
        hasVariables = !variables.isEmpty
        for (i, variable) in variables.enumerated() {
            let name = variable[text: "name"]
            if name.trimmedSpace.isEmpty {
                issues.required(path[i]["name"], "name is not specified")
            } else if !Self.isIdentifier(name) {
                issues.invalid(path[i]["name"], .string(name), "must be a valid CEL identifier")
            }
            let text = variable[text: "expression"]
            if text.trimmedSpace.isEmpty {
                issues.required(path[i]["expression"], "expression is not specified")
                continue
            }
            do throws(CELCompileError) { try composition.define(name, text) } catch {
                issues.invalid(path[i]["expression"], .string(text), error.detail)
                composition.declareWithoutValue(name)
            }
        }
    }

    private static func isIdentifier(_ name: String) -> Bool {
        func isLetter(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "_") || (byte | 0x20) &- UInt8(ascii: "a") < 26 }
        guard let first = name.utf8.first, isLetter(first) else { return false }
        return name.utf8.allSatisfy { isLetter($0) || Names.isDigit($0) } && !reserved.contains(name)
    }

    func validation(_ one: JSON, at path: FieldPath, _ issues: inout Issues) {
        let text = one[text: "expression"]
        if text.trimmedSpace.isEmpty {
            issues.required(path["expression"], "expression is not specified")
        } else {
            AdmissionRuleValidation.expression(text, environment(), [.bool], at: path["expression"], &issues)
        }
        let messageExpression = one[text: "messageExpression"]
        if !messageExpression.isEmpty && messageExpression.trimmedSpace.isEmpty {
            let value = JSON.string(messageExpression)
            issues.invalid(path["messageExpression"], value, "must be non-empty if specified")
        } else if !messageExpression.isEmpty {
            AdmissionRuleValidation.expression(
                messageExpression, environment(hasAuthorizer: false), [.string], at: path["messageExpression"], &issues)
        }
        let message = one[text: "message"]
        if !message.isEmpty && message.trimmedSpace.isEmpty {
            issues.invalid(path["message"], .string(message), "must be non-empty if specified")
        } else if message.trimmedSpace.contains(where: \.isNewline) {
            issues.invalid(path["message"], .string(message), "must not contain line breaks")
        }
        issues.oneOf(path["reason"], one["reason"], Self.reasons)
    }

    func annotations(_ annotations: [JSON], of policy: String, at path: FieldPath, _ issues: inout Issues) {
        if annotations.count > Self.annotationsMax {
            let text = "must not have more than \(Self.annotationsMax) auditAnnotations"
            return issues.invalid(path, .array(annotations), text)
        }
        var keys: Set<String> = []
        for (i, one) in annotations.enumerated() {
            let key = one[text: "key"]
            let full = "\(policy)/\(key)"
            issues.invalid(path[i]["key"], .string(full), Names.qualifiedName(full))
            value(one[text: "valueExpression"], at: path[i]["valueExpression"], &issues)
            if !keys.insert(key).inserted { issues.duplicate(path[i]["key"], .string(key)) }
        }
    }

    private func value(_ given: String, at path: FieldPath, _ issues: inout Issues) {
        let text = given.trimmedSpace
        if text.isEmpty { return issues.required(path, "valueExpression is not specified") }
        if text.utf8.count > Self.valueBytesMax {
            return issues.required(path, "must not exceed \(Self.valueBytesMax) bytes in length")
        }
        AdmissionRuleValidation.expression(text, environment(), [.string, .null], at: path, &issues)
    }

    func mutations(_ mutations: [JSON], at path: FieldPath, _ issues: inout Issues) {
        if mutations.isEmpty { issues.required(path, "mutations must contain at least one item") }
        for (i, one) in mutations.enumerated() { mutation(one, at: path[i], &issues) }
    }

    private func mutation(_ one: JSON, at path: FieldPath, _ issues: inout Issues) {
        let type = one[text: "patchType"]
        let members = ["JSONPatch": "jsonPatch", "ApplyConfiguration": "applyConfiguration"]
        guard let member = members[type] else {
            if type.isEmpty { return issues.required(path["patchType"]) }
            return issues.unsupported(path["patchType"], .string(type), ["ApplyConfiguration", "JSONPatch"])
        }
        if one.has(member) {
            let text = (one[member]?[text: "expression"] ?? "").trimmedSpace
            let place = path[member]["expression"]
            let result = type == "JSONPatch" ? AdmissionVariables.patch : AdmissionVariables.configuration
            if text.isEmpty {
                issues.required(place)
            } else {
                AdmissionRuleValidation.expression(
                    text, environment().declaringPatches(), [result], at: place, &issues)
            }
        } else {
            issues.required(path[member], "must be specified when patchType is \(type)")
        }
        for other in members.values where other != member && one.has(other) {
            issues.invalid(path[other], .string("{\(other)}"), "must not be specified when patchType is \(type)")
        }
    }
}
