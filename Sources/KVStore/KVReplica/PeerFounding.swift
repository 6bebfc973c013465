// The peer-port request by which a member with an empty disk asks whether it may start, and its responses (see
// `FoundingDecision`).
import KVCore
import NIOCore
import Raft

/// The request. It is sent as the first frame of a connection, in place of `PeerHello`.
struct PeerFounding: Hashable {
    private static let magic: UInt64 = 0x7465_726e_6b76_1004
    var cluster: UInt64
    /// The asking member's ID, the random ID of its data directory, and whether it joins a running cluster.
    var question: FoundingQuestion

    init(cluster: UInt64, _ question: FoundingQuestion) {
        self.cluster = cluster
        self.question = question
    }

    static func isRequest(_ bytes: [UInt8]) -> Bool { PeerLookup.frameStarts(bytes, with: magic) }

    init(question bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        guard try reader.fixed() == Self.magic, try reader.fixed() == PeerProtocol.version else { throw DecodeError() }
        cluster = try reader.fixed()
        question = FoundingQuestion(
            member: PeerID(try reader.fixed()), directory: try reader.fixed(), joins: try reader.flag())
        guard reader.isAtEnd else { throw DecodeError() }
    }

    func encode() -> [UInt8] {
        var writer = ByteWriter()
        for word in [Self.magic, PeerProtocol.version, cluster, question.member.rawValue, question.directory] {
            writer.put(fixed: word)
        }
        writer.put(flag: question.joins)
        return writer.bytes
    }
}

/// The response to `PeerFounding`.
enum PeerFoundingAnswer: Hashable {
    /// One of: `nothing` (the responder has no data either), `founded` (it founded the cluster together with these data
    /// directories), `isUnknown` (the requester never took part), `tookPart` (it may have), and `cannotTell`.
    case answer(FoundingAnswer)
    /// The responding member has data of the cluster with this ID, which is not the cluster that the requester would
    /// bootstrap.
    case otherCluster(UInt64)

    func encode() -> [UInt8] {
        var writer = ByteWriter()
        switch self {
        case .answer(.nothing(let directory)): writer.put(byte: 1); writer.put(fixed: directory)
        case .answer(.founded(let founders)):
            writer.put(byte: 2)
            writer.put(list: founders.sorted { $0.key < $1.key }) { writer, founder in
                writer.put(fixed: founder.key.rawValue)
                writer.put(fixed: founder.value)
            }
        case .answer(.isUnknown): writer.put(byte: 3)
        case .answer(.tookPart): writer.put(byte: 4)
        case .answer(.cannotTell): writer.put(byte: 6)
        case .otherCluster(let cluster): writer.put(byte: 5); writer.put(fixed: cluster)
        }
        return writer.bytes
    }

    init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        switch try reader.byte() {
        case 1: self = .answer(.nothing(directory: try reader.fixed()))
        case 2:
            let list = try reader.list { (r: inout ByteReader) throws(DecodeError) in
                (PeerID(try r.fixed()), try r.fixed())
            }
            self = .answer(.founded(Founders(list) { $1 }))
        case 3: self = .answer(.isUnknown)
        case 4: self = .answer(.tookPart)
        case 5: self = .otherCluster(try reader.fixed())
        case 6: self = .answer(.cannotTell)
        default: throw DecodeError()
        }
        guard reader.isAtEnd else { throw DecodeError() }
    }
}

extension PeerFounding {
    /// Asks one peer; throws when it does not answer in time, refuses, or has data of another cluster.
    func ask(
        host: String, port: Int, tls: PeerTLS?, group: any EventLoopGroup, seconds: Int64
    ) async throws -> FoundingAnswer {
        let bytes = try await PeerLookup.ask(encode(), host: host, port: port, tls: tls, group: group, seconds: seconds)
        switch try PeerFoundingAnswer(decoding: bytes) {
        case .answer(.cannotTell): throw PeerProtocolError.rejected("the member cannot answer yet")
        case .answer(let answer): return answer
        case .otherCluster(let cluster):
            throw PeerProtocolError.rejected(
                "it has data of another cluster (\(String(cluster, radix: 16))): remove this member there and add it "
                    + "anew, or correct --initial-cluster")
        }
    }
}
