// The outgoing connection to one peer. It redials with back-off. When the connection is reset and a new one is refused,
// it reports that the peer's process is probably gone. It also sends the keep-alives, and publishes and logs whether
// the peer is in contact.
import Glibc
import KVCore
import Logging
import NIOCore
import NIOPosix
import NIOSSL
import NetLoss
import NetPKI
import Raft
import Synchronization
import System

/// Confined to the event loop; unchecked because NIO's closures are `Sendable`.
final class PeerLink: @unchecked Sendable {
    static let backoffMillisecondsMin: Int64 = 10
    static let backoffMillisecondsMax: Int64 = 500
    /// A connection that ends within this time counts as refused by the peer.
    static let shortLifeMilliseconds: Int64 = 100
    var member: Member
    private let configuration: ReplicaConfiguration
    private let eventLoop: any EventLoop
    private let tls: ClientTLS?
    private let metrics: PeerMetrics
    private let events: PeerTransportEvents
    private var channel: (any Channel)?
    /// Belongs to `channel`, and is lost with it.
    private var outbox: PeerOutbox = PeerOutbox()
    /// Whether another member answers at this one's address, as after the loss of a disk. It is not dialled then.
    var isAddressTaken: Bool = false
    private var isDialling = false
    private var isClosed = false
    /// Whether messages were written since the last flush.
    private var needsFlush = false
    /// Whether the keep-alive of the last tick still waits for a message, whose write it can share.
    private var isKeepAliveDue: Bool = false
    private var hasWrittenInTick: Bool = false
    /// Fills a packet of this connection.
    private var filler: [UInt8] = []
    /// Whether the peer was connected earlier and has not been reported as gone since.
    private var wasConnected = false
    private var backoffMilliseconds = PeerLink.backoffMillisecondsMin
    private var connectedAt: Int64 = 0
    /// The last logged reason for having no connection.
    private var lastLoggedReason: String?
    private var contact = PeerContact()
    /// Whether the peer's loss was logged, and its return not yet.
    private var isReportedLost = false

    init(
        _ member: Member, _ configuration: ReplicaConfiguration, _ eventLoop: any EventLoop, _ tls: ClientTLS?,
        _ metrics: PeerMetrics, _ events: PeerTransportEvents
    ) {
        self.member = member
        self.configuration = configuration
        self.eventLoop = eventLoop
        self.tls = tls
        self.metrics = metrics
        self.events = events
    }

    /// Whether this link can stay in use for `other`. Only the address matters: reconnecting after other changes of the
    /// member would lose the messages in flight.
    func hasSameAddress(as other: Member) -> Bool { other.host == member.host && other.port == member.port }

    /// Connects, unless a connection exists or is being made. `TCP_USER_TIMEOUT` ends the connection if sent data stays
    /// unacknowledged for 5 s. That also hits a peer that reads nothing, but a running member always reads.
    func dial() {
        guard !isClosed, !isDialling, channel == nil else { return }
        guard !configuration.cut.isActive, !isAddressTaken else { return dialLater() }
        isDialling = true
        let waterMarks = ChannelOptions.Types.WriteBufferWaterMark(low: 1 << 20, high: PeerProtocol.queueBytesMax)
        ClientBootstrap(group: eventLoop)
            .connectTimeout(.seconds(1))
            .channelOption(.tcpOption(.tcp_nodelay), value: 1)
            .channelOption(.tcpOption(.init(rawValue: TCP_USER_TIMEOUT)), value: 5000)
            .channelOption(.writeBufferWaterMark, value: waterMarks)
            .channelInitializer { [self] channel in channel.eventLoop.makeCompletedFuture { try setUp(channel) } }
            .connect(host: member.host, port: member.port)
            .whenComplete { [self] result in handleDialResult(result) }
    }

    private func setUp(_ channel: any Channel) throws {
        let reader = FrameReader(
            onFrame: { [self] bytes in try handleResponse(bytes) }, onBatchEnd: { [self] in flush() },
            onEnd: { [self] error in handleDisconnect(error) })
        reader.frameBytesMax = PeerProtocol.helloBytesMax
        if let tls { try channel.pipeline.syncOperations.addHandler(tls.makeHandler(host: member.host)) }
        try channel.pipeline.syncOperations.addHandler(reader)
    }

