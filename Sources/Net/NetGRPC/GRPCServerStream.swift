// One HTTP/2 stream of the gRPC server, which carries one call. It validates the headers, decodes the messages and
// sends the service's responses. It is confined to its event loop, and never writes after the trailers.
import NIOCore
import NIOHPACK
import NetHTTP2
import NetPKI
import Synchronization

final class GRPCServerStream: GRPCServerTransport, HTTP2StreamHandler {
    /// A first message up to this size is never refused for lack of memory.
    private static let smallMessageBytesMax = 64 << 10

    let stream: HTTP2Stream
    let connection: GRPCServerConnection
    private let outbox: GRPCOutbox
    private var decoder: GRPCMessageDecoder
    private var call: GRPCServerCall?
    private var deadline: Scheduled<Void>?
    /// The timer that checks whether the client still reads the rest of a response.
    private var stallTimer: Scheduled<Void>?
    /// Whether no more gRPC messages are decoded or sent. It is set from the start for a request that is not gRPC.
    private var isFinished = false
    var hasSentHeaders = false
    /// The state of a request that is not gRPC; otherwise nil.
    var plain: PlainExchange?

    init(_ stream: HTTP2Stream, _ connection: GRPCServerConnection, _ outbox: GRPCOutbox) {
        self.stream = stream
        self.connection = connection
        self.outbox = outbox
        decoder = GRPCMessageDecoder(messageBytesMax: connection.configuration.messageBytesMax)
    }

    var eventLoop: any EventLoop { outbox.eventLoop }

    // MARK: The request

    func begin(_ fields: HPACKHeaders) {
        guard fields.first(name: ":method") == "POST", let path = fields.first(name: ":path"),
            fields.first(name: "content-type")?.hasPrefix("application/grpc") == true
        else {
            isFinished = true
            return beginPlain(fields)
        }
        guard !connection.isOverBufferLimit else {
            return finish(GRPCStatus(.resourceExhausted, "too many answers are not taken"), [])
        }
        let timeout = fields.first(name: "grpc-timeout").flatMap { decodeTimeout($0) }
        let newCall = GRPCServerCall(
            path: path, fields: fields, deadline: timeout.map { NIODeadline.now() + $0 },
            clientCertificate: connection.clientCertificate, outbox: outbox,
            stream: NIOLoopBound(self, eventLoop: eventLoop))
        call = newCall
        // The stream tells its `sender` when response bytes have been sent, which drives `isWritable`.
        stream.sender = newCall
        if let timeout {
            deadline = eventLoop.scheduleTask(in: timeout) {
                newCall.finish(GRPCStatus(.deadlineExceeded, "context deadline exceeded"))
            }
        }
        connection.service.handle(newCall)
    }

    func received(_ bytes: ByteBuffer) {
        if plain != nil { return receivedPlain(bytes) }
        guard !isFinished else { return }
        decoder.feed(bytes)
        do throws(GRPCStatus) {
            while let message = try decoder.next() { call?.received(message) }
        } catch {
            call?.finish(error)
        }
    }

    func inputEnded() {
        if plain != nil { return dispatchPlain() }
        guard !isFinished else { return }
        if decoder.isMidMessage {
            call?.finish(GRPCStatus(.internal, "the request ended within a message"))
        } else {
            call?.inputEnded()
        }
    }

    var wantsInput: Bool { isFinished || (call?.wantsInput ?? true) }

    func readIfNeeded() { stream.resumeInput() }

    // MARK: The response

    func perform(_ operations: [GRPCServerOutgoing]) {
        for operation in operations where !isFinished {
            switch operation {
            case .message(let message): send(message)
            case .finish(let status, let trailers): finish(status, trailers)
            }
        }
    }

    private static func addResponseHeaders(_ fields: inout HTTP2FieldEncoder) {
        fields.add(status: 200)
        fields.add("content-type", "application/grpc")
    }

