// The balancer on real sockets: servers that name themselves, probes that a test answers.
import Glibc
import Logging
import NIOCore
import NIOPosix
import NetBalancer
import Synchronization
import TestSupport
import Testing

/// Sends its name to each client, then an echo of data that begin with "echo", and nothing else.
private final class Greeter: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    typealias OutboundOut = ByteBuffer
    let name: String
    let onError: @Sendable (any Error) -> Void
    init(_ name: String, _ onError: @escaping @Sendable (any Error) -> Void) {
        (self.name, self.onError) = (name, onError)
    }
    func errorCaught(context: ChannelHandlerContext, error: any Error) { onError(error) }
    func channelActive(context: ChannelHandlerContext) {
        context.writeAndFlush(wrapOutboundOut(ByteBuffer(string: name)), promise: nil)
    }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        if String(buffer: bytes).hasPrefix("echo") { context.writeAndFlush(wrapOutboundOut(bytes), promise: nil) }
    }
}

/// A client that records the data it read and whether its connection ended.
private final class Listener: ChannelInboundHandler, Sendable {
    typealias InboundIn = ByteBuffer
    private let text = Mutex("")
    var name: String { text.withLock { $0 } }
    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        let bytes = unwrapInboundIn(data)
        text.withLock { $0 += String(buffer: bytes) }
    }
}

@Suite(.serialized) struct BalancerTests {
    private let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    private func server(
        _ name: String, onError: @escaping @Sendable (any Error) -> Void = { _ in }
    ) async throws -> (any Channel, Backend) {
        let channel = try await ServerBootstrap(group: group)
            .childChannelInitializer { channel in
                channel.eventLoop.makeCompletedFuture {
                    try channel.pipeline.syncOperations.addHandler(Greeter(name, onError))
                }
            }
            .bind(host: "127.0.0.1", port: 0).get()
        return (channel, Backend(host: "127.0.0.1", port: channel.localAddress?.port ?? 0))
    }

