// A scrape of the metrics beside other requests.
import NIOPosix
import NetHTTP
import Testing

@Suite struct ScrapeTests {
    @Test func `a client cannot choose the value of a label`() async throws {
        let server = try await TestServer()
        _ = try server.curl("GET", "/version?dryRun=chosen")
        let page = try server.curl("GET", "/metrics").body
        #expect(page.contains("dry_run=\"invalid\"") && !page.contains("chosen"))
        await server.stop()
    }

    /// A page has megabytes. On an event loop it would delay health checks, and workers would drop their connections.
    @Test func `metrics are rendered outside the event loops`() async throws {
        let server = try await TestServer()
        let place = server.registry.gauge("test_on_event_loop", help: "1 if an event loop renders this page.")
        server.registry.onCollect { place.set(MultiThreadedEventLoopGroup.currentEventLoop == nil ? 0 : 1) }
        let page = try server.curl("GET", "/metrics")
        #expect(page.status == 200)
        let shown = page.body.split(separator: "\n").filter { $0.hasPrefix("test_on_event_loop ") }
        #expect(shown == ["test_on_event_loop 0"])
        await server.stop()
    }
}
