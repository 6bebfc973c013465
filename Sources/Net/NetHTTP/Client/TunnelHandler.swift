// Opens a CONNECT tunnel through a relay (RFC 9110 §9.3.6), then removes itself from the pipeline, so that later
// handlers talk to the target. The relay's own response is limited in size and never passed on.
import NIOCore
import NetConnections

final class TunnelHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The limit on the size of the relay's response.
    static let responseBytesMax = 16 << 10

    /// The `host:port` to which the relay is to connect.
    private let target: String
    private let authorization: String?
    private var hasSentRequest = false
    private var completion: ((Result<Void, HTTPClientError>) -> Void)?
    private var response = ByteBuffer()

    /// Calls `completion` once, on the event loop. Handlers that `completion` adds receive all bytes from the target.
    init(target: String, authorization: String?, completion: @escaping (Result<Void, HTTPClientError>) -> Void) {
        self.target = target
        self.authorization = authorization
        self.completion = completion
    }

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { sendRequest(context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        sendRequest(context)
        context.fireChannelActive()
    }

    private func sendRequest(_ context: ChannelHandlerContext) {
        guard !hasSentRequest else { return }
        hasSentRequest = true
        // Rejects spaces and control characters, because the host may come from untrusted data, such as an OIDC
        // issuer's metadata.
        guard !target.utf8.contains(where: { $0 <= UInt8(ascii: " ") }) else { return fail("not a host name", context) }
        let authorizationLine = authorization.map { "proxy-authorization: \($0)\r\n" } ?? ""
        let request = ByteBuffer(string: "CONNECT \(target) HTTP/1.1\r\nhost: \(target)\r\n\(authorizationLine)\r\n")
        context.writeAndFlush(wrapOutboundOut(request), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard completion != nil else { return context.fireChannelRead(data) }
        response.writeImmutableBuffer(unwrapInboundIn(data))
        guard let head = readHead() else {
            if response.readableBytes > Self.responseBytesMax { fail("the relay's answer is too long", context) }
            return
        }
        guard (200..<300).contains(head.status) else { return failWithErrorResponse(head, context) }
        response.moveReaderIndex(forwardBy: head.length)
        let rest = response
        response = ByteBuffer()
        let callback = completion
        completion = nil
        callback?(.success(()))
        if rest.readableBytes > 0 { context.fireChannelRead(wrapInboundOut(rest)) }
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    private struct Head {
        /// The status code; 0 if the status line is malformed.
        var status: Int
        /// The size of the head, including its empty line.
        var length: Int
        var bodyBytes: Int
    }

    /// Parses the head of the relay's response; nil until its empty line has arrived.
    private func readHead() -> Head? {
        let view = response.readableBytesView.prefix(Self.responseBytesMax)
        guard let end = Self.endOfHead(view) else { return nil }
        let lines = String(decoding: view.prefix(end), as: UTF8.self).split(whereSeparator: \.isNewline)
        let statusLineParts = lines.first?.split(separator: " ") ?? []
        let lengthText = lines.first { $0.lowercased().hasPrefix("content-length:") }?.split(separator: ":").last
        let status = statusLineParts.count > 1 ? (Int(statusLineParts[1]) ?? 0) : 0
        return Head(
            status: status, length: end,
            bodyBytes: lengthText.flatMap { Int($0.drop { $0 == " " }) } ?? 0)
    }

    /// The number of bytes up to and including the empty line.
    private static func endOfHead(_ bytes: ByteBufferView) -> Int? {
        var isLineEmpty = false
        for (count, byte) in bytes.enumerated() where byte != UInt8(ascii: "\r") {
            if byte == UInt8(ascii: "\n") && isLineEmpty { return count + 1 }
            isLineEmpty = byte == UInt8(ascii: "\n")
        }
        return nil
    }

    /// Waits for the body of an error response, up to `responseBytesMax`, and fails with it as the reason.
    private func failWithErrorResponse(_ head: Head, _ context: ChannelHandlerContext) {
        let expectedBytes = head.length + min(max(0, head.bodyBytes), Self.responseBytesMax - head.length)
        guard response.readableBytes >= expectedBytes else { return }
        response.moveReaderIndex(forwardBy: head.length)
        let reason = replacingControlCharacters(String(buffer: response).split(separator: "\n").joined(separator: " "))
        fail("the relay answers \(head.status): \(reason)", context)
    }

    private func fail(_ reason: String, _ context: ChannelHandlerContext) {
        reportFailure(reason)
        context.close(promise: nil)
    }

    private func reportFailure(_ reason: String) {
        let callback = completion
        completion = nil
        // Extracts the errno from the text, because a relay reports its own connection failure in no other way.
        let code = reason.firstMatch(of: #/errno: (\d+)/#).flatMap { Int32($0.1) }
        callback?(.failure(.connect("\(target): \(reason)", errno: code)))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard completion != nil else { return context.fireErrorCaught(error) }
        fail(connectionTrouble(error), context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        reportFailure("the relay closed the connection")
        context.fireChannelInactive()
    }
}
