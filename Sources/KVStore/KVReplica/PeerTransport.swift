// The connections between members, all on the replica's event loop. Each member dials every other one and sends only on
// the connections that it dialled. Messages to a disconnected peer are dropped, because Raft retries what matters. A
// connection that is reset and cannot be redialled is reported at once: that process is gone. Keep-alives flow on
// every connection, so that a link that Raft does not use now is known to work when it is needed.
import KVCore
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import NetConnections
import NetPKI
import Raft
import Synchronization

/// Events for the transport's owner, on the event loop.
struct PeerTransportEvents {
    var received: (PeerMessage, PeerID) -> Void
    /// A part of a large message has come from this peer in a lane, or has reached it (nil).
    var delivered: (PeerID, PeerLane?) -> Void
    /// All messages of one read were delivered.
    var batchEnded: () -> Void
    /// Messages to this peer may have been lost.
    var dropped: (PeerID) -> Void
    var connected: (PeerID) -> Void
    /// The peer's process is probably gone: its connection ended and a new one was refused.
    var connectionLost: (PeerID) -> Void
    /// Returns all known members, for a member that is joining.
    var directory: () -> PeerDirectory
    /// Answers a member with an empty disk.
    var founding: (PeerFounding, @escaping @Sendable (PeerFoundingAnswer) -> Void) -> Void
    /// A member that lost its disk asks for a new ID.
    var reentry: (PeerReentry, @escaping @Sendable (PeerReentryAnswer) -> Void) -> Void
    /// Whether a peer is unknown as a member here.
    var isStranger: (PeerID) -> Bool
    /// Reports that this peer was recovered as a new cluster with the given ID, which replaces the old cluster.
    var superseded: (PeerID, UInt64) -> Void
}

/// Unchecked: everything but `init` runs on the event loop.
final class PeerTransport: @unchecked Sendable {
    /// The limit on the connections from one remote host. Local processes together have the same limit, and all remote
    /// hosts together twice that.
    static let inboundMax = 256
    private let configuration: ReplicaConfiguration
    private let eventLoop: any EventLoop
    private let clientTLS: ClientTLS?
    private let serverTLS: ServerTLS?
    private let metrics: ReplicaMetrics
    private let events: PeerTransportEvents
    private var links: [PeerID: PeerLink] = [:]
    private var inbound: [ObjectIdentifier: any Channel] = [:]
    /// The incoming connections whose hello was accepted, by the keys of `inbound`.
    private var sessions: [ObjectIdentifier: InboundPeer] = [:]
    private var ticker: Ticker?
    private var server: (any Channel)?
    private let connectionLimiter = ConnectionLimiter(PeerTransport.inboundMax)
    private var isClosed = false

    init(
        _ configuration: ReplicaConfiguration, _ eventLoop: any EventLoop, _ metrics: ReplicaMetrics,
        _ events: PeerTransportEvents
    ) throws {
        self.configuration = configuration
        self.eventLoop = eventLoop
        self.metrics = metrics
        self.events = events
        guard let tls = configuration.tls else {
            (clientTLS, serverTLS) = (nil, nil)
            return
        }
        let identity = try TLSIdentity(certificatePEM: tls.certificatePEM, keyPEM: tls.keyPEM)
        clientTLS = try ClientTLS(
            trustRootsPEM: tls.authorityPEM, identity: identity, alpn: [], rules: tls.rules)
        serverTLS = try ServerTLS(
            identity: identity, clientCAPEM: tls.authorityPEM, policy: .required, alpn: [], rules: tls.rules)
    }

