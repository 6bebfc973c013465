// Opens a CONNECT tunnel through a relay (RFC 9110 §9.3.6), then removes itself from the pipeline, so that later
// handlers talk to the target. The relay's own response is limited in size and never passed on.
import NIOCore

final class TunnelHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = ByteBuffer
    typealias InboundOut = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The longest answer that is read.
    static let answerBytesMax = 16 << 10

    private let target: String
    private let authorization: String?
    private var hasAsked = false
    private var done: ((Result<Void, HTTPClientError>) -> Void)?
    private var answer = ByteBuffer()

    /// Calls `done` once, on the event loop. Handlers that `done` adds receive all bytes from the target.
    init(target: String, authorization: String?, done: @escaping (Result<Void, HTTPClientError>) -> Void) {
        self.target = target
        self.authorization = authorization
        self.done = done
    }

    func handlerAdded(context: ChannelHandlerContext) {
        if context.channel.isActive { ask(context) }
    }

    func channelActive(context: ChannelHandlerContext) {
        ask(context)
        context.fireChannelActive()
    }

    private func ask(_ context: ChannelHandlerContext) {
        guard !hasAsked else { return }
        hasAsked = true
        // Rejects spaces and control characters, because the host may come from untrusted data, such as an OIDC
        // issuer's metadata.
        guard !target.utf8.contains(where: { $0 <= 0x20 }) else { return fail("not a host name", context) }
        let login = authorization.map { "proxy-authorization: \($0)\r\n" } ?? ""
        let request = ByteBuffer(string: "CONNECT \(target) HTTP/1.1\r\nhost: \(target)\r\n\(login)\r\n")
        context.writeAndFlush(wrapOutboundOut(request), promise: nil)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard done != nil else { return context.fireChannelRead(data) }
        answer.writeImmutableBuffer(unwrapInboundIn(data))
        guard let head = readHead() else {
            if answer.readableBytes > Self.answerBytesMax { fail("the relay's answer is too long", context) }
            return
        }
        guard (200..<300).contains(head.status) else { return refused(head, context) }
        answer.moveReaderIndex(forwardBy: head.bytes)
        let rest = answer
        answer = ByteBuffer()
        let open = done
        done = nil
        open?(.success(()))
        if rest.readableBytes > 0 { context.fireChannelRead(wrapInboundOut(rest)) }
        context.pipeline.syncOperations.removeHandler(self, promise: nil)
    }

    private struct Head {
        var status: Int
        var bytes: Int
        var bodyBytes: Int
    }

    /// Parses the head of the relay's response; nil until its empty line has arrived.
    private func readHead() -> Head? {
        let view = answer.readableBytesView.prefix(Self.answerBytesMax)
        guard let end = Self.endOfHead(view) else { return nil }
        let lines = String(decoding: view.prefix(end), as: UTF8.self).split(whereSeparator: \.isNewline)
        let words = lines.first?.split(separator: " ") ?? []
        let length = lines.first { $0.lowercased().hasPrefix("content-length:") }?.split(separator: ":").last
        return Head(
            status: words.count > 1 ? Int(words[1]) ?? 0 : 0, bytes: end,
            bodyBytes: length.flatMap { Int($0.drop { $0 == " " }) } ?? 0)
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

    /// Waits for the body of an error response, up to `answerBytesMax`, and fails with it as the reason.
    private func refused(_ head: Head, _ context: ChannelHandlerContext) {
        let wanted = head.bytes + min(max(0, head.bodyBytes), Self.answerBytesMax - head.bytes)
        guard answer.readableBytes >= wanted else { return }
        answer.moveReaderIndex(forwardBy: head.bytes)
        let why = singleLine(String(buffer: answer).split(separator: "\n").joined(separator: " "))
        fail("the relay answers \(head.status): \(why)", context)
    }

    private func fail(_ why: String, _ context: ChannelHandlerContext) {
        report(why)
        context.close(promise: nil)
    }

    private func report(_ why: String) {
        let failed = done
        done = nil
        // Extracts the errno from the text, because a relay reports its own connection failure in no other way.
        let code = why.firstMatch(of: #/errno: (\d+)/#).flatMap { Int32($0.1) }
        failed?(.failure(.connect("\(target): \(why)", errno: code)))
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        guard done != nil else { return context.fireErrorCaught(error) }
        fail(brief(error), context)
    }

    func channelInactive(context: ChannelHandlerContext) {
        report("the relay closed the connection")
        context.fireChannelInactive()
    }
}
