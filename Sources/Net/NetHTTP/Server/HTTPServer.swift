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
        case .bind(let why): "bind: \(why)"
        }
    }
}

/// Serves HTTP/1.1 and HTTP/2 on one port.
package final class HTTPServer: Sendable {
    private struct State {
        var listener: (any Channel)?
        var connections: [ObjectIdentifier: any Channel] = [:]
        var isStopped = false
    }

    /// How long a closing listener still accepts the connections in its backlog.
    private static let acceptTime = TimeAmount.seconds(1)

    private let shared: ServerShared
    private let group: any EventLoopGroup
    private let state = Mutex(State())
    private let arrivals = Arrivals()
    private let places: ConnectionPlaces

    package init(
        configuration: HTTPServerConfiguration, service: any HTTPService, group: any EventLoopGroup,
        logger: Logger = Logger(label: "http")
    ) {
        shared = ServerShared(configuration: configuration, service: service, logger: logger)
        self.group = group
        places = ConnectionPlaces(configuration.connectionsMax)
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
            .serverChannelOption(.backlog, value: 1024)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.maxMessagesPerRead, value: 4)
            .serverChannelInitializer { [arrivals] channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(arrivals) }
            }
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    defer { self.arrivals.arrived() }
                    guard self.admit(channel) else { throw ChannelError.ioOnClosedChannel }
                    SocketKeepAlive.enable(on: channel)
                    try ServerPipeline.configure(channel, shared: self.shared)
                }
            }
    }

    /// Serves HTTP/1.1 on a connection that another listener accepted, whose TLS (if any) is set up.
    package func adopt(_ channel: any Channel, certificate: ClientCertificate?) throws {
        guard admit(channel) else { throw ChannelError.ioOnClosedChannel }
        let connection = ServerConnection(
            shared: shared, remoteAddress: channel.remoteAddress.map(describe) ?? "", isSecure: certificate != nil)
        connection.clientCertificate = certificate
        try ServerPipeline.addHTTP1(channel.pipeline.syncOperations, connection)
    }

    private func admit(_ channel: any Channel) -> Bool {
        let id = ObjectIdentifier(channel)
        let hasPlace = places.admit(channel) { [logger = shared.logger] host in
            logger.warning("connection refused: its host has too many", metadata: ["host": "\(host)"])
        }
        guard hasPlace else { return false }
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
        let left = state.withLock { state in
            state.isStopped = true
            return Array(state.connections.values)
        }
        // Starts all closes before awaiting any, because each may wait for its peer.
        for channel in left { channel.close(promise: nil) }
        for channel in left { await closeQuietly(channel) }
    }

    /// Closes the listener as soon as no connection is on its way to a handler, or after `acceptTime`.
    private func close(_ listener: any Channel) async {
        let deadline = NIODeadline.now() + Self.acceptTime
        while NIODeadline.now() < deadline {
            let attempt = listener.eventLoop.submit { [self] in
                try arrivals.close(listener) { state.withLock { $0.connections.values.allSatisfy(\.isActive) } }
            }
            do { if try await attempt.get() { break } } catch { break }
            await pause(.milliseconds(1))
        }
        await closeQuietly(listener)
    }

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

/// Socket options that detect a dead peer even on an idle connection: after 30 s idle, 3 probes 10 s apart. Sent data
/// that is unacknowledged for 30 s also ends the connection.
enum SocketKeepAlive {
    static func enable(on channel: any Channel) {
        guard let options = channel.syncOptions, channel.remoteAddress?.protocol != .unix else { return }
        // The raw option names are TCP_KEEPIDLE (4), TCP_KEEPINTVL (5), TCP_KEEPCNT (6) and TCP_USER_TIMEOUT (18).
        let settings: [(ChannelOptions.Types.SocketOption, SocketOptionValue)] = [
            (.init(level: .socket, name: .so_keepalive), 1),
            (.init(level: .tcp, name: .init(rawValue: 4)), 30),
            (.init(level: .tcp, name: .init(rawValue: 5)), 10),
            (.init(level: .tcp, name: .init(rawValue: 6)), 3),
            (.init(level: .tcp, name: .init(rawValue: 18)), 30_000)
        ]
        for (option, value) in settings {
            do { try options.setOption(option, value: value) } catch { return }
        }
    }
}
