// A living peer that reads nothing keeps its stream and loses no byte of it, a dead one is noticed, and a stream that
// was cut does not look complete.
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import NetConnections
import NetHTTP
import Synchronization
import TestSupport
import Testing

/// More than the kernel's buffers on both sides hold.
private let largeBytes = 16 << 20
private let upgradeHeaders = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]

/// A TCP client that reads only after `resume`.
private final class PausedClient: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    let bytes = Atomic(0)
    let errors = Counter()

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        bytes.add(unwrapInboundIn(data).readableBytes, ordering: .relaxed)
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { errors.increment() }

    func connect(_ port: Int, sending text: String) async throws -> any Channel {
        let channel = try await ClientBootstrap(group: testGroup).channelOption(.autoRead, value: false)
            .channelInitializer { $0.pipeline.addHandler(self) }.connect(host: "127.0.0.1", port: port).get()
        try await channel.writeAndFlush(ByteBuffer(string: text))
        return channel
    }

    /// Reads until the connection ends, and returns the number of bytes.
    func resume(_ channel: any Channel) async throws -> Int {
        channel.setOption(.autoRead, value: true).whenFailure { _ in }
        try await eventually("the connection ends") { !channel.isActive }
        return bytes.load(ordering: .relaxed)
    }
}

private func upgrade(_ client: HTTPClient, _ port: Int) async throws -> RawConnection {
    let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false)
    let request = HTTPClientRequest(method: "POST", endpoint: endpoint, target: "/", headers: upgradeHeaders)
    return try #require(try await client.upgrade(request).connection)
}

/// Runs `body` with the port of a proxy that joins its clients to a server with this behaviour.
private func withRelay(
    commandFailure: ByteBuffer? = nil, to behaviour: @escaping @Sendable (RawConnection) -> Void,
    body: (HTTPClient, Int) async throws -> Void
) async throws {
    let client = HTTPClient(configuration: HTTPClientConfiguration(), group: testGroup)
    try await withServer(service: { $1.upgradeToRaw(status: 101, headers: upgradeHeaders, behaviour) }) { back in
        try await withServer(service: { _, response in
            Task {
                response.join(
                    try await upgrade(client, back), status: 101, headers: upgradeHeaders,
                    commandFailure: commandFailure)
            }
        }) { port in try await body(client, port) }
    }
    await client.shutdown()
}

struct PausedReaderTests {
    @Test(arguments: [true, false])
    func `a paced response outlasts the write timeout`(http1Only: Bool) async throws {
        let unpacedEnds = Counter()
        try await withServer(
            tls: try TestPKI.shared.serverTLS(), adjust: { $0.writeTimeout = .milliseconds(100) },
            service: { request, response in
                if request.path != "/paced" { response.onSent { unpacedEnds.increment() } }
                response.sendHead(status: 200, headers: [], isPaced: request.path == "/paced")
                response.write(ByteBuffer(repeating: 120, count: largeBytes))
                response.end()
            }
        ) { port in
            let client = HTTPClient(
                configuration: HTTPClientConfiguration(tls: try TestPKI.shared.clientTLS()), group: testGroup)
            func get(_ path: String) async throws -> HTTPClientStream {
                var request = HTTPClientRequest(
                    method: "GET", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true), target: path)
                request.http1Only = http1Only
                return try await client.stream(request)
            }
            let (paced, unpaced) = (try await get("/paced"), try await get("/unpaced"))
            try await eventually("the later, unpaced response is cut") { unpacedEnds.value == 1 }
            var count = 0
            while let chunk = try await paced.body.next() { count += chunk.readableBytes }
            #expect(count == largeBytes)
            unpaced.body.cancel()
            await client.shutdown()
        }
    }

    @Test(arguments: [
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n",
        "GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n"
    ])
    func `a reader that pauses at the end of its connection gets every byte`(request: String) async throws {
        try await withServer(service: { request, response in
            let body = ByteBuffer(repeating: 120, count: largeBytes)
            guard request.upgradeProtocol != nil else { return response.send(status: 200, headers: [], body: body) }
            response.upgradeToRaw(status: 101, headers: []) { raw in
                raw.send(body)
                raw.close()
            }
        }) { port in
            let client = PausedClient()
            let channel = try await client.connect(port, sending: request)
            // Longer than any grace period of a close. Input makes a closed socket drop what it has not sent.
            try await Task.sleep(for: .seconds(6))
            if request.contains("Upgrade") { try await channel.writeAndFlush(ByteBuffer(string: "ping")) }
            #expect(try await client.resume(channel) > largeBytes)
        }
    }

    @Test func `a response that ends with its connection is reset when it is cut`() async throws {
        try await withServer(service: { _, response in
            response.sendHead(status: 200, headers: [])
            response.reset()
        }) { port in
            let client = PausedClient()
            _ = try await client.resume(try await client.connect(port, sending: "GET / HTTP/1.0\r\n\r\n"))
            #expect(client.errors.value > 0)
        }
    }

    @Test(arguments: [true, false])
    func `a relay passes a cut on as a cut, and an end as an end`(isCut: Bool) async throws {
        try await withRelay(to: { raw in
            raw.onReceive { bytes in
                raw.send(bytes)
                if isCut { raw.cut() } else { raw.close() }
            }
        }) { client, port in
            let (raw, got, ends) = (try await upgrade(client, port), Collector(), Counter())
            raw.onReceive { got.append($0) }
            raw.onInputClosed { ends.increment() }
            raw.send(ByteBuffer(string: "last"))
            try await eventually { ends.value == 1 }
            #expect(got.text == "last" && raw.isCut == isCut)
            raw.close()
        }
    }

    @Test(arguments: [true, false])
    func `a command over SPDY gets a failure if its session ends without a result`(hasResult: Bool) async throws {
        // Data frames: "out" on stream 1, "ok" on stream 3, and the beginning of another one.
        let (output, result, half): ([UInt8], [UInt8], [UInt8]) = (
            [0, 0, 0, 1, 0, 0, 0, 3] + "out".utf8, [0, 0, 0, 3, 0, 0, 0, 2] + "ok".utf8, [0, 0, 0, 1, 0, 0, 0, 99, 120]
        )
        try await withRelay(
            commandFailure: ByteBuffer(string: "lost"),
            to: { raw in
                let got = Collector()
                raw.onReceive { bytes in
                    got.append(bytes)
                    guard got.text.hasSuffix("begin") else { return }
                    for frame in [output, hasResult ? result : [], half] { raw.send(ByteBuffer(bytes: frame)) }
                    raw.close()
                }
            }
        ) { client, port in
            let session = try #require(await SPDYSession.start(on: try await upgrade(client, port)))
            let stdout = try #require(session.open([("streamtype", "stdout")]))
            let error = try #require(session.open([("streamtype", "error")]))
            let (out, status, ends) = (Collector(), Collector(), Counter())
            stdout.onReceive { out.append($0) }
            error.onReceive { status.append($0) }
            for stream in [stdout, error] { stream.onEnd { ends.increment() } }
            stdout.send(ByteBuffer(string: "begin"))
            try await eventually { ends.value == 2 }
            #expect(out.text == "out" && stdout.isCut)
            #expect(status.text == (hasResult ? "ok" : "lost"))
        }
    }

    @Test func `the balancer delivers the whole answer to a client that has half-closed and reads slowly`() async throws
    {
        let server = try await ServerBootstrap(group: testGroup).childChannelOption(
            .allowRemoteHalfClosure, value: true
        )
        .childChannelInitializer { channel in
            channel.writeAndFlush(ByteBuffer(repeating: 120, count: largeBytes)).whenComplete { _ in
                channel.whenDelivered { channel.close(promise: nil) }
            }
            return channel.eventLoop.makeSucceededVoidFuture()
        }.bind(host: "127.0.0.1", port: 0).get()
        let balancer = Balancer(
            backends: [Backend(host: "127.0.0.1", port: server.localAddress?.port ?? 0)], listenGroup: testGroup,
            probe: { _, _ in .healthy }, logger: Logger(label: "test"))
        let client = PausedClient()
        let channel = try await client.connect(try await balancer.listen(host: "127.0.0.1", port: 0), sending: "?")
        try await channel.setOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 2048)).get()
        try await channel.close(mode: .output)
        #expect(try await client.resume(channel) == largeBytes)
        await balancer.stop()
        try await server.close()
    }
}

