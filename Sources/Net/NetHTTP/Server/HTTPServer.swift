// The HTTP server: binds a port, accepts connections up to a limit, and tracks them for a graceful shutdown. It runs on
// the caller's event loops. After `stop`, no connection is left open.
import Logging
import NIOCore
import NIOPosix
import NetConnections
import NetPKI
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
        var silent: SilentListener?
        var isStopped = false
    }

    /// How long a closing listener still accepts the connections in its backlog.
    private static let backlogGracePeriod = TimeAmount.seconds(1)
    private static let workInterval: TimeAmount = .milliseconds(50)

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

    /// Binds and serves; returns the bound port. If `socket` is given, the server takes over that bound socket instead.
    package func start(socket: CInt? = nil) async throws(HTTPServerStartError) -> Int {
        let configuration = shared.configuration
        do {
            let binding =
                socket.map { bootstrap().withBoundSocket($0) }
                ?? bootstrap().bind(host: configuration.host, port: configuration.port)
            let listener = try await binding.get()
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

    /// Asks about this share of the present clients to reconnect, each in the response to its next request. No idle
    /// connection is closed, so no request can cross the close.
    package func shed(share: Double) { shared.shedding.begin(share: share) }

    /// For this time, a client whose request is refused without being executed is told to retry it on another
    /// connection, however new its own is.
    package func shedRefused(for time: TimeAmount) { shared.shedding.refusedUntil.withLock { $0 = .now() + time } }

    /// Closes the listener, and goes on to serve the open connections.
    package func stopListening() async {
        if let listener = state.withLock({ $0.listener.take() }) { await close(listener) }
    }

    /// Returns when no unfinished request is older than `age`, or at the deadline.
    package func awaitRequests(olderThan age: TimeAmount, until deadline: NIODeadline) async {
        while NIODeadline.now() < deadline, await work().contains(where: { $0.since ?? .distantFuture < .now() - age })
        {
            await pause(Self.workInterval)
        }
    }

    /// Each connection with the arrival of its oldest unfinished request.
    private func work(at local: String? = nil) async -> [(channel: any Channel, since: NIODeadline?)] {
        let channels = connections(at: local)
        let answers: [EventLoopFuture<NIODeadline?>] = channels.map { channel in
            channel.eventLoop.submit {
                let query = WorkQuery()
                channel.pipeline.syncOperations.fireUserInboundEventTriggered(query)
                return query.oldest
            }
        }
        var work: [(channel: any Channel, since: NIODeadline?)] = []
        for (channel, answer) in zip(channels, answers) {
            do { work.append((channel, try await answer.get())) } catch { work.append((channel, nil)) }
        }
        return work
    }

    /// The connections to one of the machine's addresses, or all.
    private func connections(at local: String?) -> [any Channel] {
        let all = state.withLock { Array($0.connections.values) }
        guard let local else { return all }
        return all.filter { $0.localAddress.flatMap { splitAuthority(formatAddress($0)) }?.0 == local }
    }

    /// Refuses new connections, asks clients to disconnect, and closes the connections that remain after `grace`. A
    /// connection with an unfinished request stays until that has its response, at most until `requestsEnd`.
    package func stop(grace: TimeAmount, requestsEnd: NIODeadline = .distantPast) async {
        let deadline = NIODeadline.now() + grace
        await stopListening()
        await dismiss(at: nil, until: deadline, requestsEnd: requestsEnd)
        state.withLock { ($0.isStopped, $0.silent) = (true, nil) }
        await closeAll(connections(at: nil))
    }

    /// Ends the connections to an address that is about to move to another machine, as `stop` does. New clients of
    /// that address get no answer instead of a refusal, so they try again a second later, and reach that machine.
    package func vacate(_ address: String, grace: TimeAmount, requestsEnd: NIODeadline) async {
        if let listener = state.withLock({ $0.listener }) {
            do {
                let silent = try await listener.eventLoop.submit { try SilentListener(at: address, beside: listener) }
                    .get()
                state.withLock { $0.silent = silent }
            } catch {
                shared.logger.warning("clients of \(address) may be cut off: \(error)")
            }
        }
        // A handshake that has begun needs a round trip.
        await pause(Self.workInterval)
        await dismiss(at: address, until: .now() + grace, requestsEnd: requestsEnd)
        await closeAll(connections(at: address))
    }

    private func dismiss(at local: String?, until deadline: NIODeadline, requestsEnd: NIODeadline) async {
        shared.stopping.set()
        dismissClients()
        while !connections(at: local).isEmpty && NIODeadline.now() < deadline { await pause(.milliseconds(10)) }
        while NIODeadline.now() < requestsEnd, case let work = await work(at: local),
            work.contains(where: { $0.since != nil })
        {
            for (channel, since) in work where since == nil { channel.close(promise: nil) }
            await pause(Self.workInterval)
        }
    }

    /// Starts all closes before awaiting any, because each may wait for its peer.
    private func closeAll(_ channels: [any Channel]) async {
        for channel in channels { channel.close(promise: nil) }
        for channel in channels { await closeAndWait(channel) }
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
