// Forwards DNS queries for names outside the cluster to upstream servers, over UDP, or over TCP if the client used TCP.
// Each query has its own socket, with a fresh port and ID, and only the connected server's matching response is
// accepted. Servers are tried in order, those that do not answer last (`UpstreamHealth`). Concurrent queries are
// limited, and shared fairly among clients.
import Logging
import NIOCore
import NIOPosix
import NetConnections
import NetDNS
import Synchronization

final class DNSForwarder: Sendable {
    static let pendingQueriesMax = 1024
    static let attemptsMax = 3
    private static let sendsPerAttempt: Int64 = 5

    private struct State {
        var servers: [SocketAddress] = []
        /// The servers of stub domains, by their labels.
        var stubs: [ArraySlice<String>: [SocketAddress]] = [:]
        /// Shares the limit on concurrent queries among the clients.
        var slots = FairSlots(DNSForwarder.pendingQueriesMax)
        var health = UpstreamHealth()
        var trial = UpstreamTrial()
        /// The last query that `servers` have resolved.
        var lastResolved: Exchange?
        var isTrialScheduled: Bool = false

        mutating func forgetUnusedServers() { health.keep(Set(servers + stubs.values.joined())) }
    }
    private let attemptTimeout: TimeAmount
    private let loop: any EventLoop
    private let logger: Logger
    private let state = Mutex(State())

    init(upstreams: [String], attemptTimeout: TimeAmount, loop: any EventLoop, logger: Logger) {
        self.attemptTimeout = attemptTimeout
        self.loop = loop
        self.logger = logger
        use(upstreams)
    }

    /// Replaces the upstream servers. Each is an address with an optional `#port`. Queries in flight are not affected.
    func use(_ upstreams: [String]) {
        let servers: [SocketAddress] = addresses(upstreams)
        state.withLock {
            $0.servers = servers
            if servers.isEmpty { $0.trial = UpstreamTrial() }
            $0.forgetUnusedServers()
        }
    }

    func use(stubDomains: [DNSName: [String]]) {
        let stubs: [ArraySlice<String>: [SocketAddress]] = Dictionary(
            stubDomains.map { ($0.labels[...], addresses($1)) }
        ) { $1 }
        state.withLock {
            $0.stubs = stubs
            $0.forgetUnusedServers()
        }
    }

    private func addresses(_ upstreams: [String]) -> [SocketAddress] {
        upstreams.compactMap { text -> SocketAddress? in
            let parts = text.split(separator: "#", maxSplits: 1)
            // Parse the port as 16 bits, because `SocketAddress` traps on any other number.
            let port: UInt16? = parts.count > 1 ? UInt16(parts[1]) : nil
            do {
                return try SocketAddress(ipAddress: String(parts.first ?? ""), port: Int(port ?? 53))
            } catch {
                logger.warning("dns: ignoring upstream \(text), which is not an IP address: \(error)")
                return nil
            }
        }
    }

    /// Forwards a question. `reply` gets nil if no server answered, or if the client has too many pending queries.
    func ask(
        _ question: DNSQuestion, for query: DNSQuery, client: String, overTCP: Bool,
        _ reply: @escaping @Sendable (ForwardedAnswer?) -> Void
    ) {
        var isStub: Bool = false
        let plan: (order: [SocketAddress], trials: [SocketAddress])? = state.withLock { state in
            // The longest stub domain wins.
            let labels: [String] = question.name.labels
            let stub: [SocketAddress]? = (0...labels.count).compactMap { state.stubs[labels[$0...]] }.first
            let servers: [SocketAddress] = stub ?? state.servers
            isStub = stub != nil
            guard !servers.isEmpty, state.slots.reserve(client) else { return nil }
            return state.health.plan(servers, overTCP: overTCP, now: .now())
        }
        guard let (order, trials) = plan else { return reply(nil) }
        let exchange = Exchange(question: question, query: query, overTCP: overTCP)
        for server in trials { tryServers(exchange, [server], fallback: nil) { _ in } }
        // A single server is tried twice, because a packet may be lost.
        let attempts = (order.count == 1 ? order + order : order).prefix(Self.attemptsMax)
        tryServers(exchange, attempts, fallback: nil) { [self, isStub] answer in
            state.withLock { $0.slots.release(client) }
            if !isStub { judge(answer, to: exchange, isTrial: false) }
            reply(answer)
        }
    }

