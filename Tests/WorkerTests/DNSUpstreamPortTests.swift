// The `#port` of an upstream DNS server: a number that is no port does not stop the worker.
import DNSServer
import Logging
import NIOCore
import NIOPosix
import Testing

@Suite struct DNSUpstreamPortTests {
    @Test func `an upstream whose port is out of range does not trap`() throws {
        let zone = try #require(Zone(domain: "cluster.local"))
        let configuration = DNSConfiguration(host: "127.0.0.1", port: 0, upstreams: ["127.0.0.1#99999", "::1#-1"])
        // The service is never started, so nothing is sent.
        let service = DNSService(
            configuration: configuration, zone: SharedZone(zone), group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "dns"))
        #expect(service.port == nil)
    }
}
