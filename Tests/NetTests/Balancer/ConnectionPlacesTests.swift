// How hosts share the places for connections of one listener.
import NIOCore
import NetConnections
import Testing

struct ConnectionPlacesTests {
    private func client(_ remote: String, _ local: String = "10.0.0.1") throws -> ConnectionLimiter.Client {
        .init(
            remote: try SocketAddress(ipAddress: remote, port: 40_000),
            local: try SocketAddress(ipAddress: local, port: 6443))
    }

    @Test func `clients of the listener's own machine are known by loopback and by its own address`() throws {
        for address in ["127.0.0.1", "127.0.0.9", "::1", "::ffff:127.0.0.1", "10.0.0.1", "::ffff:10.0.0.1"] {
            #expect(try client(address) == .local, "\(address)")
        }
        #expect(ConnectionLimiter.Client(remote: nil, local: nil) == .local)
        #expect(try client("10.0.0.2") == .host("10.0.0.2"))
        #expect(try client("::ffff:10.0.0.2", "::ffff:10.0.0.1") == .host("10.0.0.2"))
        #expect(try client("fd00::1") == .host("fd00::1"))
    }

    @Test func `a host that opens connections without end leaves places for others and for the machine itself`() throws
    {
        let places = ConnectionLimiter(hosts: 100, local: 10)
        let (flood, other) = (try client("10.0.0.2"), try client("10.0.0.3"))
        #expect((0..<1000).count { _ in places.reserve(flood) } == 50)
        #expect((0..<1000).count { _ in places.reserve(other) } == 25)
        #expect((0..<1000).count { _ in places.reserve(.local) } == 10)
        places.release(.local)
        #expect(places.reserve(.local) && !places.reserve(.local))
        for _ in 0..<25 { places.release(other) }
        #expect((0..<1000).count { _ in places.reserve(other) } == 25)
    }

    @Test func `one host gets as many places of a server as its limit says`() throws {
        let places = ConnectionLimiter(10)
        let host = try client("10.0.0.2")
        #expect((0..<100).count { _ in places.reserve(host) } == 10)
    }
}
