// One HTTP/2 stream of the HTTP server: it passes one request to the service and sends exactly one response. `NetHTTP2`
// does framing and flow control. Confined to its event loop.
import NIOCore
import NIOHPACK
import NetHTTP2

final class HTTP2ServerStream: HTTP2StreamHandler {
    private enum State {
        /// The request is arriving, or waits for the service's decision about its head.
        case receiving
        /// The service has the request, and has sent nothing yet.
        case serving
        /// The head of a streamed response was sent.
        case streaming
        case ended
    }

    private let stream: HTTP2Stream
    private let connection: HTTP2ServerConnection
    private var state = State.receiving
    /// The request, until it is passed to the service or refused.
    private var request: HTTPRequest?
    /// The arriving body; nil if the request has none, and after it was handed over completely or dropped.
    private var body: IncomingBody?
    /// The time at which a request that is still incomplete gets a 408.
    private(set) var bodyDeadline: NIODeadline?
    /// The bytes of the body that `content-length` announced and that have not arrived.
    private var remainingBodyBytes: Int?
    private var isRequestComplete = false
    /// The bytes that arrived after the body was dropped.
    private var discardedBytes = 0
    private var isHeadRequest = false
    private var writer: HTTPResponseWriter?
    /// Resets the stream if the client is still sending some time after the response has ended.
    private var lingerTimer: Scheduled<Void>?
    /// When the request arrived; nil once its response has turned out to be a stream without a known end.
    private(set) var unfinishedSince: NIODeadline? = .now()

    init(_ stream: HTTP2Stream, _ connection: HTTP2ServerConnection) {
        self.stream = stream
        self.connection = connection
    }

    private var shared: SharedServerState { connection.state.shared }

    // MARK: The request

    /// Validates the request head. If a body follows, asks the service to admit the request.
    func begin(_ fields: HPACKHeaders) {
        guard let head = HTTP2RequestHead(fields) else { return stream.reset(.protocolError) }
        guard
            let request = connection.state.makeRequest(
                method: head.method, target: head.target, headers: head.headers, version: 2)
        else { return refuse(.badTarget) }
        self.request = request
        isHeadRequest = head.method == "HEAD"
        remainingBodyBytes = head.contentLength
        // The request has no body. The connection calls `inputEnded` next, which serves it.
        if stream.isInputEnded { return }
        let isStreamed = shared.service.streamsBody(of: request)
        guard isStreamed || (head.contentLength ?? 0) <= shared.configuration.requestBytesMax else {
            return refuse(shared.configuration.bodyTooLarge)
        }
        bodyDeadline = .now() + shared.configuration.bodyTimeout
        let body = IncomingBody(shared: shared, host: request.remoteHost, isStreamed: isStreamed)
        self.body = body
        body.onDecision = { [self] in
            if let response = self.body?.refusal { return refuse(response) }
            if isRequestComplete || isStreamed { serve() }
        }
        body.requestAdmission(request, connection.eventLoop)
    }

    func received(_ bytes: ByteBuffer) {
        remainingBodyBytes? -= bytes.readableBytes
        guard (remainingBodyBytes ?? 0) >= 0 else { return stream.reset(.protocolError) }
        guard let body else {
            discardedBytes += bytes.readableBytes
            if discardedBytes > shared.configuration.discardBytesMax { stream.reset(.cancel) }
            return
        }
        if let reason = body.append(bytes) { return refuse(reason) }
        if let response = body.refusal { refuse(response) }
    }

    func inputEnded() {
        // A client that got its response early may end the request without the rest of the body.
        guard state != .ended else { return }
        guard (remainingBodyBytes ?? 0) == 0 else { return stream.reset(.protocolError) }
        isRequestComplete = true
        // In the other states the service is already reading a streamed body, which ends here.
        if state == .receiving { serve() } else { body.take()?.finish(.success(())) }
    }

    var wantsInput: Bool { body?.hasRoom ?? true }

    /// Passes the request to the service, unless admission is still pending. Called when the request is complete, or
    /// earlier if the service streams the body.
    private func serve() {
        let awaitsAdmission = body != nil && body?.admission == nil
        guard state == .receiving, !awaitsAdmission, var request = request.take() else { return }
        let writer = beginResponse()
        if let body {
            let loop = connection.eventLoop
            let bound = NIOLoopBound(self, eventLoop: loop)
            body.attach(to: &request) { loop.execute { bound.value.resumeInput() } }
            if isRequestComplete { self.body.take()?.finish(.success(())) }
        }
        shared.service.respond(to: request, writer)
    }

    private func resumeInput() { if wantsInput { stream.resumeInput() } }

    /// Drops the body. A service that is reading it learns that the rest will not come.
    private func dropBody(_ reason: String) {
        body.take()?.finish(.failure(.closed(reason)))
        stream.resumeInput()
    }

    /// Ends the receiving state, and creates the writer through which the response is sent.
    private func beginResponse() -> HTTPResponseWriter {
        bodyDeadline = nil
        state = .serving
        let newWriter = HTTPResponseWriter(
            eventLoop: connection.eventLoop, sink: self, highWatermark: shared.configuration.writeHighWatermarkBytes,
            webSocketKey: nil)
        writer = newWriter
        stream.sender = newWriter
        return newWriter
    }