    /// Handles what a peer sends back on this connection: a receipt, or that a recovery has replaced this cluster.
    private func handleResponse(_ bytes: [UInt8]) throws {
        if let count = PeerInbox.count(inReceipt: bytes) {
            try outbox.confirm(bytes, now: Clock.milliseconds())
            if count > 0 { events.delivered(member.id, nil) }
            return writeFragments()
        }
        let notice = try SupersededNotice(decoding: bytes)
        guard notice.old == configuration.clusterID, !isClosed else { throw PeerProtocolError.malformed }
        events.superseded(member.id, notice.new)
    }

    private func handleDialResult(_ result: Result<any Channel, any Error>) {
        isDialling = false
        switch result {
        case .success(let channel):
            if isClosed { return channel.close(promise: nil) }
            guard channel.isActive else { return dialLater() }
            (self.channel, outbox) = (channel, PeerOutbox())
            publishContact()
            wasConnected = true
            connectedAt = Clock.milliseconds()
            contact.connect()
            filler = PeerProtocol.filler(bytes: min(counters?.segmentBytes ?? 0, PeerProtocol.fillerBytesMax))
            // The hello shares a full packet, or each new connection would end the silence of a link that loses those.
            let hello = PeerHello(cluster: configuration.clusterID, from: configuration.id, to: member.id)
            writeFrames([hello.encode(), PeerProtocol.keepAlive, PeerInbox.offer, filler], channel)
            channel.flush()
            events.connected(member.id)
        case .failure(let error):
            if wasConnected, PeerLink.isConnectionRefused(error) {
                (wasConnected, isReportedLost) = (false, true)
                configuration.logger.info("peer is gone", metadata: peerMetadata)
                events.connectionLost(member.id)
            }
            dialLater()
        }
    }

    private func dialLater() {
        let delay = backoffMilliseconds
        backoffMilliseconds = min(delay * 2, Self.backoffMillisecondsMax)
        eventLoop.scheduleTask(in: .milliseconds(delay)) { [self] in dial() }
    }

    /// Redials after the peer has closed the connection; the result shows whether the peer's process still runs. A
    /// short-lived connection counts as a refusal, and is redialled only after the back-off.
    private func handleDisconnect(_ error: (any Error)?) {
        guard let old = channel, !old.isActive else { return }
        (channel, outbox) = (nil, PeerOutbox())
        metrics.isConnected.store(false, ordering: .relaxed)
        // Reports that messages to this peer may have been lost.
        events.dropped(member.id)
        let wasShortLived = Clock.milliseconds() - connectedAt <= Self.shortLifeMilliseconds
        if wasShortLived || PeerLink.isRefusedByTLS(error) {
            logDisconnection(error.map { "\($0)" } ?? "the member closed the connection immediately")
        } else {
            lastLoggedReason = nil
        }
        guard !wasShortLived else { return dialLater() }
        backoffMilliseconds = Self.backoffMillisecondsMin
        dial()
    }

    /// True for a refusal by TLS, as opposed to a dead process.
    static func isRefusedByTLS(_ error: (any Error)?) -> Bool {
        switch error {
        case let typedError as NIOSSLError: typedError != .uncleanShutdown
        case is BoringSSLError: true
        default: false
        }
    }

    /// Logs each reason once, since a link dials repeatedly.
    private func logDisconnection(_ reason: String) {
        guard reason != lastLoggedReason, !isClosed else { return }
        lastLoggedReason = reason
        configuration.logger.notice(
            "no connection with a member",
            metadata: [
                "member": "\(member.id)", "name": "\(member.name)",
                "address": "\(Member.authority(member.host, member.port))",
                "why": "\(reason)"
            ])
    }

    static func isConnectionRefused(_ error: any Error) -> Bool {
        if let typedError = error as? NIOConnectionError {
            return !typedError.connectionErrors.isEmpty
                && typedError.connectionErrors.allSatisfy { isConnectionRefused($0.error) }
        }
        guard let typedError = error as? IOError else { return false }
        return typedError.errnoCode == ECONNREFUSED || typedError.errnoCode == ECONNRESET
    }

    /// Queues a message. Returns false if it was dropped.
    func write(_ message: PeerMessage) -> Bool {
        guard let channel, channel.isWritable else { return countDrop() }
        switch outbox.add(message) {
        case .now(let frame): writeFrames([frame], channel)
        case .queued: writeFragments()
        case .dropped: return countDrop()
        }
        if exchange(&isKeepAliveDue, with: false) { writeFrames([PeerProtocol.keepAlive, filler], channel) }
        (needsFlush, hasWrittenInTick) = (true, true)
        return true
    }

    private func countDrop() -> Bool {
        metrics.sentFailures.wrappingAdd(1, ordering: .relaxed)
        return false
    }

