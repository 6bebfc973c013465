// The HTTP/2 server connection on a channel without a socket: turns of streams, windows, stalls and reported bytes.
// `GRPCServerFramesTests` sends it the frames of hostile clients.
import NIOCore
import NIOEmbedded
import NIOHPACK
import NetHTTP2
import Testing

private typealias Frame = (type: UInt8, flags: UInt8, stream: UInt32, body: [UInt8])

private func number(_ value: UInt32) -> [UInt8] { (0..<4).map { UInt8(truncatingIfNeeded: value >> (24 - 8 * $0)) } }

private final class Request: HTTP2StreamHandler, HTTP2Sender {
    let stream: HTTP2Stream
    var wantsInput = true
    var (acceptedBytes, closings) = (0, 0)

    init(_ stream: HTTP2Stream) { self.stream = stream }
    func received(_ bytes: ByteBuffer) {}
    func inputEnded() {}
    func sentWaitingBytes() {}
    func closed() { closings += 1 }
    func accepted(_ bytes: Int) { acceptedBytes += bytes }
    func answer(_ count: Int) {
        stream.sendHead { $0.add(status: 200) }
        stream.send(ByteBuffer(repeating: 7, count: count), isLast: true)
    }
}

/// A server connection, and a client that writes frames by hand.
private final class Wire: HTTP2Service {
    let channel = EmbeddedChannel()
    var connection: HTTP2Connection?
    var requests: [UInt32: Request] = [:]
    var idleCount = 0

    init(streamWindow: UInt32, tableBytes: UInt32 = 4096) throws {
        let settings = HTTP2ServerSettings(
            streamsMax: 10, streamWindowBytes: 65_536, connectionWindowBytes: 100_000, headerBytesMax: 4096,
            controlFramesMax: 1000, batchBytes: 40_000)
        try channel.pipeline.syncOperations.addHandler(HTTP2Connection(settings, service: self))
        try channel.connect(to: SocketAddress(unixDomainSocketPath: "/nowhere")).wait()
        try channel.writeInbound(ByteBuffer(string: "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"))
        try send(4, 0, 0, [0, 4] + number(streamWindow) + [0, 1] + number(tableBytes))
        try send(8, 0, 0, number(1 << 30))
        _ = try frames()
    }

    func handle(_ event: HTTP2Event) {
        if case .began(let made, _) = event { connection = made }
        if case .idle = event { idleCount += 1 }
    }

    func open(_ stream: HTTP2Stream, _ fields: HPACKHeaders) {
        let request = Request(stream)
        (stream.handler, stream.sender, requests[stream.id]) = (request, request, request)
    }

    func send(_ type: UInt8, _ flags: UInt8, _ stream: UInt32, _ body: [UInt8]) throws {
        let head = number(UInt32(body.count)).dropFirst() + [type, flags] + number(stream)
        try channel.writeInbound(ByteBuffer(bytes: head + body))
    }

    func open(_ id: UInt32, hasBody: Bool = false) throws -> Request {
        try send(1, hasBody ? 4 : 5, id, [0x82, 0x86, 0x84])
        return try #require(requests[id])
    }

