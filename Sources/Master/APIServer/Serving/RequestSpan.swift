// The tracing span of one HTTP request, with a child span for the store. It exists only if a collector is configured,
// and is recorded when the response headers are sent.
import API
import KVCore
import NetHTTP
import Objects
import Tracing

struct RequestSpan: Sendable {
    private let tracer: Tracer
    /// The client's trace context; nil if it sent none.
    private let caller: TraceContext?
    private let requestContext: TraceContext
    private let began = Timestamp.nowSeconds()

    init(_ tracer: Tracer, _ request: HTTPRequest) {
        self.tracer = tracer
        caller = request.header("traceparent").flatMap { TraceContext(traceparent: $0) }
        requestContext = tracer.newContext(after: caller)
    }

    /// The trace context that a write passes to the pod that it creates. Only a client's own trace is passed on.
    var propagatedContext: TraceContext? { caller == nil || !requestContext.isSampled ? nil : requestContext }

    func end(_ exchange: Exchange, status: Int) {
        // The times and the revision of a write, and the UID of the pod that it created; nil for a read.
        let marks = exchange.times?.marks
        var context = requestContext
        // Makes the request that creates a pod the root of that pod's trace, which the kubelet can derive from the
        // pod's UID.
        if caller == nil, let pod = marks?.pod, let podContext = tracer.context(ofPod: pod, annotation: nil) {
            context = podContext
        }
        let attributes = exchange.attributes
        let target = attributes.isResourceRequest ? attributes.resource : attributes.path
        // The parent 0 marks a root span.
        tracer.record(
            Span(
                "\(attributes.verb) \(target)", context, parent: caller?.span ?? 0, kind: .server, start: began,
                end: Timestamp.nowSeconds(),
                attributes: [
                    ("http.request.method", .text(exchange.request.method)), ("url.path", .text(attributes.path)),
                    ("http.response.status_code", .number(Int64(status))), ("audit-id", .text(exchange.auditID)),
                    ("enduser.id", .text(attributes.user.name))
                ], failure: status >= 500 ? "status \(status)" : nil))
        guard let marks, let proposed = marks.proposed, let committed = marks.committed else { return }
        tracer.record(
            Span(
                "commit", tracer.newContext(after: context), parent: context.span, start: proposed, end: committed,
                attributes: [("tern.revision", .number(marks.revision.rawValue))]))
    }
}
