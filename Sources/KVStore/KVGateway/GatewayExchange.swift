// One JSON request and the gRPC call behind it. Responses are translated only when the client can accept them; until
// then they count against the service's limits for slow clients. Large responses are translated on another thread, so
// that they do not block the event loop.
import KVEtcd
import NIOCore
import NetGRPC
import Protobuf

/// Confined to the response's event loop.
final class GatewayExchange {
    /// A larger response is translated off the event loop.
    private static let largeBytes = 256 << 10

    private let route: GatewayRoute
    private let response: any PlainResponse
    private var call: GRPCLocalCall?
    /// The JSON response of a unary call, held back until the call's status is known.
    private var unaryBody: [UInt8]?
    private var hasSentHead = false
    /// Whether the exchange waits for a translation to finish, or for the client to read.
    private var isPaused = false

    init(_ route: GatewayRoute, _ response: any PlainResponse) {
        self.route = route
        self.response = response
    }

    /// Starts the in-process gRPC call with the request's messages, which are already protobuf.
    func begin(_ request: PlainRequest, _ messages: [[UInt8]], _ service: any GRPCService) {
        // The closure is called when the call has a response or its final status ready.
        let call = GRPCLocalCall(
            path: route.call, clientCertificate: request.clientCertificate, eventLoop: response.eventLoop
        ) { self.forwardResponses() }
        self.call = call
        let boundSelf = NIOLoopBound(self, eventLoop: response.eventLoop)
        response.onClose { boundSelf.value.close() }
        call.begin(service, messages)
    }

    private func close() {
        call?.cancel()
        call = nil
    }

    /// Forwards the call's pending responses to the client. Called whenever there may be more, or room for more.
    private func forwardResponses() {
        // Stops when the call has ended (`call` is nil), without waiting for the client to read the rest.
        while !isPaused, call != nil {
            guard response.isWritable else { return waitForClient() }
            guard let answer = call?.next() else { return }
            switch answer {
            case .message(let bytes): translate(bytes)
            case .end(let status): end(status)
            }
        }
    }

    private func waitForClient() {
        isPaused = true
        let boundSelf = NIOLoopBound(self, eventLoop: response.eventLoop)
        response.onWritable { boundSelf.value.resume() }
    }

    private func resume() {
        isPaused = false
        forwardResponses()
    }

    private func translate(_ message: [UInt8]) {
        guard message.count > Self.largeBytes else { return deliver(route.text(message)) }
        isPaused = true
        let boundSelf = NIOLoopBound(self, eventLoop: response.eventLoop)
        route.translate(message, completingOn: response.eventLoop) { text in
            boundSelf.value.deliver(text)
            boundSelf.value.resume()
        }
    }

    /// Sends a translated message of a stream as one line of JSON, or keeps a unary response until `end`.
    private func deliver(_ translated: Result<[UInt8], ProtobufError>) {
        switch translated {
        case .success(let text) where route.isStream:
            sendHeadOnce()
            response.write(Array(#"{"result":"#.utf8) + text + Array("}\n".utf8))
        case .success(let text): unaryBody = text
        case .failure(let error):
            call?.cancel()
            end(GRPCStatus(.internal, "the answer cannot be translated: \(error)"))
        }
    }

    private func sendHeadOnce() {
        guard !hasSentHead else { return }
        hasSentHead = true
        response.begin(status: 200, contentType: GatewayError.contentType)
    }

    private func end(_ status: GRPCStatus) {
        call = nil
        guard status.code == .ok else {
            guard hasSentHead else { return response.send(GatewayError.answer(status)) }
            response.write(GatewayError.streamTrailer(status) + [UInt8(ascii: "\n")])
            return response.end()
        }
        guard !route.isStream else {
            sendHeadOnce()
            return response.end()
        }
        response.send(
            PlainAnswer(status: 200, contentType: GatewayError.contentType, body: unaryBody ?? Array("{}".utf8)))
    }
}

extension GatewayRoute {
    /// Converts a protobuf response of the service to JSON.
    fileprivate func text(_ message: [UInt8]) -> Result<[UInt8], ProtobufError> {
        do throws(ProtobufError) { return .success(try EtcdSchema.table.text(message, response)) } catch {
            return .failure(error)
        }
    }

    /// Converts a response to JSON on another thread. `done` is called on the event loop.
    fileprivate func translate(
        _ message: [UInt8], completingOn eventLoop: any EventLoop,
        _ done: @escaping @Sendable (Result<[UInt8], ProtobufError>) -> Void
    ) {
        Task {
            let text = text(message)
            eventLoop.execute { done(text) }
        }
    }
}
