// The interface between a server and its service: the server knows nothing about the content.
import NIOCore

/// Answers requests. One object serves all connections of a server.
package protocol HTTPService: Sendable {
    /// Called on the connection's event loop when a request's head has arrived and its body has not. `decide` must be
    /// called once, now or later, from any thread; until then only a small part of the body is kept.
    func admit(
        _ head: HTTPRequest, on eventLoop: any EventLoop, _ decide: @escaping @Sendable (HTTPAdmission) -> Void)
    /// Whether `respond` gets this request's body as a stream, as soon as the head is admitted. Called on the event
    /// loop before `admit`. A streamed body has no size limit, because only a little of it is buffered.
    func streamsBody(of head: HTTPRequest) -> Bool
    /// Called on the connection's event loop when the whole request has arrived. It must not block. The response may be
    /// given now or later, from any thread, through `response`.
    func respond(to request: HTTPRequest, _ response: HTTPResponseWriter)
}

extension HTTPService {
    package func streamsBody(of head: HTTPRequest) -> Bool { false }

    /// Admits every request, and charges its body to the peer's address.
    package func admit(
        _ head: HTTPRequest, on eventLoop: any EventLoop, _ decide: @escaping @Sendable (HTTPAdmission) -> Void
    ) {
        decide(.admitted(party: head.remoteHost))
    }
}

/// A service's decision on the head of a request.
package enum HTTPAdmission: Sendable {
    /// The request is admitted. Its body counts against the memory share of `party` (a user or a host), and `context`
    /// is attached to the request.
    case admitted(party: String, context: (any Sendable)? = nil)
    /// The response to send; the body is dropped.
    case refused(HTTPServerResponse)
}

/// A request context that is notified if the server refuses the request after admission.
package protocol HTTPAdmittedContext: Sendable {
    /// The server itself refuses the request, with this status: its body is too large, too slow or over budget.
    func refused(status: Int)
}

/// A service made of a closure.
package struct HTTPClosureService: HTTPService {
    private let closure: @Sendable (HTTPRequest, HTTPResponseWriter) -> Void

    package init(_ closure: @escaping @Sendable (HTTPRequest, HTTPResponseWriter) -> Void) { self.closure = closure }

    package func respond(to request: HTTPRequest, _ response: HTTPResponseWriter) { closure(request, response) }
}
