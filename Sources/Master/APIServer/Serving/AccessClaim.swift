// What is needed to authenticate and authorize a request again, on a newer state.
import Access
import KVCore
import Objects

final class AccessClaim: Sendable {
    /// The user in these attributes is ignored.
    let attributes: RequestAttributes
    let credentials: Credentials
    /// Keeps the responses of authorization webhooks, so that no query is sent twice.
    let consultation: AccessConsultation = AccessConsultation()
    /// The revision that was confirmed before the first decision. If it is still the newest, that decision stands.
    let knownRevision: Revision?

    init(_ attributes: RequestAttributes, _ credentials: Credentials, knownRevision: Revision?) {
        self.attributes = attributes
        self.credentials = credentials
        self.knownRevision = knownRevision
    }

    /// Whether no stored object can take away the rights of `user`, who was authenticated by these credentials.
    func isIrrevocable(for user: UserInfo) -> Bool {
        credentials.bearerToken == nil && user.groups.contains("system:masters") && credentials.impersonation.isEmpty
    }
}