struct PeerWatchTests {
    @Test(arguments: [
        (0, 0, 120, false), (0, 2, 240, false), (3, 0, 2, false), (3, 0, 30, true), (0, 3, 30, true), (7, 0, 0, true)
    ])
    func `a peer is dead only if it leaves several questions unanswered`(
        retransmissions: Int, probes: Int, silence: Int, isDead: Bool
    ) {
        let signs = PeerSigns(retransmissions: retransmissions, probes: probes, silence: .seconds(Int64(silence)))
        #expect(signs.isDead(silenceMax: .seconds(30)) == isDead)
    }

    /// Makes the socket's kernel drop every segment, as if its machine were dead.
    private func deafen(_ channel: any Channel) async throws {
        let result: CInt? = try await channel.eventLoop.submit {
            try channel.pipeline.syncOperations.withUnsafeTransportIfAvailable { (socket: CInt) in
                // The filter has the one instruction "return 0".
                [UInt64(6).littleEndian].withUnsafeBytes { instruction in
                    let program: [UInt] = [1, UInt(bitPattern: instruction.baseAddress)]
                    return setsockopt(socket, SOL_SOCKET, SO_ATTACH_FILTER, program, 16)
                }
            }
        }.get()
        try #require(result == 0)
    }

    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `a dead peer loses its connection, while one that reads nothing keeps it`() async throws {
        let accepted = Mutex<[any Channel]>([])
        let server = try await ServerBootstrap(group: testGroup).childChannelInitializer { channel in
            PeerWatch.start(on: channel, silenceMax: .milliseconds(300))
            accepted.withLock { $0.append(channel) }
            return channel.eventLoop.makeSucceededVoidFuture()
        }.bind(host: "127.0.0.1", port: 0).get()
        let (port, paused) = (server.localAddress?.port ?? 0, PausedClient())
        let living = try await paused.connect(port, sending: "?")
        try await eventually { accepted.withLock { $0.count == 1 } }
        let dead = try await PausedClient().connect(port, sending: "?")
        try await eventually { accepted.withLock { $0.count == 2 } }
        try await deafen(dead)
        let ends = accepted.withLock { $0 }
        let sent: EventLoopFuture<Void> = ends[0].writeAndFlush(ByteBuffer(repeating: 120, count: largeBytes))
        ends[1].writeAndFlush(ByteBuffer(string: "!"), promise: nil)
        try await eventually("the dead peer is noticed") { !ends[1].isActive }
        sent.whenComplete { _ in ends[0].close(promise: nil) }
        #expect(try await paused.resume(living) == largeBytes)
        try await dead.close()
        try await server.close()
    }
}
