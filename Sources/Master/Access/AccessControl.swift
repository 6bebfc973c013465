// The entry point for authentication, impersonation and authorization of requests. The checks are synchronous. If one
// needs a webhook's response, `consulted` fetches it and repeats the check.
import API
import Objects

package struct AccessControl: Sendable {
    package let authenticator: Authenticator
    package let authorizer: Authorizer
    private let impersonation: Impersonation

    package init(authenticator: Authenticator, authorizer: Authorizer) {
        self.authenticator = authenticator
        self.authorizer = authorizer
        impersonation = Impersonation(authorizer: authorizer)
    }

    package var asksWebhooks: Bool { authorizer.chain?.asksWebhooks ?? false }

    package func identify(
        _ credentials: Credentials, reader: any ObjectReader
    ) throws(StatusError) -> Identification {
        var owner = try authenticator.identify(credentials, reader: reader)
        // Take the user's UID from the certificate, unless a front proxy supplies the user in headers.
        if let shown = credentials.certificate, !shown.userIDs.isEmpty, credentials.proxy == nil {
            guard shown.userIDs.count == 1, !shown.userIDs[0].isEmpty else { throw Status.unauthorized() }
            owner.user.uid = shown.userIDs[0]
        }
        return owner
    }

    package func impersonate(
        _ caller: UserInfo, _ credentials: Credentials, for request: RequestAttributes?, reader: any ObjectReader
    ) throws(StatusError) -> UserInfo {
        try impersonation.user(caller, credentials.impersonation, for: request, reader: reader)
    }

    package func refresh(_ credentials: Credentials, _ done: @escaping @Sendable () -> Void) {
        authenticator.refresh(credentials, done)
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
    package func consulted<Value: Sendable>(
        by consultation: AccessConsultation, _ work: () throws(StatusError) -> Value
    ) async throws(StatusError) -> Value {
        if !asksWebhooks { return try work() }
        while true {
            let result = consultation.during { Result { () throws(StatusError) in try work() } }
            if await !consultation.settle() { return try result.get() }
        }
    }

    /// Runs async `work`, and repeats it until the authorization webhooks that it needs have answered.
    package func consulted<Value: Sendable>(
        waiting work: () async throws(StatusError) -> Value
    ) async throws(StatusError) -> Value {
        if !asksWebhooks { return try await work() }
        let consultation = AccessConsultation()
        while true {
            let result: Result<Value, StatusError> = await AccessConsultation.$current.withValue(consultation) {
                do throws(StatusError) { return .success(try await work()) } catch { return .failure(error) }
            }
            if await !consultation.settle() { return try result.get() }
        }
    }
}
