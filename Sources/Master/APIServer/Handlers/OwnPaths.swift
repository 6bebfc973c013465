// Authorization and auditing for paths that another service in this process serves. They use the rules for non-resource
// URLs, like the API server's own paths.
import API
import Access
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    /// Calls `handler` on the event loop if the client has a right to the request's path; refuses the request
    /// otherwise. The audit log gets the status of the answer.
    package func permit(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ handler: @escaping @Sendable () -> Void
    ) {
        // A request with a body was already screened, by `admit`, before its body was read.
        if let admitted = request.context as? Admitted { return judge(admitted, response, handler) }
        let auditID = Self.auditID(request)
        guard let path = path(of: request) else { return response.send(Self.invalidPathResponse(auditID)) }
        let attributes = Self.attributes(path, .anonymous, request)
        checkAccess(request, attributes, auditID, on: response.eventLoop) { [self] verdict, claim, audit in
            guard let refusal = verdict.refusal else {
                let admitted = Admitted(
                    path: path, attributes: verdict.attributes, auditID: auditID, audit: audit, claim: claim)
                return judge(admitted, response, handler)
            }
            guard let audit else { return response.send(Self.errorResponse(refusal, auditID)) }
            audit.recordRefusal(refusal) { response.send(Self.errorResponse(refusal, auditID)) }
        }
    }

    private func judge(
        _ admitted: Admitted, _ response: HTTPResponseWriter, _ handler: @escaping @Sendable () -> Void
    ) {
        admitted.audit?.endOnClose(response)
        let user = admitted.attributes.user
        // These paths need the state only for the client's rights. So `system:masters` can repair a lone master.
        let need: StateNeed = admitted.claim.isIrrevocable(for: user) ? .local : StateNeed(admitted.path) { _ in nil }
        judge(admitted.claim, user, need, admitted.audit, response) { result in
            switch result {
            case .success: handler()
            case .failure(let refusal): response.send(Self.errorResponse(refusal, admitted.auditID))
            }
        }
    }

    /// Audits a request to a path that needs no authorization, and calls `handler` on the event loop. The request is
    /// refused only if the audit log cannot record it.
    package func record(
        _ request: HTTPRequest, _ response: HTTPResponseWriter, _ handler: @escaping @Sendable () -> Void
    ) {
        if let admitted = request.context as? Admitted {
            return proceedOrRefuse(admitted.audit, nil, "", response, handler)
        }
        guard let auditLog, let path = path(of: request) else { return handler() }
        let (auditID, now) = (Self.auditID(request), Timestamp.nowSeconds())
        var subject = AuditSubject(attributes: Self.attributes(path, .anonymous, request), annotations: [:])
        do throws(StatusError) {
            let credentials = Self.credentials(request, path: path.path, now: now)
            let identity = try policy.access.identify(credentials, reader: objects.reader())
            (subject.caller, subject.annotations) = (identity.user, identity.annotations)
            subject.attributes.user = identity.user
        } catch {
            // Wrong credentials: the event has no user.
            subject.caller = nil
        }
        let eventLoop = response.eventLoop
        auditLog.open(request, subject, auditID: auditID, receivedAt: now) { [self] trail, refusal in
            if eventLoop.inEventLoop { return proceedOrRefuse(trail, refusal, auditID, response, handler) }
            eventLoop.execute { self.proceedOrRefuse(trail, refusal, auditID, response, handler) }
        }
    }

    /// Sends `refusal` if there is one, and calls `handler` otherwise. `auditID` is needed only for a refusal.
    private func proceedOrRefuse(
        _ audit: AuditTrail?, _ refusal: StatusError?, _ auditID: String, _ response: HTTPResponseWriter,
        _ handler: () -> Void
    ) {
        audit?.endOnClose(response)
        if let refusal { response.send(Self.errorResponse(refusal, auditID)) } else { handler() }
    }
}
