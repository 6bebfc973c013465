// The entry point for authentication, impersonation and authorization of requests. The checks are synchronous. If one
// needs a webhook's response, `runWithWebhooks` fetches it and repeats the check.
import API
import Objects

package final class AccessControl: Sendable {
    package let authenticator: Authenticator
    package let authorizer: Authorizer
    private let impersonation: Impersonation

    package init(authenticator: Authenticator, authorizer: Authorizer) {
        self.authenticator = authenticator
        self.authorizer = authorizer
        impersonation = Impersonation(authorizer: authorizer)
    }

    package var hasWebhooks: Bool { authorizer.chain?.hasWebhooks ?? false }

    /// The user who sent the request, before impersonation. Throws 401 for invalid credentials.
    package func identify(
        _ credentials: Credentials, reader: any ObjectReader
    ) throws(StatusError) -> Identification {
        var identification = try authenticator.identify(credentials, reader: reader)
        // Take the user's UID from the certificate, unless a front proxy supplies the user in headers.
        if let certificate = credentials.certificate, !certificate.userIDs.isEmpty, credentials.proxy == nil {
            guard certificate.userIDs.count == 1, !certificate.userIDs[0].isEmpty else { throw Status.unauthorized() }
            identification.user.uid = certificate.userIDs[0]
        }
        return identification
    }

    /// The user that the `Impersonate-*` headers name, or `caller` if there are none. Throws if that is not permitted.
    package func impersonate(
        _ caller: UserInfo, _ credentials: Credentials, for request: RequestAttributes?, reader: any ObjectReader
    ) throws(StatusError) -> UserInfo {
        try impersonation.user(caller, credentials.impersonation, for: request, reader: reader)
    }

    /// Fetches the OpenID Connect keys that the bearer token needs, if any. `done` is called when `identify` is worth
    /// trying again.
    package func refreshIssuerKeys(_ credentials: Credentials, _ done: @escaping @Sendable () -> Void) {
        authenticator.refreshIssuerKeys(credentials, done)
    }

    package func authorize(_ attributes: RequestAttributes, reader: any ObjectReader) -> AuthorizationDecision {
        authorizer.authorize(attributes, reader: reader)
    }

    /// The user, after impersonation.
    package func authenticate(_ credentials: Credentials, reader: any ObjectReader) throws(StatusError) -> UserInfo {
        try impersonate(try identify(credentials, reader: reader).user, credentials, for: nil, reader: reader)
    }
}

extension AccessControl {
    /// Runs `work`, which makes authorization checks, and repeats it until all webhook responses that it needs are
    /// available.
    package func runWithWebhooks<Value: Sendable>(
        using consultation: AccessConsultation, _ work: () throws(StatusError) -> Value
    ) async throws(StatusError) -> Value {
        if !hasWebhooks { return try work() }
        while true {
            let result = consultation.during { Result { () throws(StatusError) in try work() } }
            if await !consultation.sendPendingQueries() { return try result.get() }
        }
    }

    /// Runs async `work`, and repeats it until the authorization webhooks that it needs have answered.
    package func runWithWebhooks<Value: Sendable>(
        waiting work: () async throws(StatusError) -> Value
    ) async throws(StatusError) -> Value {
        if !hasWebhooks { return try await work() }
        let consultation = AccessConsultation()
        while true {
            let result: Result<Value, StatusError> = await AccessConsultation.$current.withValue(consultation) {
                do throws(StatusError) { return .success(try await work()) } catch { return .failure(error) }
            }
            if await !consultation.sendPendingQueries() { return try result.get() }
        }
    }
}
