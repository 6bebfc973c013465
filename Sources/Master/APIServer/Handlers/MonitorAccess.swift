// Decides how much of the cluster's health a client may see. The answer never waits long for other masters, because
// monitors ask most urgently when there is no majority. Whoever may read `/metrics` may see details.
import API
import Access
import NIOCore
import NetHTTP
import Objects
import Synchronization

package enum MonitorAccess: Sendable {
    /// One word, as any client gets from `/healthz`.
    case summary
    case details
}

extension APIServer {
    private static let monitoringPath: String = "/metrics"
    /// A client whose right is not confirmed within this time gets the summary.
    private static let confirmationTimeMax: TimeAmount = .seconds(1)

    /// Calls `handler` once, on the event loop, or refuses credentials that are not valid. A token can be revoked, so
    /// it opens details only on a confirmed state.
    package func permitMonitor(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ handler: @escaping @Sendable (MonitorAccess) -> Void
    ) {
        let auditID: String = Self.auditID(request)
        guard let path = path(of: request) else { return response.send(Self.invalidPathResponse(auditID)) }
        var attributes: RequestAttributes = Self.attributes(path, .anonymous, request)
        (attributes.verb, attributes.path) = ("get", Self.monitoringPath)
        let credentials: Credentials = Self.credentials(request, path: path.path, now: Timestamp.nowSeconds())
        let local = Verdict(attributes, credentials, policy.access, objects.reader())
        let unauthorized: HTTPServerResponse = Self.errorResponse(Status.unauthorized(), auditID)
        if credentials.bearerToken == nil {
            guard let caller = local.caller else { return response.send(unauthorized) }
            if caller.name == UserInfo.anonymous.name { return handler(.summary) }
            if local.refusal == nil { return handler(.details) }
        }
        let isAnswered = AnswerFlag()
        let answer: @Sendable (MonitorAccess?) -> Void = { access in
            guard isAnswered.raise() else { return }
            if let access { handler(access) } else { response.send(unauthorized) }
        }
        let unconfirmed: MonitorAccess? = local.caller == nil ? nil : .summary
        if objects.store.outage != nil { return answer(unconfirmed) }
        let deadline: Scheduled<Void> = response.eventLoop.scheduleTask(in: Self.confirmationTimeMax) {
            answer(unconfirmed)
        }
        confirmRight(AccessClaim(attributes, credentials, knownRevision: nil), request, response) { refusal in
            deadline.cancel()
            guard let refusal else { return answer(.details) }
            answer(refusal.code == 401 ? nil : refusal.code == 403 ? .summary : unconfirmed)
        }
    }

    /// Passes on nil if the client has the right on a confirmed state.
    private func confirmRight(
        _ claim: AccessClaim, _ request: HTTPRequest, _ response: HTTPResponseWriter,
        _ done: @escaping @Sendable (StatusError?) -> Void
    ) {
        screen(claim, from: request.remoteHost, on: response.eventLoop) { [self] verdict in
            if let refusal = verdict.refusal { return done(refusal) }
            judge(claim, verdict.attributes.user, .confirmed, nil, response) { result in
                if case .failure(let refusal) = result { done(refusal) } else { done(nil) }
            }
        }
    }
}

private final class AnswerFlag: Sendable {
    private let isRaised: Atomic<Bool> = Atomic(false)

    /// True for the first call only.
    func raise() -> Bool { !isRaised.exchange(true, ordering: .relaxed) }
}
