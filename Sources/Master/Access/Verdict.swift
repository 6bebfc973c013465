// The result of authentication, impersonation and authorization for a request, with the facts for the audit log.
import API
import Objects

package struct Verdict: Sendable {
    /// The request's attributes, with the user after impersonation.
    package var attributes: RequestAttributes
    /// The user who authenticated; nil if the credentials were wrong.
    package var caller: UserInfo?
    var credentialFacts: [String: String] = [:]
    package var usedSecret: Identification.Secret?
    var decision: AuthorizationDecision?
    /// The error for the client; nil if the request is allowed.
    package var refusal: StatusError?

    package var annotations: [String: String] {
        guard let decision else { return credentialFacts }
        var all = credentialFacts
        all["authorization.k8s.io/decision"] = decision.outcome == .allowed ? "allow" : "forbid"
        all["authorization.k8s.io/reason"] = decision.reason
        return all
    }

    /// Rejects a request without authenticating or authorizing it.
    package init(refused asked: RequestAttributes, _ error: StatusError) {
        attributes = asked
        refusal = error
    }

    /// Authenticates and authorizes a request, using the objects in `reader`.
    package init(
        _ asked: RequestAttributes, _ credentials: Credentials, _ access: AccessControl, _ reader: any ObjectReader
    ) {
        attributes = asked
        do throws(StatusError) {
            let owner = try access.identify(credentials, reader: reader)
            caller = owner.user
            credentialFacts = owner.annotations
            usedSecret = owner.usedSecret
            attributes.user = try access.impersonate(owner.user, credentials, for: asked, reader: reader)
        } catch {
            refusal = error
            return
        }
        let decision = access.authorize(attributes, reader: reader)
        self.decision = decision
        if decision.outcome != .allowed { refusal = Refusals.refused(attributes, decision) }
    }
}
