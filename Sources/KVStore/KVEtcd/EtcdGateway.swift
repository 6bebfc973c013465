// The protocol for non-gRPC front ends of the store, such as JSON over HTTP. A gateway only translates: every call
// still goes through `EtcdService`, with its permissions, limits and metrics.
import NIOCore
import NetGRPC
import NetHTTP

/// Serves `PlainRequest`s, the HTTP requests on a client port that are not gRPC calls.
package protocol EtcdGateway: Sendable {
    /// Called on the response's event loop. Returns false, without responding, if the request is not for this gateway.
    func answer(_ request: PlainRequest, by service: any GRPCService) -> Bool
}

extension PlainRequest {
    /// A request over HTTP/1.1.
    init(_ request: HTTPRequest, _ response: HTTPResponseWriter) {
        self.init(
            method: request.method, target: request.target, origin: request.header("origin"),
            body: Array(request.body.readableBytesView), clientCertificate: request.clientCertificate,
            response: WriterResponse(writer: response))
    }
}

/// Adapts the HTTP/1.1 server's response writer to `PlainResponse`, which is independent of the HTTP version.
private struct WriterResponse: PlainResponse {
    let writer: HTTPResponseWriter
    var eventLoop: any EventLoop { writer.eventLoop }

    func send(_ answer: PlainAnswer) {
        writer.send(
            status: answer.status, headers: [("content-type", answer.contentType)], body: ByteBuffer(bytes: answer.body)
        )
    }

    func begin(status: Int, contentType: String) {
        writer.sendHead(status: status, headers: [("content-type", contentType)])
    }

    func write(_ bytes: [UInt8]) { writer.write(ByteBuffer(bytes: bytes)) }
    func end() { writer.end() }
    var isWritable: Bool { writer.isWritable }
    func onWritable(_ f: @escaping @Sendable () -> Void) { writer.onWritable(f) }
    func onClose(_ f: @escaping @Sendable () -> Void) { writer.onClose(f) }
}
