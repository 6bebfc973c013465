// One connection to a Kubernetes API server: HTTP/2 over TLS with the headers of client-go, and no channel, task or
// promise per request. Confined to its event loop. All frames of one turn of the loop leave in one write.
import NIOCore
import NIOHPACK
import NIOPosix
import NIOSSL

struct Endpoint: Sendable, Hashable, CustomStringConvertible {
    var host: String
    var port: Int
    var description: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
    var isAddress: Bool { host.contains(":") || host.allSatisfy { $0.isNumber || $0 == "." } }
}

/// Whom a client trusts, and who it is.
struct Credentials: Sendable {
    let tls: NIOSSLContext
    let token: String?

    /// `authority`: a file of certificates; nil: those of the machine. `identity`: files `.crt` and `.key`.
    init(authority: String?, identity: String? = nil, token: String? = nil) throws {
        var settings = TLSConfiguration.makeClientConfiguration()
        settings.applicationProtocols = ["h2"]
        if let authority { settings.trustRoots = .certificates(try NIOSSLCertificate.fromPEMFile(authority)) }
        if let identity {
            settings.certificateChain = try NIOSSLCertificate.fromPEMFile("\(identity).crt").map { .certificate($0) }
            settings.privateKey = .privateKey(try NIOSSLPrivateKey(file: "\(identity).key", format: .pem))
        }
        tls = try NIOSSLContext(configuration: settings)
        self.token = token
    }
}

