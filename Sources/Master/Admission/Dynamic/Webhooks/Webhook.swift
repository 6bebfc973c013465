// A webhook of a MutatingWebhookConfiguration or ValidatingWebhookConfiguration, compiled for matching and calling.
import API
import CEL
import Kinds

struct Webhook: Sendable {
    /// The name of the configuration that contains the webhook.
    let configuration: String
    let target: WebhookTarget
    let criteria: MatchCriteria
    private let conditions: MatchConditions
    let ignoresFailures: Bool
    /// Whether the webhook runs again if later webhooks or policies change the object.
    let allowsReinvocation: Bool
    private let allowsDryRun: Bool

    var name: String { target.name }

    /// All webhooks of a stored configuration.
    static func all(_ configuration: JSON) -> [Webhook] {
        (configuration["webhooks"]?.elements ?? []).enumerated().map { index, json in
            let identity = "\(configuration.uid)/\(configuration.resourceVersion)/\(index)"
            return Webhook(json, configuration: configuration.name, identity: identity)
        }
    }

    private init(_ json: JSON, configuration: String, identity: String) {
        self.configuration = configuration
        target = WebhookTarget(json, identity: identity)
        criteria = MatchCriteria(webhook: json)
        ignoresFailures = target.ignoresFailures
        allowsReinvocation = json["reinvocationPolicy"]?.string == "IfNeeded"
        allowsDryRun = ["None", "NoneOnDryRun"].contains(json["sideEffects"]?.string)
        conditions = MatchConditions(
            json["matchConditions"], AdmissionVariables.environment(hasParams: false), ignoresFailures: ignoresFailures)
    }

    /// The kind under which the webhook matches the request; nil if it is not to be called.
    func match(_ subject: AdmissionSubject, _ context: AdmissionContext) throws(StatusError) -> MatchedKind? {
        guard let match = criteria.match(subject.shape, name: subject.name, context.schema),
            try criteria.matchesSelectors(subject, context.reader)
        else { return nil }
        if conditions.isEmpty { return match }
        switch conditions.evaluate(context.bindings(subject, match)) {
        case .match: return match
        case .noMatch: return nil
        case .failed(let reason): throw Status.forbidden(subject.resource, subject.name, reason)
        }
    }

    /// The webhook's response to this request. If there is none yet, records the call and returns nil.
    func response(
        _ subject: AdmissionSubject, _ match: MatchedKind, _ context: AdmissionContext, isMutating: Bool
    ) throws(StatusError) -> Result<WebhookVerdict, WebhookFailure>? {
        if subject.isDryRun && !allowsDryRun {
            throw Status.badRequest("admission webhook \(Go.quote(name)) does not support dry run")
        }
        guard let version = target.version else {
            let reason = "webhook does not accept known AdmissionReview versions (v1, v1beta1)"
            return .failure(WebhookFailure("could not create admission objects: \(reason)"))
        }
        let call = WebhookCall(target, subject.review(match, context.schema))
        guard let answer = context.consultation.answer(to: call) else { return nil }
        return WebhookVerdict.read(answer, version: version, isMutating: isMutating)
    }

    func refusal(_ failure: WebhookFailure) -> StatusError {
        Status.internalError("failed calling webhook \(Go.quote(name)): \(failure.message)")
    }
}