    var failure: String? {
        state.withLock { state in
            guard state.trial.isFailed else { return nil }
            let servers: String = state.servers.compactMap(\.ipAddress).joined(separator: ", ")
            return "names outside the cluster no longer resolve through \(servers)"
        }
    }

    func endTrials() { state.withLock { $0.trial = UpstreamTrial() } }

    private func judge(_ answer: ForwardedAnswer?, to exchange: Exchange, isTrial: Bool) {
        let isResolved: Bool = answer.map { [DNSCode.noError, DNSCode.nameError].contains($0.code) } ?? false
        let begins: Bool = state.withLock { state in
            state.trial.record(isResolved: isResolved, isTrial: isTrial)
            if isResolved, !isTrial { state.lastResolved = exchange }
            return state.trial.isDoubted && !Swift.exchange(&state.isTrialScheduled, with: true)
        }
        if begins { scheduleTrials() }
    }

    /// Asks for the last name that has resolved, and for the root's servers. That name may have broken since, and
    /// servers without a way to the internet do not know the root.
    private func scheduleTrials() {
        loop.scheduleTask(in: .nanoseconds(attemptTimeout.nanoseconds / 2)) { [self] in
            let due: (last: Exchange, servers: [SocketAddress])? = state.withLock { state in
                state.isTrialScheduled = state.trial.isDoubted
                guard state.isTrialScheduled, let last = state.lastResolved else { return nil }
                return (last, state.health.plan(state.servers, overTCP: false, now: .now()).order)
            }
            guard let (last, servers) = due else { return }
            let root: DNSQuestion = DNSName(labels: []).map { DNSQuestion(name: $0, type: DNSType.ns) } ?? last.question
            for question in [last.question, root] {
                let exchange = Exchange(question: question, query: last.query, overTCP: false)
                tryServers(exchange, servers.prefix(Self.attemptsMax), fallback: nil) { [self] in
                    judge($0, to: exchange, isTrial: true)
                }
            }
            scheduleTrials()
        }
    }

    /// The question to send, and the client's query, whose flags are passed on. Their questions differ when the target
    /// of an alias is resolved.
    private struct Exchange: Sendable {
        var question: DNSQuestion
        var query: DNSQuery
        var overTCP: Bool
    }

    /// Sends the query to the first server in `servers`, and on failure to the next. `done` gets `fallback` if no
    /// server is left.
    private func tryServers(
        _ exchange: Exchange, _ servers: ArraySlice<SocketAddress>, fallback: ForwardedAnswer?,
        _ done: @escaping @Sendable (ForwardedAnswer?) -> Void
    ) {
        guard let server = servers.first else { return done(fallback) }
        // Create the socket on the loop's thread, because a socket belongs to the network namespace of its creator.
        loop.execute { [self] in
            let promise = loop.makePromise(of: ForwardedAnswer.self)
            let id = UInt16.random(in: 0 ... .max)
            let bytes = encodeDNSQuery(id: id, exchange.question, onBehalfOf: exchange.query)
            let makeWaiter: @Sendable () -> AnswerWaiter = {
                AnswerWaiter(id: id, question: exchange.question, promise: promise)
            }
            let channel =
                exchange.overTCP
                ? connectTCP(server, bytes, makeWaiter) : connectUDP(server, bytes, makeWaiter)
            channel.cascadeFailure(to: promise)
            let timer = loop.scheduleTask(in: attemptTimeout) { [attemptTimeout] in
                promise.fail(ChannelError.connectTimeout(attemptTimeout))
            }
            promise.futureResult.whenComplete { [self] result in
                timer.cancel()
                channel.whenSuccess { $0.close(promise: nil) }
                switch result {
                case .success(let answer):
                    record(server, exchange, hasAnswered: true)
                    // After SERVFAIL or REFUSED, try the next server, and keep this answer as a fallback.
                    if [DNSCode.serverFailure, DNSCode.refused].contains(answer.code), servers.count > 1 {
                        tryServers(exchange, servers.dropFirst(), fallback: answer, done)
                    } else {
                        done(answer)
                    }
                case .failure:
                    record(server, exchange, hasAnswered: false)
                    // The trials begin at the first time-out, because the query's last one may be far away.
                    let isMachines: Bool = state.withLock { $0.servers.contains(server) }
                    if isMachines, servers.count > 1 { judge(nil, to: exchange, isTrial: false) }
                    tryServers(exchange, servers.dropFirst(), fallback: fallback, done)
                }
            }
        }
    }

