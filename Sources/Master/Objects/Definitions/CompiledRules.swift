// The CEL validation rules of one node of a CRD's schema, compiled once and run for each value at that node. Messages,
// and the order in which the cost budget is spent, match Kubernetes'.
import API
import CEL

struct CompiledRules: ValueRules {
    struct Rule: Sendable {
        let tree: JSON
        let program: Result<CELProgram, CELCompileError>
        let message: CELProgram?
        let usesOld: Bool

        var isOldOptional: Bool { tree["optionalOldSelf"] == true }
        /// The name of the rule in messages.
        var title: String { CompiledRules.trimmed(tree["message"]?.string ?? "", or: tree["rule"]?.string ?? "") }
    }

    let rules: [Rule]
    private let shape: CELSchema
    private let type: String

    /// Compiles the rules of a schema; nil if CEL has no type for it.
    init?(_ schema: JSON, isRoot: Bool) {
        guard let shape = CELSchema(openAPI: schema, isResourceRoot: isRoot) else { return nil }
        self.shape = shape
        type = schema["type"]?.string ?? ""
        rules = (schema["x-kubernetes-validations"]?.elements ?? []).map { Self.compile($0, shape) }
    }

    private static func compile(_ tree: JSON, _ shape: CELSchema) -> Rule {
        let old = tree["optionalOldSelf"] == true ? CELSchema.optional(shape) : shape
        let environment = CELEnvironment.kubernetes.declaring("self", shape).declaring("oldSelf", old)
            .measuringAll(from: "self")
        func compiled(_ text: String, _ type: CELType) -> Result<CELProgram, CELCompileError> {
            do throws(CELCompileError) {
                return .success(try environment.compile(text, returning: [type]))
            } catch {
                return .failure(error)
            }
        }
        let made = compiled(tree["rule"]?.string ?? "", .bool)
        var usesOld = false
        if case .success(let program) = made { usesOld = program.reads("oldSelf") }
        var message: CELProgram?
        if let text = tree["messageExpression"]?.string, case .success(let program) = compiled(text, .string) {
            message = program
        }
        return Rule(tree: tree, program: made, message: message, usesOld: usesOld)
    }

    /// Returns `text` without surrounding whitespace, or `other` if nothing remains.
    static func trimmed(_ text: String, or other: String) -> String {
        let kept = String(text.drop(while: \.isWhitespace).reversed().drop(while: \.isWhitespace).reversed())
        return kept.isEmpty && !other.isEmpty ? trimmed(other, or: "") : kept
    }

    func check(
        _ value: JSON, old: JSON?, isUnchanged: Bool, at path: String, budget: inout UInt64
    ) -> [StatusCause] {
        var causes: [StatusCause] = []
        for rule in rules where budget > 0 {
            if rule.usesOld && old == nil && !rule.isOldOptional { continue }
            // Validation ratcheting: an unchanged value may violate a rule, unless the rule uses `oldSelf`.
            let mayFail = isUnchanged && !rule.usesOld
            if let cause = check(rule, value, old, mayFail, path, &budget) { causes.append(cause) }
        }
        return causes
    }

    private func invalid(_ path: String, _ detail: String) -> StatusCause {
        StatusCause(
            reason: "FieldValueInvalid", message: "Invalid value: \(Go.quote(type)): \(detail)",
            field: path.isEmpty ? "<nil>" : path)
    }

    private func check(
        _ rule: Rule, _ value: JSON, _ old: JSON?, _ mayFail: Bool, _ path: String, _ budget: inout UInt64
    ) -> StatusCause? {
        let program: CELProgram
        switch rule.program {
        case .success(let compiled): program = compiled
        case .failure(let error): return invalid(path, "rule compile error: \(error.detail)")
        }
        var bindings: [String: CELBinding] = ["self": .data(value, shape)]
        if rule.isOldOptional {
            bindings["oldSelf"] = .optional(old, shape)
        } else if let old {
            bindings["oldSelf"] = .data(old, shape)
        }
        let outcome = program.evaluate(bindings)
        guard outcome.cost <= budget else {
            budget = 0
            return invalid(
                path, "validation failed due to running out of cost budget, no further validation rules will be run")
        }
        budget -= outcome.cost
        switch outcome.result {
        case .success(.bool(true)): return nil
        case .success: return mayFail ? nil : refusal(rule, value, bindings, path, &budget)
        case .failure(let failure): return self.failure(failure, rule, path, &budget)
        }
    }

    private func failure(
        _ failure: CELFailure, _ rule: Rule, _ path: String, _ budget: inout UInt64
    ) -> StatusCause {
        if failure.kind != .value {
            budget = 0
            let text = "no further validation rules will be run due to call cost exceeds limit for rule"
            return invalid(path, "'\(failure.message)': \(text): \(rule.title)")
        }
        if failure.message.hasPrefix("no such overload") {
            let text = "call arguments did not match a supported operator, function or macro signature for rule"
            return invalid(path, "'\(failure.message)': \(text): \(rule.title)")
        }
        return invalid(path, "\(failure.message) evaluating rule: \(rule.title)")
    }

    private func refusal(
        _ rule: Rule, _ value: JSON, _ bindings: [String: CELBinding], _ path: String, _ budget: inout UInt64
    ) -> StatusCause {
        let given = Self.trimmed(rule.tree["message"]?.string ?? "", or: "")
        var detail = given.isEmpty ? "failed rule: \(rule.title)" : given
        if let message = rule.message {
            let outcome = message.evaluate(bindings)
            budget -= min(budget, outcome.cost)
            if case .success(.string(let text)) = outcome.result {
                let short = Self.trimmed(text, or: "")
                let isGood = !short.isEmpty && !short.contains(where: \.isNewline)
                if isGood && short.utf8.count <= CELLimits.messageBytesMax { detail = short }
            }
        }
        let below = (rule.tree["fieldPath"]?.string ?? "").drop { $0 == "." }
        let place = path.isEmpty || below.isEmpty ? path + below : "\(path).\(below)"
        let shown = ["object", "array"].contains(type) ? "" : ": \(value.messageText)"
        func cause(_ reason: String, _ text: String) -> StatusCause {
            StatusCause(
                reason: "FieldValue\(reason)", message: "\(text): \(detail)", field: place.isEmpty ? "<nil>" : place)
        }
        switch rule.tree["reason"]?.string {
        case "FieldValueForbidden": return cause("Forbidden", "Forbidden")
        case "FieldValueRequired": return cause("Required", "Required value")
        case "FieldValueDuplicate": return cause("Duplicate", "Duplicate value\(shown)")
        default: return cause("Invalid", "Invalid value\(shown)")
        }
    }
}