/// Unchecked: everything runs on the event loop.
final class APIConnection: ChannelInboundHandler, @unchecked Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer

    /// The loss of an exchange after `cancel`.
    static let cancelled: String = "the client cancelled the request"
    private let authority: String
    private let authorization: String?
    private let loop: any EventLoop
    private var context: ChannelHandlerContext?
    private var input = ByteBuffer()
    private var output = ByteBuffer()
    private var exchanges: [UInt32: Exchange] = [:]
    private var nextStream: UInt32 = 1
    /// The connection's window. A body has one frame, which fits the window of a new stream.
    private var window = 65_535
    private var blocked: [(stream: UInt32, body: ByteBuffer)] = []
    private var unreported = 0
    private var isFlushScheduled = false
    private var encoder = HPACKEncoder(allocator: ByteBufferAllocator())
    private var decoder = HPACKDecoder(allocator: ByteBufferAllocator())
    /// The last request's headers, if it recurs and they left the table of HPACK unchanged.
    private var recurring: (path: String, block: ByteBuffer)?
    /// Whether the server's settings have arrived.
    private(set) var isReady = false
    private(set) var loss: String?
    /// Whether a GOAWAY ends the open requests at once. Otherwise the server answers them, and then closes.
    var leavesAtGoAway: Bool = true

    /// Requests may be sent at once: they leave after the handshake.
    init(to place: Endpoint, _ credentials: Credentials, on loop: any EventLoop) {
        authority = "\(place)"
        authorization = credentials.token.map { "Bearer \($0)" }
        self.loop = loop
        output.writePreface()
        let bootstrap = ClientBootstrap(group: loop).connectTimeout(.seconds(10))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    let name = place.isAddress ? nil : place.host
                    let tls = try NIOSSLClientHandler(context: credentials.tls, serverHostname: name)
                    try channel.pipeline.syncOperations.addHandlers(tls, self)
                }
            }
        // Asking the resolver for an address would cost a thread's work for each connection.
        let address = try? SocketAddress(ipAddress: place.host, port: place.port)
        let connected =
            address.map { bootstrap.connect(to: $0) } ?? bootstrap.connect(host: place.host, port: place.port)
        connected.whenFailure { self.lose("\($0)") }
    }

    func close() { lose("the client closed the connection") }

    func channelActive(context: ChannelHandlerContext) {
        guard loss == nil else { return context.close(promise: nil) }
        self.context = context
        flush()
    }

    // MARK: Requests

    /// Returns the stream; nil if the connection is lost.
    @discardableResult
    func send(_ exchange: Exchange) -> UInt32? {
        if let loss {
            loop.execute { exchange.end(loss: loss) }
            return nil
        }
        let (stream, request) = (nextStream, exchange.request)
        nextStream += 2
        exchanges[stream] = exchange
        do { try write(request, to: stream) } catch { lose("\(error)") }
        if request.recurs { flush() } else { flushSoon() }
        return stream
    }

    /// Ends a request that is still open.
    func cancel(_ stream: UInt32) {
        guard let exchange = exchanges.removeValue(forKey: stream) else { return }
        output.writeFrameHead(.reset, stream: stream, length: 4)
        // CANCEL, RFC 9113 §7.
        output.writeInteger(UInt32(8))
        flushSoon()
        exchange.end(loss: Self.cancelled)
    }

    private func write(_ request: APIRequest, to stream: UInt32) throws {
        var block: ByteBuffer = try headerBlock(request)
        let flags = FrameFlag.endHeaders | (request.body == nil ? FrameFlag.endStream : 0)
        output.writeFrameHead(.headers, flags: flags, stream: stream, length: block.readableBytes)
        output.writeBuffer(&block)
        if let body = request.body {
            precondition(body.readableBytes <= Wire.frameBytesMax, "a body of \(body.readableBytes) bytes")
            blocked.append((stream, body))
            unblock()
        }
    }

    private func headerBlock(_ request: APIRequest) throws -> ByteBuffer {
        if request.recurs, let recurring, recurring.path == request.path { return recurring.block }
        let fields: HPACKHeaders = headers(request)
        var block: ByteBuffer = ByteBuffer()
        block.reserveCapacity(256)
        try encoder.encode(headers: fields, to: &block)
        // A field of one byte is an index, which adds nothing to the table (RFC 7541 §6.1).
        recurring = request.recurs && block.readableBytes == fields.count ? (request.path, block) : nil
        return block
    }

    private func flushSoon() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        loop.execute { self.flush() }
    }

    private func headers(_ request: APIRequest) -> HPACKHeaders {
        var fields = HPACKHeaders()
        fields.reserveCapacity(10)
        fields.add(name: ":authority", value: authority)
        fields.add(name: ":method", value: request.method)
        fields.add(name: ":path", value: request.path)
        fields.add(name: ":scheme", value: "https")
        fields.add(name: "accept", value: request.accept.acceptHeader)
        fields.add(name: "user-agent", value: "bench/v1.36.0 (linux/amd64) kubernetes/0000000")
        if let authorization { fields.add(name: "authorization", value: authorization) }
        if let body = request.body {
            fields.add(name: "content-type", value: request.contentType.rawValue)
            fields.add(name: "content-length", value: String(body.readableBytes))
        }
        if request.acceptsGzip { fields.add(name: "accept-encoding", value: "gzip") }
        return fields
    }

    private func unblock() {
        while let (stream, body) = blocked.first, body.readableBytes <= window {
            blocked.removeFirst()
            window -= body.readableBytes
            output.writeFrameHead(.data, flags: FrameFlag.endStream, stream: stream, length: body.readableBytes)
            output.writeImmutableBuffer(body)
        }
    }

    private func flush() {
        isFlushScheduled = false
        guard let context, output.readableBytes > 0 else { return }
        let frames = output
        output = ByteBuffer()
        context.writeAndFlush(wrapOutboundOut(frames), promise: nil)
    }

    // MARK: Frames

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        var bytes = unwrapInboundIn(data)
        if input.readableBytes == 0 { input = bytes } else { input.writeBuffer(&bytes) }
        while let head = FrameHead(at: input.readerIndex, of: input),
            input.readableBytes >= FrameHead.bytes + head.length
        {
            input.moveReaderIndex(forwardBy: FrameHead.bytes)
            guard let body = input.readSlice(length: head.length) else { break }
            take(head, body)
        }
        if input.readableBytes == 0 { input = ByteBuffer() } else { input.discardReadBytes() }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        if unreported > Wire.windowBytes / 4 {
            output.writeWindowUpdate(by: unreported)
            unreported = 0
        }
        flush()
    }

    private func take(_ head: FrameHead, _ body: ByteBuffer) {
        var body = body
        switch FrameType(rawValue: head.type) {
        case .data:
            guard head.flags & FrameFlag.padded == 0 else { return lose("padded frames are not understood") }
            unreported += head.length
            exchanges[head.stream]?.take(body)
            endIfLast(head)
        case .headers: takeHeaders(head, &body)
        case .reset: exchanges.removeValue(forKey: head.stream)?.end(loss: "the stream was reset")
        case .settings where head.flags & FrameFlag.ack == 0:
            isReady = true
            output.writeFrameHead(.settings, flags: FrameFlag.ack, length: 0)
        case .ping where head.flags & FrameFlag.ack == 0:
            output.writeFrameHead(.ping, flags: FrameFlag.ack, length: 8)
            output.writeBuffer(&body)
        case .windowUpdate where head.stream == 0:
            window += Int(body.readInteger(as: UInt32.self) ?? 0)
            unblock()
        case .goAway where leavesAtGoAway: lose("the server sent GOAWAY")
        default: break
        }
    }

    private func takeHeaders(_ head: FrameHead, _ body: inout ByteBuffer) {
        guard head.flags & (FrameFlag.endHeaders | FrameFlag.padded | FrameFlag.priority) == FrameFlag.endHeaders else {
            return lose("headers with flags \(head.flags) are not understood")
        }
        do {
            let fields = try decoder.decodeHeaders(from: &body)
            if let exchange = exchanges[head.stream], let status = fields.first(name: ":status").flatMap({ Int($0) }) {
                exchange.status = status
                exchange.contentType = fields.first(name: "content-type") ?? ""
                exchange.hasRetryAfter = status == 429 && fields.contains(name: "retry-after")
            }
            endIfLast(head)
        } catch { lose("\(error)") }
    }

    private func endIfLast(_ head: FrameHead) {
        if head.flags & FrameFlag.endStream != 0 { exchanges.removeValue(forKey: head.stream)?.end() }
    }

    private func lose(_ reason: String) {
        guard loss == nil else { return }
        loss = reason
        let open = exchanges
        exchanges = [:]
        for stream in open.keys.sorted() { open[stream]?.end(loss: reason) }
        context?.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        self.context = nil
        lose("the connection was closed")
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) { lose("\(error)") }
}
