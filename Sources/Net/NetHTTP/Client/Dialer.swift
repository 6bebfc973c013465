// Opens one client connection, with timeouts: name resolution, TCP or Unix socket, an optional tunnel through a relay,
// and the TLS handshake with ALPN. It never leaves a channel open after a failure. A relay is a server that opens the
// tunnel on a CONNECT request: an HTTP proxy (without TLS) or a kubelet (with TLS).
import NIOCore
import NIOPosix
import NIOSSL
import NIOTLS
import NetConnections
import NetPKI

/// Where and how to dial; connections of equal keys are interchangeable.
struct DialKey: Hashable, Sendable {
    let endpoint: HTTPEndpoint
    let tls: ClientTLS?
    /// Offer HTTP/1.1 only.
    let http1Only: Bool
    /// The generation of the client's TLS identity, so that requests after a change use connections with the new one.
    private let identityGeneration: Int

    init(endpoint: HTTPEndpoint, tls: ClientTLS?, http1Only: Bool) {
        self.endpoint = endpoint
        self.tls = tls
        self.http1Only = http1Only
        identityGeneration = tls?.generation ?? 0
    }

    static func == (a: DialKey, b: DialKey) -> Bool {
        a.endpoint == b.endpoint && a.tls === b.tls && a.http1Only == b.http1Only
            && a.identityGeneration == b.identityGeneration
    }

    func hash(into hasher: inout Hasher) {
        hasher.combine(endpoint)
        hasher.combine(tls.map { ObjectIdentifier($0) })
        hasher.combine(http1Only)
        hasher.combine(identityGeneration)
    }
}

struct Dialer: Sendable {
    let group: any EventLoopGroup
    /// The time limit for connecting, and again for the tunnel and the TLS handshake together.
    let timeout: TimeAmount

