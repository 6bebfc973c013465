// An authorizer's decision, and the error that a denied client receives.
import API
import Objects

/// An authorizer's answer; `reason` goes into the Forbidden message when it is not empty.
package struct AuthorizationDecision: Sendable, Hashable {
    package enum Outcome: Sendable { case allowed, denied, noOpinion }
    package var outcome: Outcome
    package var reason: String
    /// The error of an authorizer that could not decide; empty if there was none.
    package var failure = ""
    package init(_ outcome: Outcome, reason: String = "", failure: String = "") {
        self.outcome = outcome
        self.reason = reason
        self.failure = failure
    }
}

/// Refusals of requests, worded as in Kubernetes.
package enum Refusals {
    /// The error for a request that was not allowed. If an authorizer failed, it might have allowed the request, so the
    /// client may retry.
    package static func refused(_ attributes: RequestAttributes, _ decision: AuthorizationDecision) -> StatusError {
        if decision.failure.isEmpty { return Status.forbidden(attributes, reason: decision.reason) }
        return Status.internalError("authorization of \(Go.quote(attributes.path)): \(decision.failure)")
    }
}
