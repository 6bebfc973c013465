// Runs the admission webhooks and policies of one request. It does no I/O: it stops at the first webhook whose response
// is missing, and runs again from the start once that response has arrived (see `Consultation`).
import API
import Kinds

package struct DynamicAdmission: Sendable {
    let choice: AdmissionRegistry.Choice
    let context: AdmissionContext
    package var notes = AdmissionNotes()
    private var policies = Reinvocation()
    private var webhooks = Reinvocation()

    package init(_ choice: AdmissionRegistry.Choice, _ context: AdmissionContext) {
        self.choice = choice
        self.context = context
    }

    /// Runs the mutating policies and then the mutating webhooks, and returns whether the object changed. `isAgain`
    /// marks the second pass after such a change, which runs only those with `reinvocationPolicy: IfNeeded`.
    package mutating func mutate(_ subject: inout AdmissionSubject, isAgain: Bool = false) throws(StatusError) -> Bool {
        let before = subject.object
        if !choice.mutatingPolicies.isEmpty {
            policies.begin(subject.object, isAgain: isAgain)
            try applyPolicies(&subject, isAgain: isAgain)
            policies.output = subject.object
        }
        if !choice.mutatingWebhooks.isEmpty {
            webhooks.begin(subject.object, isAgain: isAgain)
            for (index, webhook) in choice.mutatingWebhooks.enumerated() {
                try call(webhook, index, &subject, isAgain: isAgain)
            }
            webhooks.output = subject.object
        }
        return subject.object != before
    }

    package mutating func validate(_ subject: AdmissionSubject) throws(StatusError) {
        try validateByPolicies(subject)
        try validateByWebhooks(subject)
    }
}

/// Decides which mutating webhooks or policies run a second time.
private struct Reinvocation: Sendable {
    /// The object as the last webhook or policy of the previous pass left it.
    var output: JSON?
    /// The webhooks or policies that run again if another one changes the object.
    private var candidates: Set<String> = []
    /// The webhooks or policies that run in the second pass.
    private var due: Set<String> = []

    mutating func begin(_ object: JSON, isAgain: Bool) {
        if isAgain && object != output { noteChange() }
    }

    func skips(_ id: String, isAgain: Bool) -> Bool { isAgain && !due.contains(id) }

    mutating func noteChange() {
        due.formUnion(candidates)
        candidates = []
    }

    mutating func noteCall(_ id: String, hasChanged: Bool, isReinvoked: Bool) {
        if hasChanged { noteChange() }
        if isReinvoked { candidates.insert(id) }
    }
}

// Mutating admission.
extension DynamicAdmission {
    private mutating func call(
        _ webhook: Webhook, _ index: Int, _ subject: inout AdmissionSubject, isAgain: Bool
    ) throws(StatusError) {
        guard let match = try webhook.match(subject, context) else { return }
        let id = webhook.target.identity
        if webhooks.skips(id, isAgain: isAgain) { return }
        guard let answer = try webhook.ask(subject, match, context, isMutating: true) else {
            throw Consultation.pause
        }
        let before = subject.object
        switch answer {
        case .success(let verdict):
            notes.add(verdict, by: webhook)
            if !verdict.isAllowed { throw verdict.refusal(by: webhook.name) }
            if let patch = verdict.patch { try apply(patch, by: webhook, match, &subject) }
        case .failure(let failure):
            guard webhook.ignoresFailures else { throw webhook.refusal(failure) }
            let key = "failed-open.mutation.webhook.admission.k8s.io/round_\(isAgain ? 1 : 0)_index_\(index)"
            notes.annotations.append((key, webhook.name))
        }
        webhooks.noteCall(id, hasChanged: subject.object != before, isReinvoked: webhook.isReinvoked)
    }

    private func apply(
        _ patch: JSON, by webhook: Webhook, _ match: MatchedKind, _ subject: inout AdmissionSubject
    ) throws(StatusError) {
        if subject.object.isNull {
            throw Status.internalError(
                "admission webhook \(Go.quote(webhook.name)) attempted to modify the object, which is not supported "
                    + "for this operation")
        }
        let seen = KindConversion.converted(subject.object, to: match.kind, context.schema)
        do throws(EvaluationError) {
            guard let patched = try MutatedObject.patched(seen, patch) else {
                throw EvaluationError("testing value of a patch operation failed")
            }
            let decoded = try MutatedObject.decoded(patched, match.kind, context.schema)
            subject.object = KindConversion.converted(decoded, to: subject.kind, context.schema)
        } catch {
            throw Status.internalError("admission webhook \(Go.quote(webhook.name)): \(error.message)")
        }
    }

    private struct Invocation {
        var policy: MutatingPolicy
        var binding: PolicyBinding
        var match: MatchedKind
        var params: JSON?