    func refuse(_ reason: RefusalReason) {
        body?.reportRefusal(reason)
        refuse(shared.configuration.errorResponse(for: reason))
        if reason == .bodyTimedOut { stream.dropRestOfInput() }
    }

    private func refuse(_ response: HTTPServerResponse) {
        guard state == .receiving else { return }
        request = nil
        dropBody("the request was refused")
        beginResponse().send(response)
    }

    func sentWaitingBytes() {}

    func closed() {
        (state, request, bodyDeadline) = (.ended, nil, nil)
        lingerTimer.take()?.cancel()
        dropBody("the client went away")
        writer.take()?.finish()
    }
}

// MARK: The response

extension HTTP2ServerStream: ResponseSink {
    func perform(_ operation: ResponseOperation, of writer: HTTPResponseWriter) {
        switch (operation, state) {
        case (.complete(let response), .serving): send(response, writer)
        case (.head(let status, let headers, let isPaced), .serving):
            if isPaced { stream.markPaced() }
            if !headers.contains(where: { $0.0.lowercased() == "content-length" }) { unfinishedSince = nil }
            state = .streaming
            sendHead(status, headers, length: nil, isLast: false)
        case (.data(let bytes), .streaming) where !isHeadRequest: stream.send(bytes)
        case (.end, .serving): send(HTTPServerResponse(status: 200, headers: [], body: ByteBuffer()), writer)
        case (.end, .streaming): finish { stream.end() }
        case (.reset, .serving), (.reset, .streaming): scheduleReset(.internalError)
        case (.upgrade, .serving):
            let text = ByteBuffer(string: "this connection cannot be upgraded on HTTP/2\n")
            send(HTTPServerResponse(status: 400, headers: [("content-type", "text/plain")], body: text), writer)
        default: writer.dropped(operation)
        }
    }

    private func send(_ response: HTTPServerResponse, _ writer: HTTPResponseWriter) {
        let size = response.body.readableBytes
        if response.isUnexecuted { connection.state.shedIfRefusalsEndConnections() }
        // REFUSED_STREAM tells the client that it can safely retry on another connection.
        if response.isUnexecuted, connection.state.isDraining {
            writer.accepted(size)
            return scheduleReset(.refusedStream)
        }
        // 204 No Content and 304 Not Modified never have a body.
        let hasBody = size > 0 && !isHeadRequest && response.status != 204 && response.status != 304
        // Bytes that are never sent must still leave the writer's count of pending bytes.
        if !hasBody { writer.accepted(size) }
        finish {
            sendHead(response.status, response.headers, length: response.status == 204 ? nil : size, isLast: !hasBody)
            if hasBody { stream.send(response.body, isLast: true) }
        }
        // HTTP/2 says with GOAWAY what this header says in HTTP/1.1.
        if let last = response.headers.last, last == ("connection", "close") {
            connection.eventLoop.assumeIsolated().execute { [connection] in connection.handle(.user(ServerStopping())) }
        }
    }

    /// Resets the stream after the bytes that were written before, outside the service's call.
    private func scheduleReset(_ code: HTTP2Code) {
        state = .ended
        connection.eventLoop.assumeIsolated().execute { [stream] in stream.reset(code) }
    }

    /// Sends the last part of the response. A client that is still sending its request gets time to read the response
    /// before the stream is reset.
    private func finish(_ sendLast: () -> Void) {
        state = .ended
        dropBody("the request is answered")
        sendLast()
        writer.take()?.finish()
        guard !stream.isInputEnded, stream.connection != nil else { return }
        lingerTimer = connection.eventLoop.assumeIsolated().scheduleTask(in: HTTP1ServerHandler.lingerTime) {
            [stream] in stream.dropRestOfInput()
        }
    }

    /// Sends the headers. A `length` replaces any `content-length` among them; `isLast` means that no body follows.
    private func sendHead(_ status: Int, _ headers: [(String, String)], length: Int?, isLast: Bool) {
        stream.sendHead(isLast: isLast) { fields in
            fields.add(status: status)
            var hasDate = false
            for (originalName, value) in headers {
                let isLowercase = !originalName.containsByte { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) }
                let name = isLowercase ? originalName : originalName.lowercased()
                if HTTP2RequestHead.isConnectionSpecific(name) || (length != nil && name == "content-length") {
                    continue
                }
                hasDate = hasDate || name == "date"
                fields.add(name, replacingControlCharacters(value))
            }
            if let length { fields.add("content-length", String(length)) }
            if !hasDate { fields.add("date", shared.date.now()) }
        }
    }

    // The connection flushes all its streams together.
    func flushNow() {}
    func flushSoon() {}
}

extension HTTPResponseWriter: HTTP2Sender {}

/// Replaces the line breaks and other control characters in a header value with spaces.
func replacingControlCharacters(_ value: String) -> String {
    let (space, tab) = (UInt8(ascii: " "), UInt8(ascii: "\t"))
    guard value.containsByte(where: { $0 < space && $0 != tab }) else { return value }
    return String(decoding: value.utf8.map { $0 < space ? space : $0 }, as: UTF8.self)
}
