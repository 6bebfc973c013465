// The border between the client's pool and its connections, for both versions of HTTP.
import NIOCore
import NIOPosix
import NetHTTP
import TestSupport
import Testing

/// A pool that counts the calls that come back unsent, and its own end. Only its connection keeps it.
private final class Pool: ClientConnectionOwner {
    private let returned: Counter
    private let freed: Counter
    init(_ returned: Counter, _ freed: Counter) { (self.returned, self.freed) = (returned, freed) }
    deinit { freed.increment() }

    func released(_ connection: any ClientConnection) {}
    func retired(_ connection: any ClientConnection) {}
    func updateStreamLimit(_ connection: any ClientConnection, streamsMax: Int) {}
    func failed(_ call: ClientCall, _ error: HTTPClientError, wasSent: Bool) {
        if !wasSent { returned.increment() }
    }
}

@Suite struct ClientConnectionTests {
    @Test(arguments: [1, 2])
    func `a connection that is closed gives a late call back to the pool, and then frees it`(
        version: Int
    ) async throws {
        let (returned, freed) = (Counter(), Counter())
        try await callLate(version, returned, freed)
        try await eventually("nothing keeps the pool", within: .seconds(10)) { freed.value == 1 }
    }

    private func callLate(_ version: Int, _ returned: Counter, _ freed: Counter) async throws {
        let listener = try await ServerBootstrap(group: testGroup).bind(host: "127.0.0.1", port: 0).get()
        let port = listener.localAddress?.port ?? 0
        let channel = try await ClientBootstrap(group: testGroup).connect(host: "127.0.0.1", port: port).get()
        let connection = try await channel.eventLoop.submit { () throws -> any ClientConnection in
            let (pool, settings) = (Pool(returned, freed), HTTPClientConfiguration())
            return version == 1
                ? try HTTP1ClientConnection(channel: channel, owner: pool, configuration: settings)
                : try HTTP2ClientConnection(channel: channel, owner: pool, configuration: settings)
        }.get()
        connection.close()
        try await channel.closeFuture.get()
        let request = HTTPClientRequest(
            method: "POST", endpoint: HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false), target: "/")
        connection.execute(ClientCall(request, headers: [], bufferBytesMax: 1 << 10, deadlineCoversBody: true))
        try await eventually("the call is back", within: .seconds(10)) { returned.value == 1 }
        try await listener.close()
    }
}