    private func record(_ server: SocketAddress, _ exchange: Exchange, hasAnswered: Bool) {
        state.withLock { $0.health.record(server, overTCP: exchange.overTCP, hasAnswered: hasAnswered, now: .now()) }
    }

    private func connectUDP(
        _ server: SocketAddress, _ bytes: [UInt8], _ makeWaiter: @escaping @Sendable () -> AnswerWaiter
    ) -> EventLoopFuture<any Channel> {
        DatagramBootstrap(group: loop)
            // Some servers ignore the size that a query allows.
            .channelOption(.recvAllocator, value: FixedSizeRecvByteBufferAllocator(capacity: 16 << 10))
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers([DatagramPayloadCodec(server), makeWaiter()])
                }
            }
            .connect(to: server)
            .map { channel in
                // A lost packet must not cost a whole time-out, which is longer than many clients wait.
                let pause: TimeAmount = .nanoseconds(self.attemptTimeout.nanoseconds / Self.sendsPerAttempt)
                let sends = self.loop.scheduleRepeatedTask(initialDelay: pause, delay: pause) { _ in
                    channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil)
                }
                channel.closeFuture.whenComplete { _ in sends.cancel() }
                channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil)
                return channel
            }
    }

    private func connectTCP(
        _ server: SocketAddress, _ bytes: [UInt8], _ makeWaiter: @escaping @Sendable () -> AnswerWaiter
    ) -> EventLoopFuture<any Channel> {
        ClientBootstrap(group: loop)
            .connectTimeout(attemptTimeout)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandlers([
                        ByteToMessageHandler(DNSMessageDecoder()), MessageToByteHandler(DNSMessageEncoder()),
                        makeWaiter()
                    ])
                }
            }
            .connect(to: server)
            .map { channel in
                channel.writeAndFlush(ByteBuffer(bytes: bytes), promise: nil)
                return channel
            }
    }
}

/// Converts between addressed datagrams and plain buffers, for a socket that is connected to one server.
private final class DatagramPayloadCodec: ChannelDuplexHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>
    typealias InboundOut = ByteBuffer
    typealias OutboundIn = ByteBuffer
    typealias OutboundOut = AddressedEnvelope<ByteBuffer>
    private let server: SocketAddress

    init(_ server: SocketAddress) { self.server = server }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        context.fireChannelRead(wrapInboundOut(unwrapInboundIn(data).data))
    }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
        let envelope = AddressedEnvelope(remoteAddress: server, data: unwrapOutboundIn(data))
        context.write(wrapOutboundOut(envelope), promise: promise)
    }
}

/// Waits for the answer to one question; everything else that arrives is dropped.
private final class AnswerWaiter: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let id: UInt16
    private let question: DNSQuestion
    private let promise: EventLoopPromise<ForwardedAnswer>

    init(id: UInt16, question: DNSQuestion, promise: EventLoopPromise<ForwardedAnswer>) {
        (self.id, self.question, self.promise) = (id, question, promise)
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let buffer = unwrapInboundIn(data)
        guard buffer.getInteger(at: buffer.readerIndex, as: UInt16.self) == id,
            let answer = ForwardedAnswer(decoding: Array(buffer.readableBytesView), to: question)
        else { return }
        promise.succeed(answer)
    }

    /// Fails the query immediately, for example after an ICMP error from a closed port.
    func errorCaught(context: ChannelHandlerContext, error: any Error) { promise.fail(error) }

    func channelInactive(context: ChannelHandlerContext) { promise.fail(ChannelError.eof) }
}
