// Splits the received bytes into frames, validates them, and hands requests to the service. Received bytes must never
// cause a trap, or be buffered beyond the windows and limits. A thrown error ends the connection.
import NIOCore

/// The state of the receiving side of a connection.
struct HTTP2InputState {
    /// A header block whose CONTINUATION frames are still arriving.
    struct HeaderBlock {
        var stream: UInt32
        /// Whether the HEADERS frame had END_STREAM, so that the request ends with this block.
        var isLast: Bool
        var bytes: ByteBuffer
        var continuations = 0
    }

    var bytes = HTTP2Input()
    var decoder: HTTP2FieldDecoder
    var block: HeaderBlock?
    /// The highest stream that the client has opened.
    var lastStream: UInt32 = 0
    var hasPreface = false
    var hasSettings = false
    /// The flow-control window of the whole connection; each stream has its own as well.
    var window: HTTP2ReceiveWindow
    /// The number of consecutive DATA frames without content.
    var emptyFrames = 0
    var resets = HTTP2RateLimit(HTTP2.resetsMax, now: .now())
    var controlFrames: HTTP2RateLimit

    init(_ settings: HTTP2ServerSettings) {
        decoder = HTTP2FieldDecoder(headerBytesMax: settings.headerBytesMax)
        window = HTTP2ReceiveWindow(available: settings.connectionWindowBytes)
        controlFrames = HTTP2RateLimit(settings.controlFramesMax, now: .now())
    }
}

extension HTTP2Connection {
    /// Handles the next frame. Returns false if more bytes are needed.
    func receiveFrame() throws -> Bool {
        guard input.hasPreface else { return try receivePreface() }
        guard let head = input.bytes.head else { return false }
        guard head.length <= HTTP2.frameBytesMax else { throw HTTP2ConnectionError(.frameSize, "\(head.length) bytes") }
        guard let body = input.bytes.nextPayload(head.length) else { return false }
        let type = HTTP2FrameType(rawValue: head.type)
        if input.block != nil, type != .continuation {
            throw HTTP2ConnectionError(.protocolError, "CONTINUATION expected")
        }
        if !input.hasSettings, type != .settings { throw HTTP2ConnectionError(.protocolError, "SETTINGS expected") }
        switch type {
        case .data: try receiveData(head, body)
        case .headers: try receiveHeaders(head, body)
        case .continuation: try receiveContinuation(head, body)
        case .reset: try receiveReset(head)
        case .settings: try receiveSettings(head, body)
        case .ping: try receivePing(head, body)
        case .windowUpdate: try receiveWindowUpdate(head, body)
        case .push: throw HTTP2ConnectionError(.protocolError, "PUSH_PROMISE from a client")
        case .priority where head.stream == 0, .goAway where head.stream != 0:
            throw HTTP2ConnectionError(.protocolError, "stream \(head.stream)")
        case .priority where head.length != 5: throw HTTP2ConnectionError(.frameSize, "PRIORITY")
        case .priority, .goAway, nil: try countControlFrame()
        }
        return true
    }

    private func receivePreface() throws -> Bool {
        switch input.bytes.consumePreface() {
        case .mismatch: throw HTTP2ConnectionError(.protocolError, "no preface")
        case .incomplete: return false
        case .complete:
            input.hasPreface = true
            return true
        }
    }

    private func countControlFrame() throws {
        if input.controlFrames.isExceeded(now: .now()) {
            throw HTTP2ConnectionError(.enhanceYourCalm, "control frames")
        }
    }

    /// Limits how often a client may abandon streams, since each one has started work on the server.
    private func countReset() throws {
        if input.resets.isExceeded(now: .now()) { throw HTTP2ConnectionError(.enhanceYourCalm, "resets") }
    }

    /// Resets a stream on which the client broke the protocol. This counts as a reset by the client.
    private func reject(_ stream: HTTP2Stream, _ code: HTTP2Code) throws {
        try countReset()
        stream.reset(code)
    }