    private func connect(_ port: Int) async throws -> (any Channel, Listener) {
        let listener = Listener()
        let channel = try await ClientBootstrap(group: group)
            .channelInitializer { channel in
                channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(listener) }
            }
            .connect(host: "127.0.0.1", port: port).get()
        try await eventually("a server says its name") { !listener.name.isEmpty || !channel.isActive }
        return (channel, listener)
    }

    private func balancer(_ backends: [Backend], _ frozen: @escaping @Sendable () -> Set<Backend>) -> Balancer {
        var configuration = BalancerConfiguration()
        configuration.probeInterval = .milliseconds(5)
        configuration.idleProbeInterval = .milliseconds(5)
        return Balancer(
            backends: backends, configuration: configuration, listenGroup: group,
            probe: { backend, _ in frozen().contains(backend) ? .failed : .healthy }, logger: Logger(label: "test"))
    }

    @Test func `an observer learns of a failure and of the recovery`() async throws {
        let ((one, a), (two, b)) = (try await server("a"), try await server("b"))
        let frozen = Mutex<Set<Backend>>([])
        let balancer = balancer([a, b]) { frozen.withLock { $0 } }
        var failures = balancer.followFailures().makeAsyncIterator()
        _ = try await balancer.listen(host: "127.0.0.1", port: 0)
        #expect(await failures.next() == [])
        frozen.withLock { $0 = [b] }
        #expect(await failures.next() == [b])
        frozen.withLock { $0 = [] }
        #expect(await failures.next() == [])
        await balancer.stop()
        for server in [one, two] { try await server.close() }
    }

    @Test(.timeLimit(.minutes(5)))
    func `clients of a frozen backend reconnect through another one`() async throws {
        let (first, one) = try await server("one")
        let (second, two) = try await server("two")
        let frozen = Mutexed<Set<Backend>>([])
        let balancer = balancer([one, two]) { frozen.value }
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        let (client, listener) = try await connect(port)
        frozen.value = [listener.name == "one" ? one : two]
        try await eventually { !client.isActive }
        let (_, again) = try await connect(port)
        #expect(again.name == (listener.name == "one" ? "two" : "one"))
        await balancer.stop()
        for channel in [first, second] { try await channel.close() }
    }

    @Test(.timeLimit(.minutes(5)))
    func `a stream waits for a frozen backend, while its other clients reconnect`() async throws {
        let (first, one) = try await server("one")
        let (second, two) = try await server("two")
        let (frozen, isStream) = (Mutexed<Set<Backend>>([]), Mutexed(true))
        var configuration = BalancerConfiguration()
        (configuration.probeInterval, configuration.idleProbeInterval) = (.milliseconds(5), .milliseconds(5))
        let balancer = Balancer(
            backends: [one, two], configuration: configuration, listenGroup: group,
            probe: { backend, _ in frozen.value.contains(backend) ? .failed : .healthy },
            streams: { _ in isStream.value ? Set(1...65535) : [] }, logger: Logger(label: "test"))
        let (client, listener) = try await connect(try await balancer.listen(host: "127.0.0.1", port: 0))
        let own = listener.name == "one" ? one : two
        frozen.value = [own]
        try await eventually { balancer.backends.contains { $0.backend == own && $0.state == .failed } }
        frozen.value = []
        try await eventually { balancer.backends.allSatisfy { $0.state != .failed } }
        try await client.writeAndFlush(ByteBuffer(string: "echo"))
        try await eventually("the stream goes on") { listener.name.hasSuffix("echo") }
        (isStream.value, frozen.value) = (false, [own])
        try await eventually { !client.isActive }
        await balancer.stop()
        for channel in [first, second] { try await channel.close() }
    }

    @Test(.timeLimit(.minutes(5)))
    func `a connection that the balancer gives up is reset, so that no late request arrives on it`() async throws {
        let isReset = Mutexed(false)
        let onError: @Sendable (any Error) -> Void = {
            if ($0 as? IOError)?.errnoCode == ECONNRESET { isReset.value = true }
        }
        let (first, one) = try await server("one", onError: onError)
        let (second, two) = try await server("two", onError: onError)
        let balancer = balancer([one, two]) { [] }
        let (client, listener) = try await connect(try await balancer.listen(host: "127.0.0.1", port: 0))
        balancer.replace([listener.name == "one" ? two : one])
        try await eventually("the backend sees a reset") { isReset.value && !client.isActive }
        await balancer.stop()
        for channel in [first, second] { try await channel.close() }
    }

    /// A balancer that sends no regular probes after its first round; `rounds` counts them by the probes of one
    /// backend.
    private func restful(
        _ backends: [Backend], rounds: Mutexed<Int>, _ frozen: @escaping @Sendable () -> Set<Backend>
    ) -> Balancer {
        var configuration = BalancerConfiguration()
        configuration.idleProbeInterval = .hours(1)
        configuration.silenceMax = .milliseconds(10)
        let counted = backends.first
        return Balancer(
            backends: backends, configuration: configuration, listenGroup: group,
            probe: { backend, _ in
                if backend == counted { rounds.change { $0 += 1 } }
                return frozen().contains(backend) ? .failed : .healthy
            }, logger: Logger(label: "test"))
    }

    @Test(.timeLimit(.minutes(5)))
    func `a backend that owes an answer is probed at once, and given up when it is frozen`() async throws {
        let (first, one) = try await server("one")
        let (second, two) = try await server("two")
        let frozen = Mutexed<Set<Backend>>([])
        let balancer = restful([one, two], rounds: Mutexed(0)) { frozen.value }
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        let (client, listener) = try await connect(port)
        frozen.value = [listener.name == "one" ? one : two]
        try await client.writeAndFlush(ByteBuffer(string: "hello?"))
        try await eventually { !client.isActive }
        await balancer.stop()
        for channel in [first, second] { try await channel.close() }
    }

    @Test(.timeLimit(.minutes(5)))
    func `a backend that answers, or is silent but alive, is not probed repeatedly`() async throws {
        let (first, one) = try await server("one")
        let rounds = Mutexed(0)
        let balancer = restful([one], rounds: rounds) { [] }
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        let (client, listener) = try await connect(port)
        try await eventually { rounds.value == 1 }
        // On a busy machine an echo may be late, and then one probe is correct. Repeat until five echoes in a row were
        // in time, so that no probe is under way any more.
        var (turn, late, inTime) = (0, 0, 0)
        while inTime < 5 {
            turn += 1
            let began = NIODeadline.now()
            try await client.writeAndFlush(ByteBuffer(string: "echo"))
            try await eventually("an echo") {
                listener.name == "one" + String(repeating: "echo", count: turn)
            }
            let isLate = NIODeadline.now() - began >= .milliseconds(10)
            (late, inTime) = isLate ? (late + 1, 0) : (late, inTime + 1)
        }
        try await Task.sleep(for: .milliseconds(100))
        let before = rounds.value
        #expect(before <= 1 + 2 * late)
        try await client.writeAndFlush(ByteBuffer(string: "no answer to this"))
        // The second probe is for a backend that had not yet noticed that it is cut off.
        try await eventually { rounds.value >= before + 2 }
        try await Task.sleep(for: .milliseconds(100))
        #expect(rounds.value == before + 2)
        await balancer.stop()
        try await first.close()
    }

    @Test func `silence begins with the first bytes and ends with an answer, or with a probe that came later`() {
        let silence = ResponseWait()
        #expect(silence.clientSent(at: .uptimeNanoseconds(10)))
        #expect(!silence.clientSent(at: .uptimeNanoseconds(20)))
        #expect(silence.waitingSince == .uptimeNanoseconds(10))
        silence.clear(before: .uptimeNanoseconds(10))
        #expect(silence.waitingSince != nil)
        silence.clear(before: .uptimeNanoseconds(11))
        #expect(silence.waitingSince == nil)
        #expect(silence.clientSent(at: .uptimeNanoseconds(30)))
        silence.backendSent()
        #expect(silence.waitingSince == nil)
    }

    @Test(.timeLimit(.minutes(5)))
    func `connections stay when every backend fails its probes, and new ones are still accepted`() async throws {
        let (first, one) = try await server("one")
        let (second, two) = try await server("two")
        let frozen = Mutexed<Set<Backend>>([])
        let balancer = balancer([one, two]) { frozen.value }
        let port = try await balancer.listen(host: "127.0.0.1", port: 0)
        let (client, _) = try await connect(port)
        frozen.value = [one, two]
        try await eventually { balancer.backends.allSatisfy { $0.state == .failed } }
        #expect(client.isActive)
        let (late, listener) = try await connect(port)
        #expect(!listener.name.isEmpty)
        #expect(client.isActive && late.isActive)
        await balancer.stop()
        for channel in [first, second] { try await channel.close() }
    }
}

/// A value behind a lock that closures may share.
final class Mutexed<Value: Sendable>: Sendable {
    private let state: Mutex<Value>
    init(_ value: Value) { state = Mutex(value) }
    func change(_ body: (inout Value) -> Void) { state.withLock { body(&$0) } }
    var value: Value {
        get { state.withLock { $0 } }
        set { state.withLock { $0 = newValue } }
    }
}
