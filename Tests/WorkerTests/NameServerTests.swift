// The machine's DNS servers change while the worker runs.
import API
import DNSServer
import Logging
import NIOCore
import NIOPosix
import NodeSetup
import System
import TestSupport
import Testing

struct NameServerTests {
    @Test func `the file is read whatever its line ends and blanks`() {
        let text =
            "# none\r\nnameserver 192.0.2.1\r\n nameserver\tfd00::1 \n;nameserver 192.0.2.2\nsearch example.org\n"
        #expect(NameServerWatch.servers(text) == ["192.0.2.1", "fd00::1"])
        #expect(NameServerWatch.servers("").isEmpty)
    }

    @Test(.timeLimit(.minutes(3)))
    func `outside names resolve once the machine knows a server`() async throws {
        let upstream = try await UpstreamServer(["a": "192.0.2.1"])
        let (service, group) = try await DNSServiceTests().server(
            SharedZone(try ZoneTests.zone(), isComplete: true), [])
        let port = service.port, query = try ForwardedAnswerTests.query("a.x.svc.example.org")
        try await inScratch { folder in
            let file = "\(folder)/resolv.conf"
            try Files.write("", to: file)
            let watch = NameServerWatch(file: file, own: [], dns: service, logger: Logger(label: "dns"))
            let watching = Task { await watch.run() }
            #expect(try DNSServiceTests().exchange(query, port)[3] & 15 == 2)
            try Files.write("nameserver \(upstream.address)\n", to: file)
            try await eventually("the name resolves") {
                try DNSServiceTests().exchange(query, port).suffix(4) == [192, 0, 2, 1]
            }
            watching.cancel()
        }
        await service.stop()
        try await upstream.stop()
        try await group.shutdownGracefully()
    }
}
