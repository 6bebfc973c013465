// Authorization and auditing for paths that another service in this process serves. They use the rules for non-resource
// URLs, like the API server's own paths.
import API
import Access
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    /// Calls `answer` on the event loop if the client has a right to the request's path; refuses the request otherwise.
    /// The audit log gets the status of the answer.
    package func permit(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ answer: @escaping @Sendable () -> Void
    ) {
        if let known = request.context as? Admitted { return begin(known.audit, nil, "", response, answer) }
        let auditID = Self.auditID(request)
        guard let path = path(of: request) else { return response.send(Self.badPath(auditID)) }
        let attributes = Self.attributes(path, .anonymous, request)
        judge(request, attributes, auditID, on: response.eventLoop) { [self] verdict, audit in
            guard let audit, let refusal = verdict.refusal else {
                return begin(audit, verdict.refusal, auditID, response, answer)
            }
            audit.refused(refusal) { response.send(Self.answer(refusal, auditID)) }
        }
    }

    /// Audits a request to a path that needs no authorization, and calls `answer` on the event loop. The request is
    /// refused only if the audit log cannot record it.
    package func record(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ answer: @escaping @Sendable () -> Void
    ) {
        if let known = request.context as? Admitted { return begin(known.audit, nil, "", response, answer) }
        guard let audits, let path = path(of: request) else { return answer() }
        let (auditID, now) = (Self.auditID(request), Timestamp.nowSeconds())
        var subject = AuditSubject(attributes: Self.attributes(path, .anonymous, request), annotations: [:])
        do throws(StatusError) {
            let credentials = Self.credentials(request, path: path.path, now: now)
            let owner = try policy.access.identify(credentials, reader: objects.reader())
            (subject.caller, subject.annotations) = (owner.user, owner.annotations)
            subject.attributes.user = owner.user
        } catch {
            // Wrong credentials: the event has no user.
            subject.caller = nil
        }
        let eventLoop = response.eventLoop
        audits.open(request, subject, auditID: auditID, receivedAt: now) { [self] trail, refusal in
            if eventLoop.inEventLoop { return begin(trail, refusal, auditID, response, answer) }
            eventLoop.execute { self.begin(trail, refusal, auditID, response, answer) }
        }
    }

    private func begin(
        _ audit: AuditTrail?, _ refusal: StatusError?, _ auditID: String, _ response: HTTPResponseWriter,
        _ answer: () -> Void
    ) {
        audit?.follow(response)
        if let refusal { response.send(Self.answer(refusal, auditID)) } else { answer() }
    }
}
