// One HTTP/2 stream of the HTTP server: it gives one request to the service and sends exactly one response. `NetHTTP2`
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
    private var request: HTTPRequest?
    private var body: IncomingBody?
    /// The time at which a request that is still incomplete gets a 408.
    private(set) var bodyDeadline: NIODeadline?
    /// The bytes of the body that `content-length` announced and that have not arrived.
    private var missingBytes: Int?
    private var isRequestComplete = false
    private var discardedBytes = 0
    private var isHead = false
    private var writer: HTTPResponseWriter?
    private var lingerTimer: Scheduled<Void>?

    init(_ stream: HTTP2Stream, _ connection: HTTP2ServerConnection) {
        self.stream = stream
        self.connection = connection
    }

    private var shared: ServerShared { connection.facts.shared }

    // MARK: The request

    func begin(_ fields: HPACKHeaders) {
        guard let head = HTTP2RequestHead(fields) else { return stream.reset(.protocolError) }
        guard
            let request = connection.facts.makeRequest(
                method: head.method, target: head.target, headers: head.headers, version: 2)
        else { return refuse(.badTarget) }
        self.request = request
        isHead = head.method == "HEAD"
        missingBytes = head.contentLength
        if stream.isInputEnded { return }
        let isStreamed = shared.service.streamsBody(of: request)
        guard isStreamed || head.contentLength ?? 0 <= shared.configuration.requestBytesMax else {
            return refuse(shared.configuration.bodyTooLarge)
        }
        bodyDeadline = .now() + shared.configuration.bodyTimeout
        // The service decides by the head, before the body comes.
        let body = IncomingBody(shared: shared, host: request.remoteHost, isStreamed: isStreamed)
        self.body = body
        body.onDecision = { [self] in
            if let answer = self.body?.refusal { return refuse(answer) }
            if isRequestComplete || isStreamed { serve() }
        }
        body.consider(request, connection.eventLoop)
    }

    func received(_ bytes: ByteBuffer) {
        missingBytes? -= bytes.readableBytes
        guard missingBytes ?? 0 >= 0 else { return stream.reset(.protocolError) }
        guard let body else {
            discardedBytes += bytes.readableBytes
            if discardedBytes > shared.configuration.discardBytesMax { stream.reset(.cancel) }
            return
        }
        if let fault = body.append(bytes) { return refuse(fault) }
        if let answer = body.refusal { refuse(answer) }
    }

    func inputEnded() {
        // A client that got its answer early may end the request without the rest of the body.
        guard state != .ended else { return }
        guard missingBytes ?? 0 == 0 else { return stream.reset(.protocolError) }
        isRequestComplete = true
        if state == .receiving { serve() } else { body.take()?.finish(.success(())) }
    }

    var wantsInput: Bool { body?.hasRoom ?? true }

    /// Passes the request to the service, unless admission is still pending. Called when the request is complete, or
    /// earlier if the service streams the body.
    private func serve() {
        guard state == .receiving, body == nil || body?.admission != nil, var request = request.take() else { return }
        let writer = beginResponse()
        if let body {
            let loop = connection.eventLoop
            let bound = NIOLoopBound(self, eventLoop: loop)
            body.complete(&request) { loop.execute { bound.value.resumeInput() } }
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

    private func beginResponse() -> HTTPResponseWriter {
        bodyDeadline = nil
        state = .serving
        let made = HTTPResponseWriter(
            eventLoop: connection.eventLoop, sink: self, highWatermark: shared.configuration.writeHighWatermarkBytes,
            webSocketKey: nil)
        writer = made
        stream.sender = made
        return made
    }

    func refuse(_ fault: RequestFault) {
        body?.refused(fault)
        refuse(shared.configuration.answer(to: fault))
        if fault == .bodyTimedOut { stream.dropRestOfInput() }
    }

    private func refuse(_ answer: HTTPAnswer) {
        guard state == .receiving else { return }
        request = nil
        dropBody("the request was refused")
        beginResponse().send(answer)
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
        case (.whole(let answer), .serving): send(answer, writer)
        case (.head(let status, let headers), .serving):
            state = .streaming
            sendHead(status, headers, length: nil, isLast: false)
        case (.data(let bytes), .streaming) where !isHead: stream.send(bytes)
        case (.end, .serving): send(HTTPAnswer(status: 200, headers: [], body: ByteBuffer()), writer)
        case (.end, .streaming): finish { stream.end() }
        case (.reset, .serving), (.reset, .streaming): resetSoon(.internalError)
        case (.upgrade, .serving):
            let text = ByteBuffer(string: "this connection cannot be upgraded on HTTP/2\n")
            send(HTTPAnswer(status: 400, headers: [("content-type", "text/plain")], body: text), writer)
        default: writer.dropped(operation)
        }
    }

    private func send(_ answer: HTTPAnswer, _ writer: HTTPResponseWriter) {
        let size = answer.body.readableBytes
        if answer.isUnexecuted, connection.facts.isEnding {
            writer.accepted(size)
            return resetSoon(.refusedStream)
        }
        let hasBody = size > 0 && !isHead && answer.status != 204 && answer.status != 304
        if !hasBody { writer.accepted(size) }
        finish {
            sendHead(answer.status, answer.headers, length: answer.status == 204 ? nil : size, isLast: !hasBody)
            if hasBody { stream.send(answer.body, isLast: true) }
        }
    }

    /// Resets the stream after the bytes that were written before, outside the service's call.
    private func resetSoon(_ code: HTTP2Code) {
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

    private func sendHead(_ status: Int, _ headers: [(String, String)], length: Int?, isLast: Bool) {
        stream.sendHead(isLast: isLast) { fields in
            fields.add(status: status)
            var hasDate = false
            for (given, value) in headers {
                let isLower = !given.utf8.contains { (UInt8(ascii: "A")...UInt8(ascii: "Z")).contains($0) }
                let name = isLower ? given : given.lowercased()
                if HTTP2RequestHead.isOfConnection(name) || (length != nil && name == "content-length") { continue }
                hasDate = hasDate || name == "date"
                fields.add(name, singleLine(value))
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
func singleLine(_ value: String) -> String {
    guard value.utf8.contains(where: { $0 < 0x20 && $0 != 9 }) else { return value }
    return String(decoding: value.utf8.map { $0 < 0x20 ? 0x20 : $0 }, as: UTF8.self)
}
