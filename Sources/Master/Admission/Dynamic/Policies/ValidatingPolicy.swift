// A compiled ValidatingAdmissionPolicy. Evaluating it yields denials, and each binding's `validationActions` decide
// whether a denial rejects the request, warns or is audited.
import API
import CEL
import Kinds

struct ValidatingPolicy: Sendable {
    /// A validation that returned false or could not be evaluated.
    struct Denial: Sendable {
        /// The index of the validation in the policy.
        var index: Int
        var message: String
        var reason = ""
    }

    struct Result: Sendable {
        var denials: [Denial] = []
        /// Errors that refuse the request whatever the actions of the binding are.
        var errors: [String] = []
        var annotations: [(key: String, value: String)] = []
    }

    private struct Validation: Sendable {
        var expression: AdmissionExpression
        var messageExpression: AdmissionExpression?
        var message: String
        var reason: String
    }

    /// The size limit of an audit annotation in bytes; the rest is cut off.
    static let annotationBytesMax = 10 * 1024

    let common: PolicyCommon
    private let validations: [Validation]
    private let annotations: [(key: String, value: AdmissionExpression)]
    /// The policy's ValidatingAdmissionPolicyBindings. In the functions below, `bindings` are the values of CEL
    /// variables.
    var bindings: [PolicyBinding] = []

    init(_ json: JSON) {
        let common = PolicyCommon(json, declaresPatchTypes: false)
        let environment = common.composition.environment
        // Message expressions see the policy's variables, but not `authorizer`.
        let withoutAuthorizer = common.composition.variables(
            in: AdmissionVariables.environment(hasParams: common.parameterKind != nil, hasAuthorizer: false))
        self.common = common
        validations = (json["spec", "validations"]?.elements ?? []).map { entry in
            let message = entry["messageExpression"]?.string ?? ""
            return Validation(
                expression: AdmissionExpression(entry["expression"]?.string ?? "", environment, returning: [.bool]),
                messageExpression: message.isEmpty
                    ? nil : AdmissionExpression(message, withoutAuthorizer, returning: [.string]),
                message: entry["message"]?.string ?? "", reason: entry["reason"]?.string ?? "Invalid")
        }
        annotations = (json["spec", "auditAnnotations"]?.elements ?? []).map { entry in
            let text = entry["valueExpression"]?.string ?? ""
            return (entry["key"]?.string ?? "", AdmissionExpression(text, environment, returning: [.string, .null]))
        }
    }

    /// Evaluates the policy for one parameter object. `namespace` is the Namespace object, for `namespaceObject`.
    func evaluate(
        _ subject: AdmissionSubject, _ match: MatchedKind, params: JSON?, namespace: JSON?, _ context: AdmissionContext
    ) -> Result {
        var result = Result()
        if !common.conditions.isEmpty {
            switch common.conditions.evaluate(context.bindings(subject, match, params: params)) {
            case .match: break
            case .noMatch: return result
            case .failed(let message):
                result.denials = failure(message, 0)
                return result
            }
        }
        let bindings = common.composition.bindings(
            context.bindings(subject, match, params: params, namespace: namespace))
        do throws(OutOfBudget) {
            result.denials = try denials(bindings)
            try annotate(&result, bindings)
        } catch {
            result.denials = failure(error.message, 0)
        }
        return result
    }

    /// The denial for an evaluation error; none if the failure policy is `Ignore`. `index` is that of the validation,
    /// or 0 if the error belongs to no single one.
    private func failure(_ message: String, _ index: Int) -> [Denial] {
        common.ignoresFailures ? [] : [Denial(index: index, message: message)]
    }

    private func denials(_ bindings: [String: CELBinding]) throws(OutOfBudget) -> [Denial] {
        var budget = CELLimits.objectCostMax
        var results: [Swift.Result<CELValue, EvaluationError>] = []
        for validation in validations { results.append(try validation.expression.evaluate(bindings, &budget)) }
        var denials: [Denial] = []
        for (index, (validation, result)) in zip(validations, results).enumerated() {
            switch result {
            case .success(.bool(true)): continue
            case .failure(let error): denials += failure(error.message, index)
            case .success:
                do throws(OutOfBudget) {
                    let message = try message(validation, bindings, &budget)
                    denials.append(Denial(index: index, message: message, reason: validation.reason))
                } catch {
                    denials += failure("failed messageExpression: \(error.message)", index)
                }
            }
        }
        return denials
    }

    /// The message for a denial: the result of `messageExpression` if that is usable, else `message`, else the text of
    /// the expression.
    private func message(
        _ validation: Validation, _ bindings: [String: CELBinding], _ budget: inout UInt64
    ) throws(OutOfBudget) -> String {
        if let expression = validation.messageExpression,
            case .success(.string(let computed)) = try expression.evaluate(bindings, &budget)
        {
            let text = computed.trimmedSpace
            let isUsable = !text.isEmpty && text.utf8.count <= CELLimits.messageBytesMax && !text.contains(byte: "\n")
            if isUsable { return text }
        }
        let text = validation.message.trimmedSpace
        return text.isEmpty ? "failed expression: \(validation.expression.text.trimmedSpace)" : text
    }

    private func annotate(_ result: inout Result, _ bindings: [String: CELBinding]) throws(OutOfBudget) {
        var budget = CELLimits.objectCostMax
        for annotation in annotations {
            switch try annotation.value.evaluate(bindings, &budget) {
            case .success(.string(let text)):
                let value = text.trimmedSpace
                if !value.isEmpty { result.annotations.append((annotation.key, Self.truncated(value))) }
            case .success: break
            case .failure(let error): if !common.ignoresFailures { result.errors.append(error.message) }
            }
        }
    }

    private static func truncated(_ text: String) -> String {
        text.utf8.count <= annotationBytesMax
            ? text : String(decoding: text.utf8.prefix(annotationBytesMax), as: UTF8.self)
    }
}