    /// Calls `completion` on the channel's event loop. `configure` gets the agreed protocol ("h2", "http/1.1" or nil).
    /// It runs on the loop before any byte of the peer is delivered.
    func dial(
        _ key: DialKey, configure: @escaping @Sendable (any Channel, String?) throws -> Void,
        completion: @escaping @Sendable (Result<any Channel, HTTPClientError>) -> Void
    ) {
        let loop = group.next()
        // Succeeds once the tunnel and TLS, if any, are set up and `configure` has run.
        let handshake = loop.makePromise(of: Void.self)
        // The bootstrap for TCP. For a Unix socket it is discarded, so its `tcp_nodelay` value of 0 has no effect.
        let bootstrap = ClientBootstrap(group: loop)
            .connectTimeout(timeout)
            .channelOption(.tcpOption(.tcp_nodelay), value: key.endpoint.unixPath == nil ? 1 : 0)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try setUpPipeline(channel, key, handshake, configure)
                }
            }
        let isTCP = key.endpoint.unixPath == nil
        let connecting = connect(isTCP ? bootstrap : unixBootstrap(loop, key, handshake, configure), key.endpoint)
        connecting.whenComplete { result in
            switch result {
            case .failure(let error):
                handshake.fail(error)
                // With an HTTP proxy, the failed connection was the one to the proxy, so the error names the proxy.
                let proxy = key.endpoint.proxy.map { "proxy \($0)" }
                let target = key.endpoint.unixPath ?? proxy ?? key.endpoint.authority
                completion(.failure(.connect("\(target): \(connectionTrouble(error))", errno: errnoCode(of: error))))
            case .success(let channel):
                PeerWatch.start(on: channel)
                awaitHandshake(channel, handshake, key, completion)
            }
        }
    }

    /// Creates the bootstrap for a Unix socket, which must not get TCP options.
    private func unixBootstrap(
        _ loop: any EventLoop, _ key: DialKey, _ handshake: EventLoopPromise<Void>,
        _ configure: @escaping @Sendable (any Channel, String?) throws -> Void
    ) -> ClientBootstrap {
        ClientBootstrap(group: loop).connectTimeout(timeout).channelInitializer { channel in
            channel.eventLoop.makeCompletedFuture { try setUpPipeline(channel, key, handshake, configure) }
        }
    }

    private func connect(_ bootstrap: ClientBootstrap, _ endpoint: HTTPEndpoint) -> EventLoopFuture<any Channel> {
        if let path = endpoint.unixPath { return bootstrap.connect(unixDomainSocketPath: path) }
        let (host, port) = endpoint.dialAddress
        return bootstrap.connect(host: host, port: port)
    }

    /// Sets up a new channel. With a relay, TLS to the relay (if any) and the tunnel come first, and the rest of the
    /// pipeline runs inside the tunnel.
    private func setUpPipeline(
        _ channel: any Channel, _ key: DialKey, _ handshake: EventLoopPromise<Void>,
        _ configure: @escaping @Sendable (any Channel, String?) throws -> Void
    ) throws {
        // `via` is an address to reach instead of the endpoint's own, either directly or through its `relay`.
        guard let route = key.endpoint.via, let relay = route.relay else {
            return try setUpTLS(channel, key, handshake, configure)
        }
        let openTunnel: @Sendable (any Channel) throws -> Void = { channel in
            let tunnel = TunnelHandler(target: route.authority, authorization: relay.authorization) { outcome in
                do {
                    try outcome.get()
                    try setUpTLS(channel, key, handshake, configure)
                } catch {
                    handshake.fail(error)
                }
            }
            try channel.pipeline.syncOperations.addHandler(tunnel)
        }
        guard let tls = relay.tls else { return try openTunnel(channel) }
        let pipeline = channel.pipeline.syncOperations
        try pipeline.addHandler(try tls.makeHandler(host: relay.host, alpn: ["http/1.1"]))
        // TLS to the relay can fail `handshake`, but only `setUpTLS`, inside the tunnel, lets it succeed.
        try pipeline.addHandler(ClientNegotiation(handshake: handshake) { channel, _ in try openTunnel(channel) })
    }

    /// Adds TLS to the target if the endpoint needs it. Calls `configure` and completes `handshake` once that is set
    /// up.
    private func setUpTLS(
        _ channel: any Channel, _ key: DialKey, _ handshake: EventLoopPromise<Void>,
        _ configure: @escaping @Sendable (any Channel, String?) throws -> Void
    ) throws {
        guard key.endpoint.isSecure, let tls = key.tls else {
            try configure(channel, nil)
            return handshake.succeed(())
        }
        let handler = try tls.makeHandler(host: key.endpoint.host, alpn: key.http1Only ? ["http/1.1"] : nil)
        try channel.pipeline.syncOperations.addHandler(handler)
        try channel.pipeline.syncOperations.addHandler(
            ClientNegotiation(handshake: handshake) { channel, negotiated in
                try configure(channel, negotiated)
                handshake.succeed(())
            })
    }

    /// Waits for the tunnel and the TLS handshake, at most for `timeout`, and then calls `completion`.
    private func awaitHandshake(
        _ channel: any Channel, _ handshake: EventLoopPromise<Void>, _ key: DialKey,
        _ completion: @escaping @Sendable (Result<any Channel, HTTPClientError>) -> Void
    ) {
        let timeoutTask = channel.eventLoop.scheduleTask(in: timeout) {
            handshake.fail(HTTPClientError.timeout("TLS handshake"))
        }
        handshake.futureResult.whenComplete { result in
            timeoutTask.cancel()
            switch result {
            case .success: completion(.success(channel))
            case .failure(let error):
                channel.close(promise: nil)
                if let failure = error as? HTTPClientError, case .connect = failure {
                    return completion(.failure(failure))
                }
                completion(.failure(.tls("\(key.endpoint.authority): \(connectionTrouble(error))")))
            }
        }
    }
}

/// The errno of a failed connection attempt. If several addresses were tried, that of the first.
private func errnoCode(of error: any Error) -> Int32? {
    let cause = (error as? NIOConnectionError)?.connectionErrors.first?.error ?? error
    return (cause as? IOError)?.errnoCode
}

/// Waits for the client's TLS handshake and then installs the rest of the pipeline. A failure fails the whole dial.
private final class ClientNegotiation: ChannelInboundHandler, RemovableChannelHandler {
    typealias InboundIn = NIOAny
    private let handshake: EventLoopPromise<Void>
    private let onNegotiated: @Sendable (any Channel, String?) throws -> Void

    init(handshake: EventLoopPromise<Void>, onNegotiated: @escaping @Sendable (any Channel, String?) throws -> Void) {
        self.handshake = handshake
        self.onNegotiated = onNegotiated
    }

    func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
        guard case .some(.handshakeCompleted(let negotiated)) = event as? TLSUserEvent else {
            return context.fireUserInboundEventTriggered(event)
        }
        do {
            try onNegotiated(context.channel, negotiated)
            context.pipeline.syncOperations.removeHandler(self, promise: nil)
        } catch {
            handshake.fail(error)
        }
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        handshake.fail(error)
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        handshake.fail(HTTPClientError.closed("during the TLS handshake"))
        context.fireChannelInactive()
    }
}
