// Validates the CEL expressions of one admission policy. Variables come first, because the other expressions may read
// them.
import API
import CEL
import Objects

struct PolicyExpressions {
    private static let auditAnnotationsMax = 20
    private static let valueExpressionBytesMax = 5 * 1024
    private static let reasons = ["Forbidden", "Invalid", "RequestEntityTooLarge"]
    /// Words that cannot name a variable.
    private static let reservedWords: Set<String> = [
        "true", "false", "null", "in", "as", "break", "const", "continue", "else", "for", "function", "if", "import",
        "let", "loop", "package", "namespace", "return", "var", "void", "while"
    ]

    private let hasParams: Bool
    /// The policy's `variables` that are defined so far, with their types.
    private var composition: CELComposition
    private var hasVariables = false

    init(hasParams: Bool) {
        self.hasParams = hasParams
        composition = CELComposition(AdmissionVariables.environment(hasParams: hasParams))
    }

    private func environment(hasAuthorizer: Bool = true) -> CELEnvironment {
        let base = AdmissionVariables.environment(hasParams: hasParams, hasAuthorizer: hasAuthorizer)
        return hasVariables ? composition.variables(in: base) : base
    }

    /// Validates and defines the variables. Call it before validating the other expressions.
    mutating func defineVariables(_ variables: [JSON], at path: FieldPath, _ issues: inout Issues) {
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
                // Declare the name anyway, so that expressions that read it report no follow-up error.
                composition.declareWithoutValue(name)
            }
        }
    }

    private static func isIdentifier(_ name: String) -> Bool {
        func isLetterOrUnderscore(_ byte: UInt8) -> Bool { byte == UInt8(ascii: "_") || Names.isLetter(byte) }
        guard let first = name.utf8.first, isLetterOrUnderscore(first) else { return false }
        return name.utf8.allSatisfy { isLetterOrUnderscore($0) || Names.isDigit($0) } && !reservedWords.contains(name)
    }

    func validateValidationRule(_ validation: JSON, at path: FieldPath, _ issues: inout Issues) {
        let text = validation[text: "expression"]
        if text.trimmedSpace.isEmpty {
            issues.required(path["expression"], "expression is not specified")
        } else {
            AdmissionRuleValidation.validateExpression(text, environment(), [.bool], at: path["expression"], &issues)
        }
        let messageExpression = validation[text: "messageExpression"]
        if !messageExpression.isEmpty && messageExpression.trimmedSpace.isEmpty {
            let value = JSON.string(messageExpression)
            issues.invalid(path["messageExpression"], value, "must be non-empty if specified")
        } else if !messageExpression.isEmpty {
            AdmissionRuleValidation.validateExpression(
                messageExpression, environment(hasAuthorizer: false), [.string], at: path["messageExpression"], &issues)
        }
        let message = validation[text: "message"]
        if !message.isEmpty && message.trimmedSpace.isEmpty {
            issues.invalid(path["message"], .string(message), "must be non-empty if specified")
        } else if message.trimmedSpace.contains(where: \.isNewline) {
            issues.invalid(path["message"], .string(message), "must not contain line breaks")
        }
        issues.oneOf(path["reason"], validation["reason"], Self.reasons)
    }

    /// `policy` is the policy's name, which prefixes each key.
    func validateAuditAnnotations(_ annotations: [JSON], of policy: String, at path: FieldPath, _ issues: inout Issues)
    {
        if annotations.count > Self.auditAnnotationsMax {
            let detail = "must not have more than \(Self.auditAnnotationsMax) auditAnnotations"
            return issues.invalid(path, .array(annotations), detail)
        }
        var keys: Set<String> = []
        for (i, annotation) in annotations.enumerated() {
            let key = annotation[text: "key"]
            let qualifiedKey = "\(policy)/\(key)"
            // `invalid` adds one error per problem in the list, so none for a valid value.
            issues.invalid(path[i]["key"], .string(qualifiedKey), Names.qualifiedName(qualifiedKey))
            validateValueExpression(annotation[text: "valueExpression"], at: path[i]["valueExpression"], &issues)
            if !keys.insert(key).inserted { issues.duplicate(path[i]["key"], .string(key)) }
        }
    }

    private func validateValueExpression(_ expression: String, at path: FieldPath, _ issues: inout Issues) {
        let text = expression.trimmedSpace
        if text.isEmpty { return issues.required(path, "valueExpression is not specified") }
        if text.utf8.count > Self.valueExpressionBytesMax {
            return issues.required(path, "must not exceed \(Self.valueExpressionBytesMax) bytes in length")
        }
        AdmissionRuleValidation.validateExpression(text, environment(), [.string, .null], at: path, &issues)
    }

    func validateMutations(_ mutations: [JSON], at path: FieldPath, _ issues: inout Issues) {
        if mutations.isEmpty { issues.required(path, "mutations must contain at least one item") }
        for (i, item) in mutations.enumerated() { validateMutation(item, at: path[i], &issues) }
    }

    private func validateMutation(_ mutation: JSON, at path: FieldPath, _ issues: inout Issues) {
        let type = mutation[text: "patchType"]
        let fieldsByPatchType = ["JSONPatch": "jsonPatch", "ApplyConfiguration": "applyConfiguration"]
        guard let field = fieldsByPatchType[type] else {
            if type.isEmpty { return issues.required(path["patchType"]) }
            return issues.unsupported(path["patchType"], .string(type), ["ApplyConfiguration", "JSONPatch"])
        }
        if mutation.has(field) {
            let text = (mutation[field]?[text: "expression"] ?? "").trimmedSpace
            let expressionPath = path[field]["expression"]
            // The types of `JSONPatch{...}` and `Object{...}` exist only in an environment from `declaringPatches()`.
            let resultType = type == "JSONPatch" ? AdmissionVariables.patch : AdmissionVariables.configuration
            if text.isEmpty {
                issues.required(expressionPath)
            } else {
                AdmissionRuleValidation.validateExpression(
                    text, environment().declaringPatches(), [resultType], at: expressionPath, &issues)
            }
        } else {
            issues.required(path[field], "must be specified when patchType is \(type)")
        }
        for other in fieldsByPatchType.values where other != field && mutation.has(other) {
            issues.invalid(path[other], .string("{\(other)}"), "must not be specified when patchType is \(type)")
        }
    }
}
