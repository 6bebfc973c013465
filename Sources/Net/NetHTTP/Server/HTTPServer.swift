// The HTTP server: binds a port, accepts connections up to a limit, and tracks them for a graceful shutdown. It runs on
// the caller's event loops. After `stop`, no connection is left open.
import Logging
import NIOCore
import NIOPosix
import NetPKI
import NetPlaces
import Synchronization

/// Why a server did not start.
package enum HTTPServerStartError: Error, CustomStringConvertible {
    case bind(String)

    package var description: String {
        switch self {
        case .bind(let reason): "bind: \(reason)"
        }
    }
}

/// Serves HTTP/1.1 and HTTP/2 on one port.
package final class HTTPServer: Sendable {
    private struct State {
        var listener: (any Channel)?
        var connections: [ObjectIdentifier: any Channel] = [:]
        /// Set at the end of the grace period, and refuses new connections. `shared.stopping` is set at its start.
        var isStopped = false
    }

    /// How long a closing listener still accepts the connections in its backlog.
    private static let backlogGracePeriod = TimeAmount.seconds(1)

    private let shared: SharedServerState
    private let group: any EventLoopGroup
    private let state = Mutex(State())
    private let pendingAccepts = PendingAccepts()
    private let connectionLimiter: ConnectionLimiter

    package init(
        configuration: HTTPServerConfiguration, service: any HTTPService, group: any EventLoopGroup,
        logger: Logger = Logger(label: "http")
    ) {
        shared = SharedServerState(configuration: configuration, service: service, logger: logger)
        self.group = group
        connectionLimiter = ConnectionLimiter(configuration.connectionsMax)
    }

    /// Connections that are open now.
    package var connectionCount: Int { state.withLock { $0.connections.count } }

    /// Binds and serves; returns the bound port.
    package func start() async throws(HTTPServerStartError) -> Int {
        let configuration = shared.configuration
        do {
            let listener = try await bootstrap().bind(host: configuration.host, port: configuration.port).get()
            state.withLock { $0.listener = listener }
            return listener.localAddress?.port ?? configuration.port
        } catch {
            throw .bind("\(configuration.host):\(configuration.port): \(error)")
        }
    }

    private func bootstrap() -> ServerBootstrap {
        ServerBootstrap(group: group)
            // When a master fails, all its clients connect to the others at once. A busy event loop has few turns, so
            // it must accept many in each.
            .serverChannelOption(.backlog, value: 4096)
            .serverChannelOption(.maxMessagesPerRead, value: 64)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: 4)
            .serverChannelInitializer { [pendingAccepts] channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(pendingAccepts)
                    try channel.pauseAfterFailedAccepts()
                }
            }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    defer { self.pendingAccepts.markHandled() }
                    guard self.register(channel) else { throw ChannelError.ioOnClosedChannel }
                    PeerWatch.start(on: channel)
                    try ServerPipeline.configure(channel, shared: self.shared)
                }
            }
    }

    /// Serves HTTP/1.1 on a connection that another listener accepted, whose TLS (if any) is set up.
    /// `certificate` is the client's verified one; the connection counts as secure only if it is given.
    package func adopt(_ channel: any Channel, certificate: ClientCertificate?) throws {
        guard register(channel) else { throw ChannelError.ioOnClosedChannel }
        let connection = ServerConnectionState(
            shared: shared, remoteAddress: channel.remoteAddress.map(formatAddress) ?? "", isSecure: certificate != nil)
        connection.clientCertificate = certificate
        try ServerPipeline.addHTTP1(channel.pipeline.syncOperations, connection)
    }

    /// Registers a new connection. Returns false if its host is over the connection limit or the server has stopped.
    private func register(_ channel: any Channel) -> Bool {
        let id = ObjectIdentifier(channel)
        let isWithinLimit = connectionLimiter.admit(channel) { [logger = shared.logger] host in
            logger.warning("connection refused: its host has too many", metadata: ["host": "\(host)"])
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

    /// Asks all clients to reconnect, possibly to another server. Responses in flight are finished. If a later request
    /// on an old connection is refused without being executed, the client is told to retry it.
    package func dismissClients() {
        let connections = state.withLock { Array($0.connections.values) }
        for channel in connections { channel.pipeline.fireUserInboundEventTriggered(ServerStopping()) }
    }

    /// Refuses new connections, asks clients to disconnect, gives requests `grace` to end, and then closes the
    /// remaining connections.
    package func stop(grace: TimeAmount) async {
        let deadline = NIODeadline.now() + grace
        if let listener = state.withLock({ $0.listener }) { await close(listener) }
        shared.stopping.set()
        let connections = state.withLock { Array($0.connections.values) }
        for channel in connections { channel.pipeline.fireUserInboundEventTriggered(ServerStopping()) }
        while connectionCount > 0 && NIODeadline.now() < deadline {
            await pause(.milliseconds(10))
        }
        let remaining = state.withLock { state in
            state.isStopped = true
            return Array(state.connections.values)
        }
        // Starts all closes before awaiting any, because each may wait for its peer.
        for channel in remaining { channel.close(promise: nil) }
        for channel in remaining { await closeAndWait(channel) }
    }

    /// Closes the listener as soon as every accepted connection has a handler, or after `backlogGracePeriod`.
    private func close(_ listener: any Channel) async {
        let deadline = NIODeadline.now() + Self.backlogGracePeriod
        while NIODeadline.now() < deadline {
            let attempt = listener.eventLoop.submit { [self] in
                try pendingAccepts.close(listener) { state.withLock { $0.connections.values.allSatisfy(\.isActive) } }
            }
            do {
                let isClosed = try await attempt.get()
                if isClosed { break }
            } catch {
                break
            }
            await pause(.milliseconds(1))
        }
        await closeAndWait(listener)
    }

    private func pause(_ time: TimeAmount) async {
        let timer = group.next().scheduleTask(in: time) {}
        await withCheckedContinuation { continuation in timer.futureResult.whenComplete { _ in continuation.resume() } }
    }

    private func closeAndWait(_ channel: any Channel) async {
        channel.close(promise: nil)
        await withCheckedContinuation { continuation in channel.closeFuture.whenComplete { _ in continuation.resume() }
        }
    }
}
