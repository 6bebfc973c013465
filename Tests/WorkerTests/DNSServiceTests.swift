// The DNS server with real sockets on 127.0.0.1, and servers of the test's own as its upstream.
import API
import CLinux
import DNSServer
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetDNS
import Synchronization
import TestSupport
import Testing

/// A DNS server over UDP and TCP that answers as it is told, and counts.
final class UpstreamServer: Sendable {
    let service: DNSService
    let group: MultiThreadedEventLoopGroup
    private let host: String

    init(_ names: [String: String], host: String = "127.0.0.1") async throws {
        self.host = host
        group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        var zone = try #require(Zone(domain: "example.org"))
        for (name, address) in names {
            zone.set(
                ServiceRecord([
                    "metadata": ["name": .string(name), "namespace": "x"], "spec": ["clusterIP": .string(address)]
                ]), key: "x/\(name)")
        }
        service = DNSService(
            configuration: DNSConfiguration(host: host, port: FreePort.take(), upstreams: []),
            zone: SharedZone(zone, isComplete: true), group: group, logger: Logger(label: "upstream"))
        try await service.start()
    }

    var address: String { "\(host)#\(service.port ?? 0)" }

    func stop() async throws {
        await service.stop()
        try await group.shutdownGracefully()
    }
}

@Suite(.serialized) struct DNSServiceTests {
    func server(
        _ zone: SharedZone, _ upstreams: [String], upstreamTimeout: TimeAmount? = nil
    ) async throws -> (DNSService, MultiThreadedEventLoopGroup) {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        var configuration = DNSConfiguration(host: "127.0.0.1", port: FreePort.take(), upstreams: upstreams)
        if let upstreamTimeout { configuration.upstreamTimeout = upstreamTimeout }
        let service = DNSService(configuration: configuration, zone: zone, group: group, logger: Logger(label: "dns"))
        try await service.start()
        return (service, group)
    }

    /// Sends bytes and returns what comes back within 5 s.
    func exchange(
        _ bytes: [UInt8], _ port: Int?, overTCP: Bool = false, host: String = "127.0.0.1"
    ) throws -> [UInt8] {
        let descriptor = socket(
            host.contains(":") ? AF_INET6 : AF_INET, Int32((overTCP ? SOCK_STREAM : SOCK_DGRAM).rawValue), 0)
        defer { close(descriptor) }
        var wait = timeval(tv_sec: 5, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &wait, socklen_t(MemoryLayout<timeval>.size))
        #expect(withAddress(host, UInt16(port ?? 0)) { connect(descriptor, $0, $1) } == 0)
        let out = overTCP ? [UInt8(bytes.count >> 8), UInt8(bytes.count & 0xff)] + bytes : bytes
        #expect(send(descriptor, out, out.count, 0) == out.count)
        var buffer = [UInt8](repeating: 0, count: 70_000)
        var found: [UInt8] = []
        while true {
            let count = recv(descriptor, &buffer, buffer.count, 0)
            if count > 0 { found += buffer[..<count] }
            if !overTCP || count <= 0 { return found }
            if found.count > 1, found.count >= 2 + Int(found[0]) << 8 + Int(found[1]) { return Array(found[2...]) }
        }
    }

    @Test func `questions about the cluster wait for the watches; others do not`() async throws {
        let upstream = try await UpstreamServer(["a": "192.0.2.1"])
        let zone = SharedZone(try ZoneTests.zone())
        let (service, group) = try await server(zone, [upstream.address])
        let port = service.port
        #expect(try exchange(try ForwardedAnswerTests.query("a.x.svc.example.org"), port).suffix(4) == [192, 0, 2, 1])
        let early = Task.detached {
            try self.exchange(try ForwardedAnswerTests.query("web.prod.svc.cluster.local"), port)
        }
        while zone.waitingCount == 0 { await Task.yield() }
        zone.markComplete()
        #expect(try await early.value.suffix(4) == [10, 96, 3, 4])
        await service.stop()
        try await upstream.stop()
        try await group.shutdownGracefully()
    }

    @Test func `an external name's answer has the alias and the address`() async throws {
        let upstream = try await UpstreamServer(["a": "192.0.2.1"])
        var zone = try ZoneTests.zone()
        zone.set(
            ServiceRecord(ZoneTests.service("far", ["type": "ExternalName", "externalName": "a.x.svc.example.org"])),
            key: "prod/far")
        let (service, group) = try await server(SharedZone(zone, isComplete: true), [upstream.address])
        for overTCP in [false, true] {
            let answer = try exchange(
                try ForwardedAnswerTests.query("far.prod.svc.cluster.local"), service.port, overTCP: overTCP)
            #expect(answer.count > 12 && answer[7] == 2 && answer.suffix(4) == [192, 0, 2, 1])
        }
        await service.stop()
        try await upstream.stop()
        try await group.shutdownGracefully()
    }

