// The audit events of one request. The trail starts once the user is known, and ends exactly once: with the response,
// or when the client disconnects. Authentication, authorization and admission add annotations to it.
import API
import NIOCore
import NetHTTP
import Objects
import Synchronization

/// A request whose answer is recorded.
struct AuditedRequest {
    let request: HTTPRequest
    let attributes: RequestAttributes
    let schema: SchemaTable
}

final class AuditTrail: Sendable {
    private struct State {
        var event: AuditEvent
        var hasResponseStarted = false
        var isEnded = false
    }

    /// Long-running requests. The start of their response gets an event of its own.
    private static let streamSubresources: Set<String> = ["log", "exec", "attach", "portforward", "proxy"]

    /// The audit policy's level and omitted stages for this request.
    private let decision: AuditDecision
    private let log: AuditLog
    private let state: Mutex<State>

    init(_ event: AuditEvent, _ decision: AuditDecision, _ log: AuditLog) {
        self.decision = decision
        self.log = log
        state = Mutex(State(event: event))
    }

    /// Ends the trail if the client disconnected before its request was complete.
    deinit { end() }

    /// Ends the trail without writing any event.
    func endWithoutEvent() { state.withLock { $0.isEnded = true } }

    /// Writes the request's first event, unless authentication failed. `then` is called when the request may continue;
    /// its argument is false if it must not.
    func begin(then: @escaping @Sendable (Bool) -> Void) {
        let isAuthenticated = state.withLock { $0.event.isAuthenticated }
        let isOmitted = !isAuthenticated || decision.omitted.contains(.received)
        if isOmitted { log.waitForRoom(then: then) } else { write(.received, then: then) }
    }

    /// Adds an audit annotation, unless the key already has a value.
    func annotate(_ key: String, _ value: String) {
        // A webhook's patch can hold parts of the body.
        if decision.level < .request, key.hasPrefix("patch.webhook.admission.k8s.io/") { return }
        state.withLock { state in
            if state.event.annotations[key] == nil { state.event.annotations[key] = value }
        }
    }

    /// Replaces the annotations of a provisional access decision by those of the final one.
    func revise(_ annotations: [String: String]) {
        state.withLock { state in
            let others = state.event.annotations.filter { !$0.key.hasPrefix("authorization.k8s.io/") }
            state.event.annotations = others.merging(annotations) { $1 }
        }
    }

    /// Records the complete response, and calls `send` as soon as the audit mode allows.
    func recordResponse(
        _ request: AuditedRequest, _ code: Int, _ contentType: String, _ body: ByteBuffer,
        send: @escaping @Sendable () -> Void
    ) {
        let responseBody = AuditBody(bytes: body, contentType: contentType, schema: request.schema)
        state.withLock { state in
            if decision.level == .requestResponse { state.event.response = limitingSize(responseBody, &state.event) }
        }
        recordResponseStart(request, code)
        end(then: send)
    }

    /// Stores the Status of the response, which is recorded at every audit level.
    func record(status: JSON) { state.withLock { $0.event.status = status } }

    /// Records a request that was rejected before it had an exchange. `send` sends the error response.
    func recordRefusal(_ error: StatusError, send: @escaping @Sendable () -> Void) {
        let isAuthenticated = state.withLock { state in
            state.event.code = error.code
            if state.event.isAuthenticated { state.event.status = error.status }
            return state.event.isAuthenticated
        }
        if isAuthenticated { return end(then: send) }
        // A request that failed authentication gets only a `ResponseStarted` event.
        state.withLock { $0.isEnded = true }
        write(.started) { _ in send() }
    }

    /// Records that the response headers are being sent. Watches and streams get a `ResponseStarted` event.
    func recordResponseStart(_ request: AuditedRequest, _ code: Int) {
        keepRequestBody(request)
        let isFirst = state.withLock { state -> Bool in
            state.event.code = code
            defer { state.hasResponseStarted = true }
            return !state.hasResponseStarted
        }
        let attributes = request.attributes
        if isFirst, attributes.verb == "watch" || Self.streamSubresources.contains(attributes.subresource) {
            write(.started)
        }
    }

    /// Ends the trail: the response is complete, or the client has disconnected. Only the first call has an effect.
    /// `status` is the code that was sent, or nil if there was no response.
    func end(status: Int? = nil, then: @escaping @Sendable () -> Void = {}) {
        let isFirst = state.withLock { state -> Bool in
            guard !state.isEnded else { return false }
            state.isEnded = true
            // The code is 0 while no response has been recorded.
            if state.event.code == 0, let status { state.event.code = status }
            if state.event.code == 0 {
                state.event.code = 200
                state.event.status = ["status": "Success", "message": "Connection closed early"]
            }
            return true
        }
        if isFirst { write(.complete) { _ in then() } } else { then() }
    }

    /// Ends the trail when the response is complete, whichever handler sends it. The response to an upgrade is
    /// complete when its stream begins, so that trail is left to the end of the stream.
    func endOnClose(_ response: HTTPResponseWriter) {
        response.onClose {
            let status: Int? = response.status
            if status != 101 { self.end(status: status) }
        }
    }

    /// Keeps the request's body if the audit level includes it. Also keeps it for a create or update, because the
    /// event's `objectRef` is completed from the body.
    private func keepRequestBody(_ request: AuditedRequest) {
        let httpRequest = request.request
        let needsBodyForObjectRef = ["create", "update"].contains(request.attributes.verb)
        if httpRequest.body.readableBytes == 0 || (decision.level < .request && !needsBodyForObjectRef) { return }
        let body = AuditBody(
            bytes: httpRequest.body, contentType: httpRequest.header("content-type"), schema: request.schema)
        state.withLock { $0.event.request = limitingSize(body, &$0.event) }
    }

    /// Returns the body, or nil if it is too large; the event is then marked as truncated.
    private func limitingSize(_ body: AuditBody, _ event: inout AuditEvent) -> AuditBody? {
        if body.bytes.readableBytes <= AuditBody.bytesMax { return body }
        event.annotations["audit.k8s.io/truncated"] = "true"
        return nil
    }

    private func write(_ stage: AuditStage, then: @escaping @Sendable (Bool) -> Void = { _ in }) {
        if decision.omitted.contains(stage) { return then(true) }
        let event = state.withLock { state -> AuditEvent in
            state.event.stage = stage
            state.event.stageAt = stage == .received ? state.event.receivedAt : Timestamp.nowSeconds()
            return state.event
        }
        log.add(event, then: then)
    }
}
