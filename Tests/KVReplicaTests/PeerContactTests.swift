// A link counts as connected only while messages arrive on it, also if Raft has nothing to say.
import KVCore
import KVReplica
import NIOCore
import NIOPosix
import NetLoss
import Raft
import Synchronization
import TestSupport
import Testing

/// Stands at the port of a member, and reads and drops whatever arrives.
private final class MuteMember: Sendable {
    private let channels = Mutex<[any Channel]>([])
    let accepted = Atomic<Int>(0)
    let received = Mutex<[UInt8]>([])

    private final class Recorder: ChannelInboundHandler, Sendable {
        typealias InboundIn = ByteBuffer
        private let member: MuteMember

        init(_ member: MuteMember) { self.member = member }

        func channelRead(context: ChannelHandlerContext, data: NIOAny) {
            let bytes = Array(unwrapInboundIn(data).readableBytesView)
            member.received.withLock { $0 += bytes }
        }
    }

    /// Also dials the first member, sends a hello and the `frames`, and then nothing. Returns that connection.
    func replace(_ member: PeerAddress, in cluster: Cluster, frames: [[UInt8]]) async throws -> any Channel {
        let group = MultiThreadedEventLoopGroup.singleton
        await cluster.halt(member.id)
        let server: any Channel = try await eventualValue("the port is free") {
            try? await ServerBootstrap(group: group).serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
                .childChannelInitializer { [self] channel in
                    accepted.add(1, ordering: .relaxed)
                    channels.withLock { $0.append(channel) }
                    return channel.pipeline.addHandler(Recorder(self))
                }.bind(host: member.host, port: member.port).get()
        }
        let first = cluster.addresses[0]
        let channel = try await ClientBootstrap(group: group).connect(host: first.host, port: first.port).get()
        channels.withLock { $0 += [server, channel] }
        let all = [PeerHello(cluster: 7, from: member.id, to: first.id).encode()] + frames
        try await channel.writeAndFlush(ByteBuffer(bytes: all.flatMap { [0, 0, 0, UInt8($0.count)] + $0 })).get()
        return channel
    }

    func end() { for channel in channels.withLock({ $0 }) { channel.close(promise: nil) } }
}

@Suite struct PeerContactTests {
    @Test func `a peer is silent after five ticks, is dialled again every fifteen, and returns with one byte`() {
        var contact = PeerContact()
        #expect(contact.state == .unknown && !contact.isHeard)
        contact.hear()
        var redials: [Int] = []
        for tick in 1...31 {
            if contact.tick(isOpen: true) { redials.append(tick) }
            #expect(contact.state == (tick < 5 ? .connected : .silent) && contact.isHeard == (tick < 5))
        }
        #expect(redials == [15, 30])
        contact.hear()
        #expect(contact.state == .connected)
    }

    @Test func `a peer that is heard but takes no connection is unreachable, and is not cut off`() {
        var contact = PeerContact()
        for tick in 1...40 {
            contact.hear()
            let mustRedial = contact.tick(isOpen: false)
            #expect(!mustRedial && contact.state == (tick < 7 ? .connected : .unreachable))
        }
    }

    @Test func `a link that often retransmits is lossy, and a long stall only while it lasts`() {
        var (contact, counters) = (PeerContact(), TCPCounters())
        func tick(isRepeated: Bool, isStalled: Bool = false) {
            counters.sentSegments += 2
            counters.retransmissions += isRepeated ? 1 : 0
            counters.isStalled = isStalled
            contact.hear()
            contact.count(counters)
        }
        for number in 0..<20 {
            tick(isRepeated: true, isStalled: number < 19)
            #expect(contact.state == ((5..<19).contains(number) ? .lossy : .connected))
        }
        #expect(contact.state == .connected)
        for number in 0..<20 { tick(isRepeated: number % 3 == 0) }
        #expect(contact.state == .lossy)
        for _ in 0..<PathLoss.cleanMin { tick(isRepeated: false) }
        #expect(contact.state == .connected)
    }

    @Test func `the hello and each keep-alive fill a packet with a message that every build knows`() async throws {
        let cluster = Cluster(2, isSteady: true)
        try await cluster.startAll()
        let mute = MuteMember()
        _ = try await mute.replace(cluster.addresses[1], in: cluster, frames: [])
        func frames() -> [[UInt8]] {
            var (buffer, all) = (ByteBuffer(bytes: mute.received.withLock { $0 }), [[UInt8]]())
            while let frame = buffer.readLengthPrefixedSlice(as: UInt32.self) { all.append(Array(buffer: frame)) }
            return all
        }
        try await eventually("three fillers arrive") { frames().count { $0.count >= 9000 } >= 3 }
        let (keepAlive, filler) = (try PeerMessage(decoding: frames()[1]), try PeerMessage(decoding: frames()[3]))
        #expect(keepAlive == .proposeRefused([]))
        #expect(try PeerMessage(decoding: frames()[2]) == .proposeRefused([.max - 1]), "the request for receipts")
        #expect(filler == .proposeRefused(Array(repeating: .max, count: 901)))
        await cluster.end()
        mute.end()
    }

    @Test func `idle followers hear each other, and report a silence and its end by name`() async throws {
        let book = LogBook()
        let cluster = Cluster(3, isSteady: true) { if $0.id == PeerID(2) { $0.logger = book.logger } }
        try await cluster.startAll()
        let (second, third) = (try #require(cluster[PeerID(2)]), try #require(cluster[PeerID(3)]))
        let link = try await eventualValue { second.metrics.peer(PeerID(3)) }
        try await eventually("the followers are connected") { link.isLinked && link.contact == .connected }
        let term = second.status.term
        third.configuration.cut.begin(seconds: 3600)
        try await eventually("the silence shows") { !link.isLinked && link.contact == .silent }
        try await eventually("it is logged") { !book.lines(with: "peer is silent", "m3").isEmpty }
        third.configuration.cut.begin(seconds: 0)
        try await eventually("the return shows") { link.isLinked && !book.lines(with: "peer is back", "m3").isEmpty }
        #expect(cluster.replicas.allSatisfy { $0.status.term == term })
        await cluster.end()
    }

    @Test func `a silent link is made again`() async throws {
        let cluster = Cluster(3, isSteady: true)
        try await cluster.startAll()
        let first = try #require(cluster[PeerID(1)])
        let silent = MuteMember()
        // Otherwise the second member would dial the stand-in of the third one too.
        await cluster.halt(PeerID(2))
        let closed = try await silent.replace(cluster.addresses[2], in: cluster, frames: [])
        try await eventually("both connections are given up") {
            !closed.isActive && silent.accepted.load(ordering: .relaxed) >= 2
        }
        try await eventually("the silent peer is lost") {
            first.metrics.peer(PeerID(3)).map { $0.contact == .silent && !$0.isLinked } == true
        }
        await cluster.end()
        silent.end()
    }
}
