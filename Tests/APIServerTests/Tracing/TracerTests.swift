// The header of W3C Trace Context, and the way of spans to a collector that may be slow or away.
import Logging
import NIOPosix
import Synchronization
import TestSupport
import Testing
import Tracing

@Suite struct TracerTests {
    private static let header = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"

    @Test func `a context is read from its header and written as it was`() throws {
        let context = try #require(TraceContext(traceparent: Self.header))
        #expect(context.trace.text == "0af7651916cd43dd8448eb211c80319c")
        #expect(context.isSampled)
        #expect(context.traceparent == Self.header)
        let quiet = try #require(TraceContext(traceparent: String(Self.header.dropLast(2)) + "00"))
        #expect(!quiet.isSampled)
        #expect(TraceContext(traceparent: "01" + Self.header.dropFirst(2) + "-more")?.trace == context.trace)
    }

    @Test(arguments: [
        "", "00", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331",
        "ff-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01",
        "00-00000000000000000000000000000000-b7ad6b7169203331-01",
        "00-0af7651916cd43dd8448eb211c80319c-0000000000000000-01",
        "00-0AF7651916CD43DD8448EB211C80319C-b7ad6b7169203331-01",
        "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01-x",
        "00_0af7651916cd43dd8448eb211c80319c_b7ad6b7169203331_01",
        "00-0af7651916cd43dd8448eb211c80319ü-b7ad6b7169203331-01",
        String(repeating: "0", count: 100_000)
    ])
    func `a header that breaks the format gives no context`(_ text: String) {
        #expect(TraceContext(traceparent: text) == nil)
    }

    @Test func `a pod without an annotation is traced by its uid`() throws {
        let uid = "6a1f3b52-9a0e-4c55-8f0e-1b2c3d4e5f60"
        let context = try #require(TraceContext(uid: uid, annotation: nil))
        #expect(context.trace.text == "6a1f3b529a0e4c558f0e1b2c3d4e5f60")
        #expect(TraceContext(uid: uid, annotation: Self.header)?.traceparent == Self.header)
        #expect(TraceContext(uid: uid, annotation: "broken") == context)
        #expect(TraceContext(uid: "static", annotation: nil) == nil)
    }

    @Test(arguments: ["", "localhost:4318", "ftp://a", "http://"])
    func `a collector's address that is no URL is refused`(_ url: String) {
        #expect(throws: TracingError.self) { try TracerSettings(url: url, share: 1) }
    }

    private func tracer(_ port: Int, spansMax: Int = 8192, share: Double = 1) throws -> Tracer {
        var settings = try TracerSettings(url: "http://127.0.0.1:\(port)", share: share)
        settings.spansMax = spansMax
        var logger = Logger(label: "tracer")
        logger.logLevel = .critical
        return try Tracer(
            settings, service: "test", instance: "one", group: MultiThreadedEventLoopGroup.singleton, logger: logger)
    }

    private func span(_ name: String, _ tracer: Tracer) -> Span {
        Span(
            name, tracer.newContext(after: nil), parent: 7, kind: .server, start: 1.7e9, end: 1.7e9 + 0.25,
            attributes: [("text", "ä"), ("number", -3)], failure: "status 500")
    }

    @Test func `a collector gets a span as it was recorded`() async throws {
        let collector = TraceCollector()
        let tracer = try tracer(try await collector.start(MultiThreadedEventLoopGroup.singleton))
        tracer.record(span("work", tracer))
        let found = try await collector.span { $0.name == "work" }
        #expect(collector.paths == ["POST /v1/traces application/x-protobuf"])
        #expect(collector.failure == nil)
        #expect(found.service == "test")
        #expect(found.parent == "0000000000000007")
        #expect(found.trace.count == 32 && found.span.count == 16 && found.kind == 2 && found.isFailure)
        #expect(found.end - found.start == 250_000_000)
        #expect(found.attributes == ["text": "ä", "number": "-3"])
        await tracer.stop()
        await collector.stop()
    }

    @Test func `without a collector a full queue drops new spans, and the others arrive once it is there`() async throws
    {
        let collector = TraceCollector()
        collector.status.withLock { $0 = 503 }
        let tracer = try tracer(try await collector.start(MultiThreadedEventLoopGroup.singleton), spansMax: 3)
        for number in 1...5 { tracer.record(span("span \(number)", tracer)) }
        #expect(tracer.counts.dropped == 2)
        #expect(collector.spans.isEmpty)
        collector.status.withLock { $0 = 200 }
        _ = try await collector.span { $0.name == "span 3" }
        #expect(collector.spans.map(\.name) == ["span 1", "span 2", "span 3"])
        await tracer.stop()
        #expect(tracer.counts.sent == 3)
        await collector.stop()
    }

    @Test func `only the asked share is traced, but for requests whose client decided`() async throws {
        let tracer = try tracer(9, share: 0)
        #expect(!tracer.newContext(after: nil).isSampled)
        #expect(tracer.newContext(after: TraceContext(traceparent: Self.header)).isSampled)
        tracer.record(span("none", tracer))
        #expect(tracer.counts == (0, 0))
        await tracer.stop()
    }
}