        var id: String { "\(policy.head.name)/\(binding.name)/\(params?.namespace ?? "")/\(params?.name ?? "")" }
    }

    /// Lists the matching combinations of policy, binding and parameters. Matching is finished before any policy
    /// changes the object.
    private func invocations(_ subject: AdmissionSubject, _ errors: inout PolicyErrors) -> [Invocation] {
        var found: [Invocation] = []
        for policy in choice.mutatingPolicies {
            let match: MatchedKind?
            do throws(StatusError) { match = try policy.head.match(subject, context) } catch {
                errors.add(policy.head, nil, "failed to configure policy: \(error.message)")
                continue
            }
            guard let match else { continue }
            for binding in policy.bindings {
                found += errors.parameters(policy.head, binding, subject, context).map {
                    Invocation(policy: policy, binding: binding, match: match, params: $0)
                }
            }
        }
        return found
    }

    private mutating func applyPolicies(_ subject: inout AdmissionSubject, isAgain: Bool) throws(StatusError) {
        var errors = PolicyErrors()
        let invocations = invocations(subject, &errors)
        let namespace = invocations.isEmpty ? nil : try context.namespace(of: subject)
        for one in invocations where !subject.object.isNull {
            let head = one.policy.head
            if !errors.conditionsHold(head, one.binding, subject, one.match, one.params, context)
                || policies.skips(one.id, isAgain: isAgain)
            {
                continue
            }
            let made = one.policy.mutated(subject, one.match, params: one.params, namespace: namespace, context)
            for error in made.errors { errors.add(head, one.binding, error, reason: "Invalid") }
            let changed = KindConversion.converted(made.object, to: subject.kind, context.schema)
            let hasChanged = changed != subject.object
            subject.object = changed
            policies.noteCall(one.id, hasChanged: hasChanged, isReinvoked: one.policy.isReinvoked)
        }
        if let refusal = errors.refusal(subject) { throw refusal }
    }
}

// Validating admission.
extension DynamicAdmission {
    /// Runs the validating webhooks. All missing responses are requested in one round, so that the calls are
    /// concurrent.
    private mutating func validateByWebhooks(_ subject: AdmissionSubject) throws(StatusError) {
        var answers: [(webhook: Webhook, answer: Result<WebhookVerdict, WebhookFailure>)] = []
        var isComplete = true
        for webhook in choice.validatingWebhooks {
            guard let match = try webhook.match(subject, context) else { continue }
            if let answer = try webhook.ask(subject, match, context, isMutating: false) {
                answers.append((webhook, answer))
            } else {
                isComplete = false
            }
        }
        if !isComplete { throw Consultation.pause }
        var refusal: StatusError?
        for (index, (webhook, answer)) in answers.enumerated() {
            switch answer {
            case .success(let verdict):
                notes.add(verdict, by: webhook)
                if !verdict.isAllowed { refusal = refusal ?? verdict.refusal(by: webhook.name) }
            case .failure(let failure):
                if !webhook.ignoresFailures { refusal = refusal ?? webhook.refusal(failure) }
                let key = "failed-open.validating.webhook.admission.k8s.io/round_0_index_\(index)"
                if webhook.ignoresFailures { notes.annotations.append((key, webhook.name)) }
            }
        }
        if let refusal { throw refusal }
    }

    private mutating func validateByPolicies(_ subject: AdmissionSubject) throws(StatusError) {
        var denials = PolicyDenials()
        for policy in choice.validatingPolicies {
            let match: MatchedKind?
            do throws(StatusError) { match = try policy.head.match(subject, context) } catch {
                denials.misconfigured(policy.head, nil, error.message)
                continue
            }
            guard let match else { continue }
            var annotations = PolicyAnnotations()
            for binding in policy.bindings {
                let parameters: [JSON?]
                do throws(EvaluationError) {
                    parameters = try binding.effective(policy.head, subject, context)
                } catch {
                    denials.misconfigured(policy.head, binding, error.message)
                    continue
                }
                if parameters.isEmpty { continue }
                let namespace = try context.namespace(of: subject)
                for params in parameters {
                    let result = policy.evaluate(subject, match, params: params, namespace: namespace, context)
                    denials.add(result, policy.head, binding, &notes)
                    for annotation in result.annotations { annotations.add(annotation) }
                }
            }
            notes.annotations += annotations.all(policy.head.name)
        }
        if let refusal = denials.refusal(subject) { throw refusal }
    }
}

extension AdmissionNotes {
    mutating func add(_ verdict: WebhookVerdict, by webhook: Webhook) {
        warnings += verdict.warnings
        for (key, value) in verdict.annotations.sorted(by: { $0.key < $1.key }) {
            annotations.append(("\(webhook.name)/\(key)", value))
        }
    }
}
