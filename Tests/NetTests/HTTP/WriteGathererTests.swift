// Small writes of a connection become one, and none is lost, late or out of order.
import NIOCore
import NIOEmbedded
import NetHTTP
import Testing

@Suite struct WriteGathererTests {
    private func written(_ channel: EmbeddedChannel) throws -> [String] {
        var all: [String] = []
        while case .byteBuffer(let bytes)? = try channel.readOutbound(as: IOData.self) {
            all.append(String(buffer: bytes))
        }
        return all
    }

    private func send(_ text: String, _ channel: EmbeddedChannel) -> EventLoopFuture<Void> {
        channel.writeAndFlush(IOData.byteBuffer(ByteBuffer(string: text)))
    }

    @Test func `writes of one turn of the loop leave together, a large one by itself`() throws {
        let channel = EmbeddedChannel(handler: WriteGatherer())
        let large = String(repeating: "x", count: 20_000)
        let sent = ["a", "b", large, "c", "d"].map { send($0, channel) }
        #expect(try written(channel).isEmpty)
        channel.embeddedEventLoop.run()
        #expect(try written(channel) == ["ab", large, "cd"])
        for future in sent { try future.wait() }
    }

    @Test func `a close sends the flushed bytes first`() throws {
        let channel = EmbeddedChannel(handler: WriteGatherer())
        let sent = send("last", channel)
        channel.close(promise: nil)
        #expect(try written(channel) == ["last"])
        try sent.wait()
    }
}