    /// Starts listening, and returns the bound port.
    func listen() -> EventLoopFuture<Int> {
        let bootstrap = ServerBootstrap(group: eventLoop)
            .serverChannelOption(.backlog, value: 64)
            .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
            .serverChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture(withResultOf: channel.pauseAfterFailedAccepts)
            }
            .childChannelOption(.tcpOption(.tcp_nodelay), value: 1)
            .childChannelOption(.socketOption(.so_keepalive), value: 1)
            .childChannelInitializer { [self] channel in
                channel.eventLoop.makeCompletedFuture { try setUpInbound(channel) }
            }
        return bootstrap.bind(host: configuration.listenHost, port: configuration.listenPort).map { [self] channel in
            server = channel
            return channel.localAddress?.port ?? 0
        }
    }

    /// Sets the members to connect to; links to others are closed.
    func update(_ members: [Member]) {
        guard !isClosed else { return }
        for member in members where member.id != configuration.id {
            if let link = links[member.id], link.hasSameAddress(as: member) {
                link.member = member
                continue
            }
            links[member.id]?.close()
            let link = PeerLink(member, configuration, eventLoop, clientTLS, metrics.peerMetrics(member.id), events)
            links[member.id] = link
            link.dial()
        }
        for (id, link) in links where !members.contains(where: { $0.id == id }) {
            link.close()
            links.removeValue(forKey: id)
            metrics.forget(id)
        }
        guard ticker == nil, !links.isEmpty else { return }
        ticker = Ticker(eventLoop, wait: { .milliseconds(PeerContact.tickMilliseconds) }, tick: { [self] in tick() })
        ticker?.restart()
    }

    /// Lets each link judge its peer. The incoming connections of a silent peer are closed too, so that it dials again.
    private func tick() {
        for (id, link) in links {
            link.isAddressTaken = links.values.contains {
                $0 !== link && $0.isAccepted && $0.hasSameAddress(as: link.member)
            }
            guard link.tick() else { continue }
            for (key, session) in sessions where session.sender == id { inbound[key]?.close(promise: nil) }
        }
    }

    /// Any bytes count, because a large frame may take long on a slow link.
    private func endBatch(_ session: InboundPeer, _ channel: any Channel) {
        // A peer that reads no receipts must not fill this member's memory. The next receipt covers the earlier ones.
        if let receipt = session.inbox.takeReceipt(), channel.isWritable {
            channel.writeAndFlush(PeerLookup.frame(receipt), promise: nil)
        }
        if let sender = session.sender, !configuration.cut.isActive { links[sender]?.hear() }
        events.batchEnded()
    }

    /// Queues a message until the next `flush`, or reports it as dropped.
    func send(_ envelope: Envelope) {
        guard !configuration.cut.isActive, let link = links[envelope.to], link.write(envelope.message) else {
            return events.dropped(envelope.to)
        }
    }

    /// Sends at once. This is for a message that each new connection gets anyway.
    func sendIfConnected(_ envelope: Envelope) {
        if !configuration.cut.isActive, let link = links[envelope.to], link.write(envelope.message) { link.flush() }
    }

    /// The round trip to the nearest member; nil if none is connected.
    var roundTripMilliseconds: Int64? { links.values.compactMap { $0.roundTripMilliseconds }.min() }

    /// Records one round trip time for each connection.
    func sampleRoundTripTime() { for link in links.values { link.sampleRoundTripTime() } }

    func flush() { for link in links.values { link.flush() } }

    func close() {
        isClosed = true
        ticker.take()?.stop()
        for link in links.values { link.close() }
        links = [:]
        server?.close(promise: nil)
        for channel in inbound.values { channel.close(promise: nil) }
        inbound = [:]
    }

    /// Tells a joining peer the members of this cluster, and ends the connection.
    private func answer(_ question: [UInt8], _ channel: any Channel) throws {
        // The requester knows only the cluster ID that follows from the flags, which may differ from `clusterID`.
        guard try PeerLookup(question: question).cluster == configuration.configuredClusterID else {
            throw PeerProtocolError.rejected("a member of another cluster wants to join")
        }
        channel.writeAndFlush(PeerLookup.frame(events.directory().encode())).whenComplete { _ in
            channel.close(promise: nil)
        }
    }

    private func answer(_ inquiry: PeerFounding, _ channel: any Channel) {
        events.founding(inquiry) { answer in
            channel.writeAndFlush(PeerLookup.frame(answer.encode())).whenComplete { _ in channel.close(promise: nil) }
        }
    }

    private func answer(_ reentryRequest: PeerReentry, _ channel: any Channel) throws {
        guard reentryRequest.cluster == configuration.configuredClusterID else {
            throw PeerProtocolError.rejected("a member of another cluster asks for a new ID")
        }
        events.reentry(reentryRequest) { answer in
            channel.writeAndFlush(PeerLookup.frame(answer.encode())).whenComplete { _ in channel.close(promise: nil) }
        }
    }

    /// Tells a peer of the old cluster that a recovery has replaced that cluster, and closes the connection.
    private func sendSupersededNotice(_ hello: PeerHello, _ channel: any Channel) {
        configuration.logger.notice(
            "asking a member of the replaced cluster to stop", metadata: ["peer": "\(hello.from)"])
        let notice = SupersededNotice(old: hello.cluster, new: configuration.clusterID)
        channel.writeAndFlush(PeerLookup.frame(notice.encode())).whenComplete { _ in channel.close(promise: nil) }
    }

    private func logClosedConnection(_ address: String, _ reason: String) {
        configuration.logger.info("peer connection closed", metadata: ["address": "\(address)", "error": "\(reason)"])
    }

    private func setUpInbound(_ channel: any Channel) throws {
        let address = channel.remoteAddress.map { "\($0)" } ?? "unknown"
        guard !isClosed, connectionLimiter.admit(channel) else {
            logClosedConnection(address, "too many connections")
            throw PeerProtocolError.rejected("too many connections")
        }
        let key = ObjectIdentifier(channel)
        inbound[key] = channel
        // A connection that does not identify itself in time is closed.
        let helloTimeout = eventLoop.scheduleTask(in: .milliseconds(configuration.helloMilliseconds)) {
            channel.close(promise: nil)
        }
        let session = InboundPeer()
        // The result of the TLS handshake's certificate check, kept for the log message.
        var verdict: PeerVerification?
        if let serverTLS, let names = configuration.tls?.names {
            let (handler, handshakeVerdict) = serverTLS.makeHandler()
            try channel.pipeline.syncOperations.addHandler(handler)
            session.checkCertificate = { try Self.checkCertificate(handshakeVerdict, handler, serverTLS, names) }
            verdict = handshakeVerdict
        }
        let reader = FrameReader(
            onFrame: { [self] bytes in try received(bytes, session, channel) },
            onBatchEnd: { [self] in endBatch(session, channel) },
            onEnd: { [self] error in
                helloTimeout.cancel()
                // Breaks the reference cycle between these closures and the reader.
                session.onHelloAccepted = {}
                session.checkCertificate = {}
                inbound.removeValue(forKey: key)
                sessions.removeValue(forKey: key)
                if let error { logClosedConnection(address, verdict?.failure.map { "\(error): \($0)" } ?? "\(error)") }
            })
        reader.frameBytesMax = PeerProtocol.helloBytesMax
        session.onHelloAccepted = {
            helloTimeout.cancel()
            reader.frameBytesMax = PeerProtocol.frameBytesMax
        }
        try channel.pipeline.syncOperations.addHandler(reader)
    }

    /// Throws unless the peer's certificate has one of the allowed names. The TLS handshake has checked only that the
    /// peer CA signed the certificate; see `docs/decisions/0018`.
    private static func checkCertificate(
        _ verdict: PeerVerification, _ handler: NIOSSLServerHandler, _ tls: ServerTLS, _ names: AllowedNames
    ) throws {
        guard !names.isEmpty else { return }
        tls.completeVerification(verdict, handler)
        guard let certificate = verdict.certificate, names.admit(certificate) else {
            let name = verdict.certificate?.commonName ?? ""
            throw PeerProtocolError.rejected("the certificate of '\(name)' is not one of a member's")
        }
    }

    /// Handles one inbound frame. The first one is a hello or a one-off request; later ones are peer messages.
    private func received(_ bytes: [UInt8], _ session: InboundPeer, _ channel: any Channel) throws {
        if let sender = session.sender {
            let isIdle: Bool = bytes == PeerProtocol.keepAlive || PeerProtocol.isFiller(bytes)
            let message: PeerMessage? = isIdle ? nil : try session.inbox.add(bytes)
            if configuration.cut.isActive { return }
            // Traffic is counted only once the sender is known as a member.
            if session.peerMetrics == nil, links[sender] != nil { session.peerMetrics = metrics.peerMetrics(sender) }
            session.peerMetrics?.receivedBytes.wrappingAdd(UInt64(bytes.count), ordering: .relaxed)
            if let lane = PeerInbox.lane(of: bytes) { events.delivered(sender, lane) }
            if let message { events.received(message, sender) }
            return
        }
        try session.checkCertificate()
        if PeerLookup.isRequest(bytes) { return try answer(bytes, channel) }
        if PeerFounding.isRequest(bytes) { return answer(try PeerFounding(question: bytes), channel) }
        if PeerReentry.isRequest(bytes) { return try answer(PeerReentry(question: bytes), channel) }
        let hello = try PeerHello(decoding: bytes)
        if hello.to == configuration.id, configuration.supersedes.contains(hello.cluster) {
            return sendSupersededNotice(hello, channel)
        }
        guard hello.cluster == configuration.clusterID, hello.to == configuration.id, hello.from != hello.to else {
            throw PeerProtocolError.rejected(
                "peer \(hello.from) of cluster \(hello.cluster) looks for peer \(hello.to)")
        }
        session.sender = hello.from
        sessions[ObjectIdentifier(channel)] = session
        session.onHelloAccepted()
        if events.isStranger(hello.from) {
            let address = channel.remoteAddress.map { "\($0)" } ?? "unknown"
            configuration.logger.notice(
                "a peer connected that is not known as a member",
                metadata: ["address": "\(address)", "peer": "\(hello.from)"])
        }
        // The hello shows that the peer is running, so dial it now instead of waiting for the back-off.
        links[hello.from]?.dial()
    }
}

/// The peer of an incoming connection. Confined to the event loop.
private final class InboundPeer {
    /// Nil until the hello is accepted.
    var sender: PeerID?
    var peerMetrics: PeerMetrics?
    var inbox: PeerInbox = PeerInbox()
    /// Called for the first frame; throws when the certificate is not a member's.
    var checkCertificate: () throws -> Void = {}
    /// Called once, when the hello was accepted.
    var onHelloAccepted: () -> Void = {}
}