    private func send(_ message: GRPCServerMessage) {
        let count = message.count
        if !hasSentHeaders {
            // Refuses a large first message if the connection's unread responses already exceed their limit.
            if count > Self.smallMessageBytesMax, connection.isOverBufferLimit { return stream.reset(.internalError) }
            hasSentHeaders = true
            stream.sendHead(Self.addResponseHeaders)
        }
        let length = count + GRPCServerMessage.prefixBytes
        // Writes directly if nothing waits and flow control allows it. Otherwise queues the parts without copying.
        if stream.sendAtOnce(length: length, payloadBytes: count, message.writeWithPrefix) { return }
        for part in message.parts { stream.enqueue(part) }
    }

    /// Sends the status, after the waiting messages.
    private func finish(_ status: GRPCStatus, _ trailers: GRPCMetadata) {
        isFinished = true
        deadline.take()?.cancel()
        stream.end { [hasSentHeaders] fields in
            if !hasSentHeaders { Self.addResponseHeaders(&fields) }
            if status.code == .ok {
                fields.add("grpc-status", "0")
            } else {
                fields.addLiteral("grpc-status", String(status.code.rawValue))
            }
            if !status.message.isEmpty { fields.addLiteral("grpc-message", percentEncode(status.truncatedMessage)) }
            for (name, value) in trailers { fields.addLiteral(name.lowercased(), value) }
        }
        resetIfStalled()
    }

    /// Resets the stream if its client reads nothing of the complete response for `responseStallTimeout`.
    func resetIfStalled() {
        let previousBytes = stream.waitingBytes
        guard previousBytes > 0 else { return }
        stallTimer = eventLoop.assumeIsolated().scheduleTask(in: connection.configuration.responseStallTimeout) {
            [self] in
            if stream.waitingBytes < previousBytes { resetIfStalled() } else { stream.reset(.cancel) }
        }
    }

    func sentWaitingBytes() { if plain != nil { wakePlainWriters() } }

    /// Resets the stream. gRPC clients report this HTTP/2 error code as `resourceExhausted`.
    func abort() { stream.reset(.enhanceYourCalm) }

    func closed() {
        deadline.take()?.cancel()
        stallTimer.take()?.cancel()
        isFinished = true
        closePlain()
        call.take()?.closed()
    }
}

extension GRPCServerCall: HTTP2Sender {}

extension GRPCServerMessage {
    /// The size of the prefix of a message: a flag for compression, and the length.
    static let prefixBytes = 5

    private func writePrefix(_ buffer: inout ByteBuffer) {
        buffer.writeMultipleIntegers(UInt8(0), UInt32(truncatingIfNeeded: count))
    }

    fileprivate func writeWithPrefix(_ buffer: inout ByteBuffer) {
        writePrefix(&buffer)
        write(&buffer)
    }

    /// The prefix, the bytes that calls may share, and this call's own field.
    package var parts: [HTTP2BodyPart] {
        var (prefix, callField) = (ByteBuffer(), ByteBuffer())
        writePrefix(&prefix)
        writeCallField(&callField)
        return [.framing(prefix), .array(bytes), .buffer(callField)]
    }
}

/// Collects the calls that have messages to send, from any thread, so that the event loop wakes once for all of them.
final class GRPCOutbox: Sendable {
    private struct State {
        var calls: [GRPCServerCall] = []
        var isScheduled = false
    }
    let eventLoop: any EventLoop
    private let state = Mutex(State())

    init(_ eventLoop: any EventLoop) { self.eventLoop = eventLoop }

    func post(_ call: GRPCServerCall) {
        let needsScheduling = state.withLock { state -> Bool in
            state.calls.append(call)
            defer { state.isScheduled = true }
            return !state.isScheduled
        }
        if needsScheduling { eventLoop.execute { self.drain() } }
    }

    private func drain() {
        let calls = state.withLock { state -> [GRPCServerCall] in
            state.isScheduled = false
            defer { state.calls = [] }
            return state.calls
        }
        for call in calls { call.drain() }
    }
}