    /// The frame's payload without its padding and the byte that gives the padding's length.
    private func removingPadding(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws -> ByteBuffer {
        guard head.has(HTTP2Flag.padded) else { return body }
        var body = body
        guard let padding: UInt8 = body.readInteger(), Int(padding) <= body.readableBytes else {
            throw HTTP2ConnectionError(.protocolError, "padding")
        }
        return body.readSlice(length: body.readableBytes - Int(padding)) ?? ByteBuffer()
    }

    // MARK: Frames of the connection

    private func receiveSettings(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws {
        guard head.stream == 0 else { throw HTTP2ConnectionError(.protocolError, "SETTINGS of a stream") }
        try countControlFrame()
        if head.has(HTTP2Flag.ack) {
            guard head.length == 0, input.hasSettings else { throw HTTP2ConnectionError(.frameSize, "SETTINGS") }
            return
        }
        guard head.length % HTTP2.settingBytes == 0 else { throw HTTP2ConnectionError(.frameSize, "SETTINGS") }
        var body = body
        let oldWindow = peer.window
        while let name: UInt16 = body.readInteger(), let value: UInt32 = body.readInteger() {
            try peer.set(name, value)
        }
        beginFrame(.settings, flags: HTTP2Flag.ack, length: 0)
        if !input.hasSettings {
            input.hasSettings = true
            service.handle(.handshakeCompleted)
        }
        // `peer.window` is the initial send window of streams. A change also applies to the open ones (RFC 9113
        // §6.9.2).
        guard peer.window != oldWindow else { return }
        for stream in streams.values {
            stream.sendWindow += peer.window - oldWindow
            guard stream.sendWindow <= HTTP2.windowMax else { throw HTTP2ConnectionError(.flowControl, "SETTINGS") }
            scheduleSending(stream)
        }
    }

    private func receivePing(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws {
        guard head.stream == 0 else { throw HTTP2ConnectionError(.protocolError, "PING of a stream") }
        guard head.length == 8 else { throw HTTP2ConnectionError(.frameSize, "PING") }
        try countControlFrame()
        guard !head.has(HTTP2Flag.ack) else { return service.handle(.pingAnswered) }
        beginFrame(.ping, flags: HTTP2Flag.ack, length: 8)
        output.writeImmutableBuffer(body)
    }

    private func receiveWindowUpdate(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws {
        guard head.length == 4, let word = body.getInteger(at: body.readerIndex, as: UInt32.self) else {
            throw HTTP2ConnectionError(.frameSize, "WINDOW_UPDATE")
        }
        let bytes = Int(word & 0x7fff_ffff)  // The top bit is reserved.
        // Used only if the update is invalid: it is 0, or it makes the window too large.
        let errorCode: HTTP2Code = bytes == 0 ? .protocolError : .flowControl
        if head.stream == 0 {
            guard bytes > 0, sendWindow + bytes <= HTTP2.windowMax else {
                throw HTTP2ConnectionError(errorCode, "WINDOW_UPDATE")
            }
            sendWindow += bytes
            return
        }
        guard head.stream <= input.lastStream else { throw HTTP2ConnectionError(.protocolError, "an idle stream") }
        // A client may refill the window of each response that has just ended, so this is not a control frame.
        guard let stream = streams[head.stream] else { return }
        guard bytes > 0, stream.sendWindow + bytes <= HTTP2.windowMax else { return try reject(stream, errorCode) }
        stream.sendWindow += bytes
        scheduleSending(stream)
    }

    // MARK: Frames of streams

    private func receiveHeaders(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws {
        // Streams that a client opens have odd IDs.
        guard head.stream % 2 == 1 else { throw HTTP2ConnectionError(.protocolError, "stream \(head.stream)") }
        var bytes = try removingPadding(head, body)
        // Skips the 5 bytes of priority, which is ignored.
        if head.has(HTTP2Flag.priority), bytes.readSlice(length: 5) == nil {
            throw HTTP2ConnectionError(.frameSize, "HEADERS")
        }
        let block = HTTP2InputState.HeaderBlock(
            stream: head.stream, isLast: head.has(HTTP2Flag.endStream), bytes: bytes)
        if head.has(HTTP2Flag.endHeaders) { try receive(block) } else { input.block = block }
    }

    private func receiveContinuation(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws {
        guard var block = input.block.take(), block.stream == head.stream else {
            throw HTTP2ConnectionError(.protocolError, "CONTINUATION")
        }
        block.continuations += 1
        block.bytes.writeImmutableBuffer(body)
        guard block.bytes.readableBytes <= settings.headerBytesMax, block.continuations <= HTTP2.continuationsMax else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "header block")
        }
        if head.has(HTTP2Flag.endHeaders) { try receive(block) } else { input.block = block }
    }

    /// Opens a stream with a complete header block, or ends a request with its trailers.
    private func receive(_ block: HTTP2InputState.HeaderBlock) throws {
        // Every block is decoded, also one that is refused, because it may change the header table.
        let fields = try input.decoder.decode(block.bytes)
        if let stream = streams[block.stream] {
            guard !stream.isInputEnded else { return try reject(stream, .streamClosed) }
            let hasPseudoHeader: Bool = fields.contains { $0.name.utf8.first == UInt8(ascii: ":") }
            guard block.isLast, !hasPseudoHeader else { return try reject(stream, .protocolError) }
            stream.isInputEnded = true
            return endInput(of: stream)
        }
        // Frames of a stream that the server has closed may still arrive.
        guard block.stream > input.lastStream else { return try countControlFrame() }
        input.lastStream = block.stream
        guard !refusesStreams, streams.count < settings.streamsMax else {
            try countControlFrame()
            return writeReset(block.stream, .refusedStream)
        }
        let stream = HTTP2Stream(block.stream, self)
        stream.isInputEnded = block.isLast
        add(stream)
        service.open(stream, fields)
        if block.isLast { endInput(of: stream) }
    }

    private func endInput(of stream: HTTP2Stream) {
        stream.handler?.inputEnded()
        stream.closeIfComplete()
    }

    private func receiveData(_ head: HTTP2FrameHead, _ body: ByteBuffer) throws {
        guard head.stream != 0, head.stream <= input.lastStream else {
            throw HTTP2ConnectionError(.protocolError, "DATA of an idle stream")
        }
        guard input.window.recordReceived(head.length) else {
            throw HTTP2ConnectionError(.flowControl, "connection window")
        }
        let isLast = head.has(HTTP2Flag.endStream)
        let bytes = try removingPadding(head, body)
        let isEmptyFrame = bytes.readableBytes == 0 && !isLast
        input.emptyFrames = isEmptyFrame ? input.emptyFrames + 1 : 0
        guard input.emptyFrames <= HTTP2.emptyFramesMax else {
            throw HTTP2ConnectionError(.enhanceYourCalm, "empty DATA")
        }
        guard let stream = streams[head.stream] else { return refillWindows(by: head.length, of: nil) }
        // From here on, closing the stream returns these bytes to the connection's window.
        stream.heldBytes += head.length
        guard !stream.isInputEnded else { return try reject(stream, .streamClosed) }
        guard stream.receiveWindow.recordReceived(head.length) else { return try reject(stream, .flowControl) }
        stream.isInputEnded = isLast
        if bytes.readableBytes > 0 { stream.handler?.received(bytes) }
        if isLast { endInput(of: stream) }
        // Held bytes shrink the connection's window, which can make an update for earlier bytes due.
        if stream.handler?.wantsInput == true { stream.resumeInput() } else { refillWindows(by: 0, of: nil) }
    }

    private func receiveReset(_ head: HTTP2FrameHead) throws {
        guard head.length == 4 else { throw HTTP2ConnectionError(.frameSize, "RST_STREAM") }
        guard head.stream != 0, head.stream <= input.lastStream else {
            throw HTTP2ConnectionError(.protocolError, "RST_STREAM of an idle stream")
        }
        try countReset()
        streams[head.stream]?.close()
    }
}
