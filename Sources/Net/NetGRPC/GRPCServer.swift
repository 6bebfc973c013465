// A gRPC listener: HTTP/2 over TLS (ALPN h2) or plain TCP or a Unix socket. Stops with GOAWAY. Connections of other
// protocols are passed to `otherProtocol`, when there is one. It must never keep a connection whose TLS handshake does
// not end, or that sends nothing.
import Glibc
import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS
import NetConnections
import NetHTTP2
import NetPKI
import Synchronization

/// Bytes received and sent on all connections of a server.
package final class GRPCTraffic: Sendable {
    package let receivedBytes = Atomic<Int>(0)
    package let sentBytes = Atomic<Int>(0)
    package init() {}
}

/// Settings of a `GRPCServer`.
package struct GRPCServerConfiguration: Sendable {
    /// Counts received and sent bytes, frames included.
    package var traffic: GRPCTraffic?
    package enum Address: Sendable { case tcp(host: String, port: Int), unix(path: String) }

    package var address: Address
    package var tls: ServerTLS?
    package var messageBytesMax = 16 << 20
    /// The flow-control window of one stream.
    package var windowBytes = 1 << 20
    /// The limit on the concurrent streams of one connection.
    package var streamsMax = 10_000
    /// The limit on the connections from one remote host. Local processes together have the same limit, and all remote
    /// hosts together twice that.
    package var connectionsMax = 10_000
    /// The limit on the response bytes that wait for the client of one connection. Above it, new calls and large
    /// responses are refused.
    package var waitingBytesMax = 256 << 20
    /// A finished call is reset if its client reads nothing of the remaining response for this long.
    package var responseStallTimeout: TimeAmount = .seconds(30)
    /// The rate limit on the HTTP/2 control frames of one connection.
    package var controlFramesMax = 1_000_000
    /// Time for the TLS handshake, and on plain connections for the first bytes.
    package var handshakeTimeout: TimeAmount = .seconds(10)
    /// The clock for checking the expiry of client certificates, in seconds since 1970.
    package var clock: @Sendable () -> Int64 = { wallClockSeconds() }
    /// Sets up the pipeline of a connection that does not speak HTTP/2. If nil, such a connection is closed.
    package var otherProtocol: OtherProtocol?
    /// Answers requests over HTTP/2 that are not gRPC. If nil, they are refused with 415.
    package var plainRequest: (@Sendable (PlainRequest) -> Void)?
    /// The largest body of such a request.
    package var plainBytesMax = 1 << 20
    /// Called for each refused connection with its address and the reason: failed handshakes, bytes that are not
    /// HTTP/2.
    package var refused: @Sendable (_ address: String, _ reason: String) -> Void = { _, _ in }
    package typealias OtherProtocol = @Sendable (any Channel, ClientCertificate?) throws -> Void

    package init(address: Address, tls: ServerTLS? = nil) {
        self.address = address
        self.tls = tls
    }
}

