// Writes frames into the connection's output buffer. Response bodies stay within the client's flow-control windows:
// bytes that do not fit wait in their stream until the client opens a window or the socket takes more.
import NIOCore

extension HTTP2Connection {
    /// Tells the client that streams after `lastStream` will not be served. With the default, it only asks the client
    /// to open no more streams.
    package func sendGoAway(lastStream: UInt32 = 0x7fff_ffff, _ code: HTTP2Code = .noError) {
        beginFrame(.goAway, length: 8)
        output.writeMultipleIntegers(lastStream, code.rawValue)
    }

    /// Sends a PING. The service gets `pingAnswered` when the client has answered it.
    package func sendPing() {
        beginFrame(.ping, length: 8)
        // The payload is arbitrary; the answer's payload is not checked.
        output.writeInteger(UInt64(1))
    }

    /// Writes a frame header, and reserves room for the `length` bytes that the caller writes next.
    func beginFrame(_ type: HTTP2FrameType, flags: UInt8 = 0, stream: UInt32 = 0, length: Int) {
        // A new buffer starts with the size of the last write, so that it rarely has to grow.
        let expected = output.writerIndex == 0 ? min(lastWriteBytes, settings.batchBytes) : 0
        output.reserveCapacity(minimumWritableBytes: max(expected, HTTP2FrameHead.bytes + length))
        let lengthAndType = (UInt32(truncatingIfNeeded: length) << 8) | UInt32(type.rawValue)
        output.writeMultipleIntegers(lengthAndType, flags, stream)
        scheduleFlush()
    }

    func writeSettings() {
        let values: [(UInt16, Int)] = [
            (HTTP2SettingID.maxConcurrentStreams, settings.streamsMax),
            (HTTP2SettingID.initialWindowSize, settings.streamWindowBytes),
            (HTTP2SettingID.maxHeaderListSize, settings.headerBytesMax)
        ]
        beginFrame(.settings, length: values.count * HTTP2.settingBytes)
        for (name, value) in values { output.writeMultipleIntegers(name, UInt32(truncatingIfNeeded: value)) }
        // No setting changes the window of the connection (stream 0), so an update enlarges it.
        writeWindowUpdate(0, settings.connectionWindowBytes - HTTP2.initialWindowBytes)
    }

    func writeReset(_ stream: UInt32, _ code: HTTP2Code) {
        beginFrame(.reset, stream: stream, length: 4)
        output.writeInteger(code.rawValue)
    }

    private func writeWindowUpdate(_ stream: UInt32, _ bytes: Int) {
        beginFrame(.windowUpdate, stream: stream, length: 4)
        output.writeInteger(UInt32(truncatingIfNeeded: bytes))
    }

    /// Lets the client send `bytes` more: on the connection, and on `stream` if one is given.
    func refillWindows(by bytes: Int, of stream: HTTP2Stream?) {
        if let update = input.window.refill(by: bytes) { writeWindowUpdate(0, update) }
        guard let stream, !stream.isInputEnded, let update = stream.receiveWindow.refill(by: bytes) else { return }
        writeWindowUpdate(stream.id, update)
    }

    /// Writes a header block as one HEADERS frame, followed by CONTINUATION frames if it is long.
    func writeFields(_ stream: UInt32, isLast: Bool, _ fields: HTTP2Stream.Fields) {
        encoder.begin(hasSmallTable: peer.hasSmallTable)
        fields(&encoder)
        var rest = encoder.block
        var (type, flags) = (HTTP2FrameType.headers, isLast ? HTTP2Flag.endStream : 0)
        while rest.readableBytes > HTTP2.frameBytesMax, let piece = rest.readSlice(length: HTTP2.frameBytesMax) {
            beginFrame(type, flags: flags, stream: stream, length: piece.readableBytes)
            output.writeImmutableBuffer(piece)
            (type, flags) = (.continuation, 0)
        }
        beginFrame(type, flags: flags | HTTP2Flag.endHeaders, stream: stream, length: rest.readableBytes)
        output.writeImmutableBuffer(rest)
    }

    /// The size of the largest DATA frame that the stream may write now; 0 or less if it must wait.
    func sendableBytes(of stream: HTTP2Stream) -> Int {
        hasRoom ? min(sendWindow, stream.sendWindow, HTTP2.frameBytesMax) : 0
    }

    /// Whether the socket takes more, and the output buffer holds less than one batch.
    private var hasRoom: Bool { isWritable && output.readableBytes < settings.batchBytes }

    /// Writes a DATA frame. `write` adds `length` bytes, and returns how many of them to report to the `HTTP2Sender`.
    func writeData(_ stream: HTTP2Stream, length: Int, isLast: Bool, _ write: (inout ByteBuffer) -> Int) {
        beginFrame(.data, flags: isLast ? HTTP2Flag.endStream : 0, stream: stream.id, length: length)
        let payloadBytes = write(&output)
        sendWindow -= length
        stream.sendWindow -= length
        guard payloadBytes > 0, let sender = stream.sender else { return }
        if let last = pendingSenders.indices.last, pendingSenders[last].sender === sender {
            pendingSenders[last].bytes += payloadBytes
        } else {
            pendingSenders.append((sender, payloadBytes))
        }
    }

    /// Ends a response that has no waiting bytes.
    func writeEnding(_ stream: HTTP2Stream) {
        if case .trailers(let fields) = stream.ending {
            writeFields(stream.id, isLast: true, fields)
        } else {
            beginFrame(.data, flags: HTTP2Flag.endStream, stream: stream.id, length: 0)
        }
        stream.outputEnded()
    }

    /// Queues the stream for the next flush, if it has waiting bytes and its own window is open.
    func scheduleSending(_ stream: HTTP2Stream) {
        guard !stream.isInSendQueue, stream.waitingBytes > 0, stream.sendWindow > 0 else { return }
        stream.isInSendQueue = true
        sendQueue.append(stream)
        scheduleFlush()
    }

    /// Fills the output up to one batch. Each stream writes one frame in turn, so that a large response does not delay
    /// the others.
    func writeWaitingBytes() {
        while sendWindow > 0, hasRoom, let stream = sendQueue.popFirst() {
            stream.isInSendQueue = false
            let length = min(stream.waitingBytes, sendableBytes(of: stream))
            guard length > 0 else { continue }
            var isLast = false
            // `ending` is set once the response is complete. `.data` means no trailers, so the last DATA frame ends it.
            if case .data = stream.ending { isLast = length == stream.waitingBytes }
            writeData(stream, length: length, isLast: isLast) { stream.waiting.dequeue(length, &$0) }
            waitingBytes -= length
            stream.isStalling = false
            stream.handler?.sentWaitingBytes()
            if isLast {
                stream.outputEnded()
            } else if stream.waitingBytes > 0 {
                scheduleSending(stream)
            } else if stream.ending != nil {
                writeEnding(stream)
            }
        }
    }
}
