// Turns the results of admission policies into errors, warnings and audit annotations.
import API
import Kinds

extension PolicyBinding {
    /// The parameters with which the policy is evaluated for this request; empty if the binding does not apply to it.
    func applicableParameters(
        _ common: PolicyCommon, _ subject: AdmissionSubject, _ context: AdmissionContext
    ) throws(EvaluationError) -> [JSON?] {
        do throws(StatusError) {
            guard try matches(subject, context) else { return [] }
        } catch {
            throw EvaluationError(error.message)
        }
        return try parameters(common.parameterKind, subject, context)
    }
}

/// The denials by validating policies for one request.
struct PolicyDenials {
    private var first: (message: String, reason: String)?

    private mutating func deny(
        _ policy: PolicyCommon, _ binding: PolicyBinding?, _ message: String, reason: String = ""
    ) {
        let withBinding = binding.map { " with binding '\($0.name)'" } ?? ""
        first = first ?? ("ValidatingAdmissionPolicy '\(policy.name)'\(withBinding) denied request: \(message)", reason)
    }

    /// Records that a policy or binding cannot be applied. `binding` is nil if the policy itself is at fault.
    mutating func addConfigurationError(_ policy: PolicyCommon, _ binding: PolicyBinding?, _ message: String) {
        if policy.ignoresFailures { return }
        deny(policy, binding, "failed to configure \(binding == nil ? "policy" : "binding"): \(message)")
    }

    mutating func add(
        _ result: ValidatingPolicy.Result, _ policy: PolicyCommon, _ binding: PolicyBinding,
        _ notes: inout AdmissionNotes
    ) {
        for denial in result.denials {
            for action in binding.actions {
                switch action {
                case "Deny": deny(policy, binding, denial.message, reason: denial.reason)
                case "Warn":
                    notes.warnings.append(
                        "Validation failed for ValidatingAdmissionPolicy '\(policy.name)' with binding "
                            + "'\(binding.name)': \(denial.message)")
                // The action `Audit`.
                default: notes.annotations.append(Self.auditAnnotation(denial, policy, binding))
                }
            }
        }
        for error in result.errors { deny(policy, binding, error) }
    }

    private static func auditAnnotation(
        _ denial: ValidatingPolicy.Denial, _ policy: PolicyCommon, _ binding: PolicyBinding
    ) -> (key: String, value: String) {
        let failure: JSON = [
            "message": .string(denial.message), "policy": .string(policy.name), "binding": .string(binding.name),
            "expressionIndex": .int(Int64(denial.index)),
            "validationActions": .array(binding.actions.map { .string($0) })
        ]
        return ("validation.policy.admission.k8s.io/validation_failure", JSON.array([failure]).text)
    }

    /// The first denial determines the code and the message.
    func refusal(_ subject: AdmissionSubject) -> StatusError? {
        guard let first else { return nil }
        let reason = first.reason.isEmpty ? "Invalid" : first.reason
        return subject.forbidden(first.message).withDetails(reason: reason, causes: [first.message])
    }
}

/// Errors of mutating policies.
struct PolicyErrors {
    private var messages: [String] = []
    private var reason = "Forbidden"

    mutating func add(_ policy: PolicyCommon, _ binding: PolicyBinding?, _ message: String, reason: String = "") {
        if policy.ignoresFailures { return }
        if messages.isEmpty && !reason.isEmpty { self.reason = reason }
        let origin =
            binding.map { "policy '\(policy.name)' with binding '\($0.name)'" } ?? "policy \(Go.quote(policy.name))"
        messages.append("\(origin) denied request: \(message)")
    }

    /// The binding's parameters for this request. On failure, records the error and returns none.
    mutating func parameters(
        _ policy: PolicyCommon, _ binding: PolicyBinding, _ subject: AdmissionSubject, _ context: AdmissionContext
    ) -> [JSON?] {
        do throws(EvaluationError) { return try binding.applicableParameters(policy, subject, context) } catch {
            add(policy, binding, "failed to configure binding: \(error.message)")
            return []
        }
    }

    /// Whether the policy's match conditions hold. If they fail to evaluate, records the error and returns false.
    mutating func conditionsHold(
        _ policy: PolicyCommon, _ binding: PolicyBinding, _ subject: AdmissionSubject, _ match: MatchedKind,
        _ params: JSON?, _ context: AdmissionContext
    ) -> Bool {
        if policy.conditions.isEmpty { return true }
        switch policy.conditions.evaluate(context.bindings(subject, match, params: params)) {
        case .match: return true
        case .noMatch: return false
        case .failed(let message):
            add(policy, binding, message, reason: "Invalid")
            return false
        }
    }

    func refusal(_ subject: AdmissionSubject) -> StatusError? {
        guard let first = messages.first else { return nil }
        // The message is the first error alone, without the usual prefix. The code is 403 whatever the reason is.
        var refusal = subject.forbidden("").withDetails(reason: reason, causes: messages)
        refusal.status["message"] = .string(first)
        refusal.status["code"] = 403
        return refusal
    }
}

/// The audit annotations of one policy. Different values of one key are joined.
struct PolicyAnnotations {
    private var values: [(key: String, values: [String])] = []

    mutating func add(_ annotation: (key: String, value: String)) {
        guard let index = values.firstIndex(where: { $0.key == annotation.key }) else {
            return values.append((annotation.key, [annotation.value]))
        }
        if !values[index].values.contains(annotation.value) { values[index].values.append(annotation.value) }
    }

    func all(_ policy: String) -> [(key: String, value: String)] {
        values.map { ("\(policy)/\($0.key)", $0.values.joined(separator: ", ")) }
    }
}

extension StatusError {
    fileprivate func withDetails(reason: String, causes: [String]) -> StatusError {
        var error = self
        error.status["reason"] = .string(reason)
        error.status["code"] = .int(Int64(Status.code(of: reason)))
        error.status["details", "causes"] = .array(causes.map { ["message": .string($0)] })
        return error
    }
}
