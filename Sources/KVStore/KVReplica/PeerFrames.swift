// The framing of the peer protocol: a four-byte length, then the payload. The first frame of a connection is a hello
// with the IDs of the cluster, the sender and the receiver. So a member never talks to another cluster, or to another
// member that reuses an address.
import KVCore
import NIOCore
import Raft

/// Limits of the peer protocol.
enum PeerProtocol {
    /// The size of the length that precedes each frame.
    static let lengthBytes = 4
    static let version: UInt64 = 1
    static let frameBytesMax = PeerInbox.messageBytesMax
    /// Size limit of the first frame, which arrives before the peer is identified.
    static let helloBytesMax = 64
    /// The limit on the bytes that the socket has not accepted yet. Above it, messages to this peer are dropped.
    static let queueBytesMax = 64 << 20
    /// Follows the hello, and then each tick of `PeerContact`. It refuses no proposal, so members that send no
    /// keep-alives themselves accept it and do nothing. They would close the connection at a new kind of message.
    static let keepAlive: [UInt8] = PeerMessage.proposeRefused([]).encode()
    /// A filler is enough for a jumbo frame. The loopback device would take more.
    static let fillerBytesMax: Int = 9000
    /// The encoding of a serial number that no proposal reaches.
    private static let unusedSerial: [UInt8] = Array(PeerMessage.proposeRefused([.max]).encode().dropFirst(2))

    /// Follows a keep-alive and fills its packet, so that a link that loses large packets is silent. Members that know
    /// no fillers find none of the proposals that it refuses, and do nothing.
    static func filler(bytes: Int) -> [UInt8] {
        PeerMessage.proposeRefused(Array(repeating: .max, count: bytes / unusedSerial.count + 1)).encode()
    }

    static func isFiller(_ bytes: [UInt8]) -> Bool {
        bytes.first == keepAlive.first && bytes.suffix(unusedSerial.count).elementsEqual(unusedSerial)
    }
}

/// The first frame of the dialling side.
package struct PeerHello: Hashable {
    static let magic: UInt64 = 0x7465_726e_6b76_0001
    var cluster: UInt64
    var from: PeerID
    var to: PeerID

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        for word in [Self.magic, PeerProtocol.version, cluster, from.rawValue, to.rawValue] { writer.put(fixed: word) }
        return writer.bytes
    }

    package init(cluster: UInt64, from: PeerID, to: PeerID) {
        self.cluster = cluster
        self.from = from
        self.to = to
    }

    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.fixed() == Self.magic, try reader.fixed() == PeerProtocol.version else { throw DecodeError() }
        cluster = try reader.fixed()
        from = PeerID(try reader.fixed())
        to = PeerID(try reader.fixed())
        guard reader.isAtEnd else { throw DecodeError() }
    }
}

/// Why this side closes a connection.
enum PeerProtocolError: Error, CustomStringConvertible {
    case frameTooLarge(Int)
    /// The request or the response is not acceptable, for the given reason.
    case rejected(String)
    case malformed
    /// The other side closed the connection instead of answering.
    case refusedToAnswer

    var description: String {
        switch self {
        case .frameTooLarge(let bytes): "a frame of \(bytes) bytes"
        case .rejected(let reason): reason
        case .malformed: "a malformed message"
        case .refusedToAnswer: "it refused to answer"
        }
    }
}

/// Splits the incoming bytes into frames. Confined to the connection's event loop.
final class FrameReader: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private var pending = ByteBuffer()
    private let onFrame: ([UInt8]) throws -> Void
    /// Called after the frames of one read from the socket.
    private let onBatchEnd: () -> Void
    /// Called when the connection has closed, with the first error if there was one.
    private let onEnd: ((any Error)?) -> Void
    private var failure: (any Error)?
    /// The longest frame that is accepted now.
    var frameBytesMax = PeerProtocol.frameBytesMax

    init(
        onFrame: @escaping ([UInt8]) throws -> Void, onBatchEnd: @escaping () -> Void,
        onEnd: @escaping ((any Error)?) -> Void
    ) {
        self.onFrame = onFrame
        self.onBatchEnd = onBatchEnd
        self.onEnd = onEnd
    }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
        guard failure == nil else { return }
        var buffer = unwrapInboundIn(data)
        if pending.readableBytes == 0 { pending = buffer } else { pending.writeBuffer(&buffer) }
        do { try deliverCompleteFrames() } catch {
            failure = error
            context.close(promise: nil)
        }
    }

    private func deliverCompleteFrames() throws {
        while let length = pending.getInteger(at: pending.readerIndex, as: UInt32.self) {
            guard Int(length) <= frameBytesMax else { throw PeerProtocolError.frameTooLarge(Int(length)) }
            guard pending.readableBytes >= PeerProtocol.lengthBytes + Int(length) else { break }
            pending.moveReaderIndex(forwardBy: PeerProtocol.lengthBytes)
            guard let bytes = pending.readBytes(length: Int(length)) else { break }
            try onFrame(bytes)
        }
        if pending.readableBytes == 0 {
            pending = ByteBuffer()
        } else if pending.readerIndex > 1 << 20 {
            pending.discardReadBytes()
        }
    }

    func channelReadComplete(context: ChannelHandlerContext) {
        onBatchEnd()
        context.fireChannelReadComplete()
    }

    func errorCaught(context: ChannelHandlerContext, error: any Error) {
        failure = failure ?? error
        context.close(promise: nil)
    }

    func channelInactive(context: ChannelHandlerContext) {
        onEnd(failure)
        context.fireChannelInactive()
    }
}
