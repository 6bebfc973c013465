// The peer-port request by which a member that lost its disk asks to rejoin under a new ID. Any running member
// responds, once the cluster has committed the change (`Replica.readmit`).
import KVCore
import NIOCore
import Raft

/// The request. It is sent as the first frame of a connection, in place of `PeerHello`.
package struct PeerReentry: Hashable {
    private static let magic: UInt64 = 0x7465_726e_6b76_1005
    /// The cluster's ID as configured.
    var cluster: UInt64
    /// The member's earlier ID.
    var member: PeerID

    package init(cluster: UInt64, member: PeerID) {
        self.cluster = cluster
        self.member = member
    }

    static func isRequest(_ bytes: [UInt8]) -> Bool { PeerLookup.frameStarts(bytes, with: magic) }

    package init(question bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.fixed() == Self.magic, try reader.fixed() == PeerProtocol.version else { throw DecodeError() }
        cluster = try reader.fixed()
        member = PeerID(try reader.fixed())
        guard reader.isAtEnd else { throw DecodeError() }
    }

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        for word in [Self.magic, PeerProtocol.version, cluster, member.rawValue] { writer.put(fixed: word) }
        return writer.bytes
    }

    /// Sends the request to one member, which may need some seconds to commit the change.
    package func ask(
        host: String, port: Int, tls: PeerTLS?, group: any EventLoopGroup, seconds: Int64 = 40
    ) async throws -> PeerReentryAnswer {
        try PeerReentryAnswer(
            decoding: try await PeerLookup.ask(
                encode(), host: host, port: port, tls: tls, group: group, seconds: seconds))
    }
}

/// The response to `PeerReentry`.
package enum PeerReentryAnswer: Hashable, Sendable {
    /// The requester is now a learner with this new ID. Its old ID is removed once the learner is promoted to a voter.
    case accepted(PeerID)
    /// The reason, in words for the operator.
    case refused(String)

    package func encode() -> [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .accepted(let peer): writer.put(byte: 1); writer.put(fixed: peer.rawValue)
        case .refused(let reason): writer.put(byte: 2); writer.put(text: reason)
        }
        return writer.bytes
    }

    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        switch try reader.byte() {
        case 1: self = .accepted(PeerID(try reader.fixed()))
        case 2: self = .refused(try reader.text())
        default: throw DecodeError()
        }
        guard reader.isAtEnd else { throw DecodeError() }
    }
}