    @Test func `a server answers at addresses of both families and asks a nameserver at either`() async throws {
        let upstream = try await UpstreamServer(["a": "192.0.2.1"], host: "::1")
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let other = try await UpstreamServer([:])
        let port = try #require(other.service.port)
        await other.service.stop()
        let service = DNSService(
            configuration: DNSConfiguration(hosts: ["127.0.0.1", "::1"], port: port, upstreams: [upstream.address]),
            zone: SharedZone(try ZoneTests.zone(), isComplete: true), group: group, logger: Logger(label: "dns"))
        try await service.start()
        for host in ["127.0.0.1", "::1"] {
            for name in ["web.prod.svc.cluster.local", "a.x.svc.example.org"] {
                let answer = try exchange(try ForwardedAnswerTests.query(name), port, host: host)
                #expect(answer.suffix(4) == (name.hasPrefix("web") ? [10, 96, 3, 4] : [192, 0, 2, 1]))
            }
        }
        await service.stop()
        for server in [upstream, other] { try await server.stop() }
        try await group.shutdownGracefully()
    }

    @Test func `a large answer is truncated over UDP, not over TCP; an unreachable nameserver costs no time`()
        async throws
    {
        let upstream = try await UpstreamServer([:])
        var many = try #require(Zone(domain: "example.org"))
        let endpoints = (0..<200).map {
            ["addresses": [.string("192.0.2.\($0)")], "conditions": ["ready": true]] as JSON
        }
        many.set(ServiceRecord(ZoneTests.service("many", ["clusterIP": "None"])), key: "prod/many")
        many.set(slice: SliceRecord(ZoneTests.slice("many", .array(endpoints))), replacing: nil, key: "prod/many")
        let (large, largeGroup) = try await server(SharedZone(many, isComplete: true), [])
        // No answer would come if the service waited for the time-out of one of the first two servers.
        let (service, group) = try await server(
            SharedZone(try ZoneTests.zone(), isComplete: true),
            ["::1#9", "127.0.0.1#9", "127.0.0.1#\(large.port ?? 0)"], upstreamTimeout: .hours(1))
        let query = try ForwardedAnswerTests.query("many.prod.svc.example.org")
        let short = try exchange(query, service.port)
        #expect(short.count <= 512 && short.count > 2 && short[2] & 2 != 0)
        let whole = try exchange(query, service.port, overTCP: true)
        #expect(whole.count > 3000 && whole[2] & 2 == 0 && whole[7] == 200)
        await service.stop()
        await large.stop()
        try await upstream.stop()
        for group in [group, largeGroup] { try await group.shutdownGracefully() }
    }

    @Test func `a TCP connection is still read after many messages that get no reply`() async throws {
        let (service, group) = try await server(SharedZone(try ZoneTests.zone(), isComplete: true), [])
        let descriptor = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
        defer { close(descriptor) }
        var wait = timeval(tv_sec: 5, tv_usec: 0)
        setsockopt(descriptor, SOL_SOCKET, SO_RCVTIMEO, &wait, socklen_t(MemoryLayout<timeval>.size))
        #expect(withAddress("127.0.0.1", UInt16(service.port ?? 0)) { connect(descriptor, $0, $1) } == 0)
        let query = try ForwardedAnswerTests.query("web.prod.svc.cluster.local")
        let framed: [UInt8] = [0, UInt8(query.count)] + query
        var response = framed
        response[4] |= 0x80
        let responses: [UInt8] = Array(repeatElement(response, count: 100).joined())
        for out in [responses + framed, framed] {
            #expect(send(descriptor, out, out.count, 0) == out.count)
            var length = [UInt8](repeating: 0, count: 2)
            let lengthCount = recv(descriptor, &length, 2, Int32(MSG_WAITALL))
            try #require(lengthCount == 2)
            var answer = [UInt8](repeating: 0, count: Int(length[0]) * 256 + Int(length[1]))
            _ = recv(descriptor, &answer, answer.count, Int32(MSG_WAITALL))
            #expect(answer.suffix(4) == [10, 96, 3, 4])
        }
        await service.stop()
        try await group.shutdownGracefully()
    }

    @Test func `each kind of unsupported query is refused with its own code`() async throws {
        let (service, group) = try await server(SharedZone(try ZoneTests.zone(), isComplete: true), [])
        let version = try exchange(try ForwardedAnswerTests.query("a.org", edns: 1232, version: 1), service.port)
        #expect(version[3] & 15 == 0 && version[version.count - 6] == 1)
        var status = try ForwardedAnswerTests.query("a.org")
        status[2] = 0x11
        #expect(try exchange(status, service.port)[3] & 15 == DNSCode.notImplemented)
        #expect(try exchange(try ForwardedAnswerTests.query("a.org"), service.port)[3] & 15 == DNSCode.serverFailure)
        #expect(try exchange([0, 1, 1, 0, 0, 1, 0, 0, 0, 0, 0, 0, 63], service.port)[3] == DNSCode.formatError)
        await service.stop()
        try await group.shutdownGracefully()
    }
}