    /// The frames that the server has written since the last call.
    func frames() throws -> [Frame] {
        channel.embeddedEventLoop.run()
        var all: [Frame] = []
        while var bytes = try channel.readOutbound(as: ByteBuffer.self) {
            while let (word, flags, stream) = bytes.readMultipleIntegers(as: (UInt32, UInt8, UInt32).self) {
                let body = bytes.readBytes(length: Int(word >> 8))
                all.append((UInt8(word & 255), flags, stream, try #require(body)))
            }
        }
        return all
    }
}

struct HTTP2ConnectionTests {
    @Test func `a large response does not hold back a later one`() throws {
        let wire = try Wire(streamWindow: 1 << 30)
        let (large, small) = (try wire.open(1), try wire.open(3))
        large.answer(1 << 20)
        small.answer(20_000)
        let data = try wire.frames().filter { $0.type == 0 }
        #expect(data.prefix(4).map(\.stream) == [1, 3, 1, 3])
        #expect(data.filter { $0.flags == 1 }.map(\.stream) == [3, 1])
        #expect(data.reduce(0) { $0 + $1.body.count } == 1 << 20 + 20_000)
        #expect([large.acceptedBytes, small.acceptedBytes] == [1 << 20, 20_000])
        #expect([large.closings, small.closings, wire.idleCount] == [1, 1, 1])
    }

    @Test func `the responses of one iteration go out in one write`() throws {
        let wire = try Wire(streamWindow: 1000)
        for request in [try wire.open(1), try wire.open(3), try wire.open(5)] { request.answer(100) }
        wire.channel.embeddedEventLoop.run()
        #expect(try wire.channel.readOutbound(as: ByteBuffer.self)?.readableBytes == 3 * (9 + 1 + 9 + 100))
    }

    @Test(arguments: ["reset", "stall", "close"])
    func `bytes that are never sent are still reported, once`(_ end: String) throws {
        let wire = try Wire(streamWindow: 100)
        let request = try wire.open(1)
        request.answer(1000)
        #expect(try wire.frames().last?.body.count == 100)
        #expect(request.acceptedBytes == 100 && wire.connection?.waitingBytes == 900)
        switch end {
        case "reset": try wire.send(3, 0, 1, number(8))
        case "stall": for _ in 0..<2 { wire.connection?.resetStalledStreams() }
        default: wire.channel.close(promise: nil)
        }
        #expect(try wire.frames().map(\.type) == (end == "stall" ? [3] : []))
        #expect(request.acceptedBytes == 1000 && request.closings == 1 && wire.connection?.waitingBytes == 0)
    }

    @Test func `a client that reads slowly is not taken for stalled`() throws {
        let wire = try Wire(streamWindow: 0)
        let request = try wire.open(1)
        request.answer(5)
        for _ in 0..<5 {
            wire.connection?.resetStalledStreams()
            try wire.send(8, 0, 1, number(1))
        }
        #expect(try wire.frames().map(\.type) == [1, 0, 0, 0, 0, 0])
    }

    @Test func `a body that is not read keeps its window shut, and others still get through`() throws {
        let wire = try Wire(streamWindow: 100)
        let held = try wire.open(1, hasBody: true)
        held.wantsInput = false
        let piece = [UInt8](repeating: 1, count: 16_384)
        for _ in 0..<4 { try wire.send(0, 0, 1, piece) }
        #expect(try wire.frames().isEmpty)
        _ = try wire.open(3, hasBody: true)
        // More than the rest of the connection's window: without updates this would be a connection error.
        for _ in 0..<20 { try wire.send(0, 0, 3, piece) }
        #expect(Set(try wire.frames().map { [UInt32($0.type), $0.stream] }) == [[8, 0], [8, 3]])
        held.stream.resumeInput()
        #expect(try wire.frames().contains { $0.type == 8 && $0.stream == 1 && $0.body == number(65_536) })
    }

    @Test func `consumed bytes are returned when a held body has used up the connection's window`() throws {
        let wire = try Wire(streamWindow: 100)
        let piece = [UInt8](repeating: 1, count: 10_000)
        _ = try wire.open(1, hasBody: true)
        for _ in 0..<4 { try wire.send(0, 0, 1, piece) }
        try wire.open(3, hasBody: true).wantsInput = false
        for _ in 0..<6 { try wire.send(0, 0, 3, piece) }
        #expect(try wire.frames().filter { $0.stream == 0 }.map(\.body) == [number(40_000)])
    }

    @Test func `the rest of an answered request is refused only on demand`() throws {
        let wire = try Wire(streamWindow: 100)
        let request = try wire.open(1, hasBody: true)
        request.answer(10)
        #expect(try wire.frames().map(\.type) == [1, 0] && request.closings == 0)
        request.stream.dropRestOfInput()
        #expect(try wire.frames().map(\.body) == [number(0)] && request.closings == 1)
    }

    @Test(arguments: [4096, 0] as [UInt32])
    func `another decoder reads the same headers, also past a full table and in several frames`(_ table: UInt32) throws
    {
        let wire = try Wire(streamWindow: 100, tableBytes: table)
        var decoder = HPACKDecoder(
            allocator: ByteBufferAllocator(), maxDynamicTableSize: 4096, maxHeaderListSize: 1 << 20)
        var state: UInt64 = 2026
        func random(_ bound: Int) -> Int {
            state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
            return Int(state >> 33) % bound
        }
        for id in stride(from: UInt32(1), to: 600, by: 2) {
            let fields = (0...random(8)).map { _ in
                let length = random(60) == 0 ? 20_000 : [0, 1, 2, 126, 127][random(5)]
                return ("x-\(random(id < 100 ? 6 : 90))", String(repeating: "é", count: length % 2 + length / 2))
            }
            try wire.open(id).stream.sendHead(isLast: true) { for (name, value) in fields { $0.add(name, value) } }
            let frames = try wire.frames()
            #expect(frames.allSatisfy { $0.body.count <= 16_384 } && frames.filter { $0.flags & 4 != 0 }.count == 1)
            var block = ByteBuffer(bytes: frames.flatMap(\.body))
            let decoded = try decoder.decodeHeaders(from: &block)
            try #require(decoded.map { [$0.name, $0.value] } == fields.map { [$0.0, $0.1] })
        }
    }
}