    private func writeFragments() {
        guard let channel else { return }
        let now: Int64 = Clock.milliseconds()
        while let fragment = outbox.nextFragment(now: now) {
            writeFrames([fragment], channel)
            needsFlush = true
        }
    }

    /// Whether the peer has accepted this link's hello, which names its ID.
    var isAccepted: Bool { outbox.isPaced }

    private func writeFrames(_ frames: [[UInt8]], _ channel: any Channel) {
        var buffer = channel.allocator.buffer(capacity: frames.reduce(0) { $0 + $1.count + PeerProtocol.lengthBytes })
        for bytes in frames {
            buffer.writeInteger(UInt32(truncatingIfNeeded: bytes.count))
            buffer.writeBytes(bytes)
        }
        metrics.sentBytes.wrappingAdd(UInt64(buffer.readableBytes), ordering: .relaxed)
        channel.write(buffer, promise: nil)
    }

    /// Records that bytes have arrived from the peer, on a connection that it has dialled.
    func hear() {
        let wasHeard: Bool = contact.isHeard
        contact.hear()
        if !wasHeard { publishContact() }
    }

    /// Sends a keep-alive and judges the link. Returns true if the peer has been silent for so long that its
    /// connections are made again.
    func tick() -> Bool {
        let isOpen: Bool = channel != nil && Clock.milliseconds() - connectedAt > Self.shortLifeMilliseconds
        if let counters { contact.count(counters) }
        let mustRedial: Bool = contact.tick(isOpen: isOpen)
        publishContact()
        logContact(isOpen: isOpen)
        isKeepAliveDue = exchange(&hasWrittenInTick, with: false)
        if mustRedial {
            channel?.close(promise: nil)
        } else if !isKeepAliveDue, let channel, channel.isWritable, !configuration.cut.isActive {
            writeFrames([PeerProtocol.keepAlive, filler], channel)
            channel.flush()
        }
        return mustRedial
    }

    private func publishContact() {
        metrics.isConnected.store(channel != nil && contact.isHeard, ordering: .relaxed)
        metrics.judgement.withLock { $0 = (contact.state, Clock.milliseconds()) }
    }

    private func logContact(isOpen: Bool) {
        switch contact.state {
        case .connected where isReportedLost && isOpen, .lossy where isReportedLost && isOpen:
            isReportedLost = false
            configuration.logger.notice("peer is back", metadata: peerMetadata)
        case .silent where !isReportedLost:
            isReportedLost = true
            configuration.logger.notice("peer is silent", metadata: peerMetadata)
        case .unreachable where !isReportedLost:
            isReportedLost = true
            configuration.logger.notice("peer cannot be reached", metadata: peerMetadata)
        default: break
        }
    }

    /// A member has no name until it has started once.
    private var peerMetadata: Logger.Metadata {
        let address: String = Member.authority(member.host, member.port)
        return ["peer": "\(member.name.isEmpty ? address : member.name)", "address": "\(address)"]
    }

    /// nil without a connection.
    private var counters: TCPCounters? {
        var counters: TCPCounters?
        let raw: EventLoopFuture<TCPCounters.Raw>? = (channel as? any SocketOptionProvider)?.unsafeGetSocketOption(
            level: .tcp, name: NIOBSDSocket.Option(rawValue: TCP_INFO))
        raw?.assumeIsolated().whenSuccess { counters = TCPCounters($0) }
        return counters
    }

    /// The kernel's estimate of the round trip; nil without a connection.
    var roundTripMilliseconds: Int64? {
        var milliseconds: Int64?
        // On the channel's own loop, the future is complete at once.
        (channel as? any SocketOptionProvider)?.getTCPInfo().assumeIsolated().whenSuccess {
            milliseconds = Int64($0.tcpi_rtt / 1000)
        }
        return milliseconds
    }

    /// Reads the connection's round trip time from the kernel.
    func sampleRoundTripTime() {
        guard let provider = channel as? any SocketOptionProvider else { return }
        provider.getTCPInfo().whenSuccess { [metrics] info in
            // The kernel reports microseconds.
            metrics.roundTrips.observe(Double(info.tcpi_rtt) / 1e6)
        }
    }

    func flush() {
        guard needsFlush else { return }
        needsFlush = false
        channel?.flush()
    }

    func close() {
        isClosed = true
        metrics.isConnected.store(false, ordering: .relaxed)
        channel?.close(promise: nil)
        channel = nil
    }
}
