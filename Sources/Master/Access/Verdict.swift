// The result of authentication, impersonation and authorization for a request, with the facts for the audit log.
import API
import Objects

package struct Verdict: Sendable {
    /// The request's attributes, with the user after impersonation.
    package var attributes: RequestAttributes
    /// The user who authenticated; nil if the credentials were wrong.
    package var caller: UserInfo?
    var credentialAnnotations: [String: String] = [:]
    /// The Secret of a legacy token, if its last-used label needs an update.
    package var usedSecret: Identification.Secret?
    /// Warnings about the credentials, which the response carries.
    package var warnings: [String] = []
    var decision: AuthorizationDecision?
    /// The error for the client; nil if the request is allowed.
    package var refusal: StatusError?

    /// The audit annotations about the credentials and the authorization decision.
    package var annotations: [String: String] {
        guard let decision else { return credentialAnnotations }
        var all = credentialAnnotations
        all["authorization.k8s.io/decision"] = decision.outcome == .allowed ? "allow" : "forbid"
        all["authorization.k8s.io/reason"] = decision.reason
        return all
    }

    /// Rejects a request without authenticating or authorizing it.
    package init(refused request: RequestAttributes, _ error: StatusError) {
        attributes = request
        refusal = error
    }

    /// Authenticates and authorizes a request, using the objects in `reader`.
    package init(
        _ request: RequestAttributes, _ credentials: Credentials, _ access: AccessControl, _ reader: any ObjectReader
    ) {
        attributes = request
        do throws(StatusError) {
            let identification = try access.identify(credentials, reader: reader)
            caller = identification.user
            credentialAnnotations = identification.annotations
            usedSecret = identification.usedSecret
            warnings = identification.warnings
            // A refused impersonation leaves the request with its caller.
            attributes.user = identification.user
            attributes.user = try access.impersonate(identification.user, credentials, for: request, reader: reader)
        } catch {
            refusal = error
            return
        }
        let decision = access.authorize(attributes, reader: reader)
        self.decision = decision
        if decision.outcome != .allowed { refusal = Refusals.refused(attributes, decision) }
    }
}