/// Serves one `GRPCService`.
package final class GRPCServer: Sendable {
    /// The limit on the bytes of one connection that the socket has not accepted. Above it, the client's requests are
    /// not read.
    static let unsentBytesMax = 1 << 20

    private struct State {
        var listener: (any Channel)?
        var connections: [ObjectIdentifier: any Channel] = [:]
        var isStopped = false
    }

    private let configuration: GRPCServerConfiguration
    private let service: any GRPCService
    private let group: any EventLoopGroup
    private let state = Mutex(State())
    private let connectionLimiter: ConnectionLimiter

    package init(configuration: GRPCServerConfiguration, service: any GRPCService, group: any EventLoopGroup) {
        self.configuration = configuration
        self.service = service
        self.group = group
        connectionLimiter = ConnectionLimiter(configuration.connectionsMax)
    }

    /// Binds and serves; returns the bound port (0 for a Unix socket).
    package func start() async throws -> Int {
        let bootstrap = ServerBootstrap(group: group)
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture(withResultOf: channel.pauseAfterFailedAccepts)
            }
            .childChannelOption(.writeBufferWaterMark, value: .init(low: 256 << 10, high: Self.unsentBytesMax))
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    guard self.admit(channel) else { throw ChannelError.ioOnClosedChannel }
                    PeerWatch.start(on: channel)
                    try self.configure(channel)
                }
            }
        let listener: any Channel
        switch configuration.address {
        case .tcp(let host, let port):
            listener = try await bootstrap.childChannelOption(.tcpOption(.tcp_nodelay), value: 1).bind(
                host: host, port: port
            ).get()
        case .unix(let path):
            listener = try await bootstrap.bind(unixDomainSocketPath: path, cleanupExistingSocketFile: true).get()
        }
        state.withLock { $0.listener = listener }
        return listener.localAddress?.port ?? 0
    }

    private func admit(_ channel: any Channel) -> Bool {
        let id = ObjectIdentifier(channel)
        let isWithinLimit = connectionLimiter.admit(channel) {
            configuration.refused($0, "its host has too many connections")
        }
        guard isWithinLimit else { return false }
        let isAdmitted = state.withLock { state -> Bool in
            guard !state.isStopped else { return false }
            state.connections[id] = channel
            return true
        }
        if isAdmitted {
            channel.closeFuture.whenComplete { _ in self.state.withLock { _ = $0.connections.removeValue(forKey: id) } }
        }
        return isAdmitted
    }

    private func configure(_ channel: any Channel) throws {
        guard let tls = configuration.tls else { return try configureWithoutTLS(channel) }
        // After the handshake and `completeVerification`, `verdict` has the client's verified certificate, if any.
        let (handler, verdict) = tls.makeHandler()
        try channel.pipeline.syncOperations.addHandler(handler)
        try channel.pipeline.syncOperations.addHandler(
            ServerTLSHandshakeHandler(configuration) { [unowned handler] channel, negotiated in
                tls.completeVerification(verdict, handler)
                if negotiated == "h2" { return try self.install(on: channel, certificate: verdict.certificate) }
                try self.installOther(on: channel, certificate: verdict.certificate)
            })
    }

    private func configureWithoutTLS(_ channel: any Channel) throws {
        guard configuration.otherProtocol != nil else { return try install(on: channel, certificate: nil) }
        try channel.pipeline.syncOperations.addHandler(
            PrefaceSniffer(timeout: configuration.handshakeTimeout) { channel, isHTTP2 in
                if isHTTP2 { return try self.install(on: channel, certificate: nil) }
                try self.installOther(on: channel, certificate: nil)
            })
    }

    private func installOther(on channel: any Channel, certificate: ClientCertificate?) throws {
        guard let other = configuration.otherProtocol else { throw ChannelError.ioOnClosedChannel }
        try other(channel, certificate)
    }

    /// Adds the handler that speaks HTTP/2 and gRPC.
    private func install(on channel: any Channel, certificate: ClientCertificate?) throws {
        let handler = GRPCServerConnection.handler(configuration, service, certificate)
        try channel.pipeline.syncOperations.addHandler(handler)
    }

    /// The handler of one connection, for a channel without a socket.
    package static func handler(
        _ configuration: GRPCServerConfiguration, _ service: any GRPCService
    ) -> any ChannelHandler { GRPCServerConnection.handler(configuration, service, nil) }

    /// Refuses new connections, sends GOAWAY, gives calls `grace` to end, and then closes the remaining connections.
    package func stop(grace: TimeAmount) async {
        let (listener, connections) = state.withLock { state in
            state.isStopped = true
            return (state.listener, Array(state.connections.values))
        }
        if let listener { await closeQuietly(listener) }
        for channel in connections { channel.pipeline.fireUserInboundEventTriggered(GRPCServerConnection.Stopping()) }
        let deadline = NIODeadline.now() + grace
        while connectionCount > 0 && NIODeadline.now() < deadline { await pause(.milliseconds(10)) }
        let remaining = state.withLock { Array($0.connections.values) }
        // Starts all closes before awaiting any, because each may wait for its peer.
        for channel in remaining { channel.close(promise: nil) }
        for channel in remaining { await closeQuietly(channel) }
    }

    private var connectionCount: Int { state.withLock { $0.connections.count } }

    private func pause(_ time: TimeAmount) async {
        let done = group.next().scheduleTask(in: time) {}
        await withCheckedContinuation { continuation in done.futureResult.whenComplete { _ in continuation.resume() } }
    }

    private func closeQuietly(_ channel: any Channel) async {
        channel.close(promise: nil)
        await withCheckedContinuation { continuation in channel.closeFuture.whenComplete { _ in continuation.resume() }
        }
    }
}

/// Waits for the end of the TLS handshake.
private final class ServerTLSHandshakeHandler: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = NIOAny
    private let configuration: GRPCServerConfiguration
    /// Gets the channel and the protocol that ALPN has negotiated, if any.
    private let onHandshake: (any Channel, String?) throws -> Void
    private var timeoutTask: Scheduled<Void>?

    init(_ configuration: GRPCServerConfiguration, onHandshake: @escaping (any Channel, String?) throws -> Void) {
        self.configuration = configuration
        self.onHandshake = onHandshake
    }

    func handlerAdded(context: ChannelHandlerContext) {
        let channel = context.channel
        timeoutTask = context.eventLoop.scheduleTask(in: configuration.handshakeTimeout) { channel.close(promise: nil) }
    }

    func handlerRemoved(context: ChannelHandlerContext) { timeoutTask?.cancel() }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .some(.handshakeCompleted(let negotiated)) = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        do {
            try onHandshake(context.channel, negotiated)
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            context.close(promise: nil)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        configuration.refused(address(of: context.channel), "handshake: \(error)")
        context.close(promise: nil)
    }
}

/// The remote address of a channel, for logs.
func address(of channel: (any Channel)?) -> String { channel?.remoteAddress.map { "\($0)" } ?? "unknown" }
