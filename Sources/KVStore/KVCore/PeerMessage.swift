// The messages between members: Raft messages, proposals forwarded to the leader, and snapshot chunks. The transport
// may lose, repeat or reorder any of them. Decoding malformed bytes throws and never traps.
import Raft

/// A proposal that a follower forwards to the leader.
package struct ForwardedProposal: Hashable, Sendable {
    /// The proposal's number in its sender's session. `proposeRefused` echoes it.
    package var serial: UInt64
    /// If set, the command takes effect only if it is appended in this term.
    package var fence: Term?
    /// An encoded `ClientProposal`.
    package var data: [UInt8]
    package init(serial: UInt64, fence: Term?, data: [UInt8]) {
        self.serial = serial
        self.fence = fence
        self.data = data
    }
}

/// One chunk of a snapshot. Only the last chunk has `message`, which is passed to Raft when all chunks have arrived.
package struct SnapshotChunk: Hashable, Sendable {
    /// Identifies the transfer to which this chunk belongs.
    package var transfer: UInt64
    /// The number of this chunk within its transfer, from 0.
    package var sequence: UInt64
    package var data: [UInt8]
    package var message: Message?
    /// Whether the snapshot replaces a wrong state. The receiver then keeps its log.
    package var isRepair = false

    package init(
        transfer: UInt64, sequence: UInt64, data: [UInt8], message: Message? = nil, isRepair: Bool = false
    ) {
        self.transfer = transfer
        self.sequence = sequence
        self.data = data
        self.message = message
        self.isRepair = isRepair
    }
}

/// The body of one message between replicas.
package enum PeerMessage: Hashable, Sendable {
    case raft(Message)
    /// To the leader: a follower's proposals, to be appended to the log.
    case propose([ForwardedProposal])
    /// The proposals with these serial numbers were not appended: the sender is not the leader, or its log is full.
    case proposeRefused([UInt64])
    case snapshotChunk(SnapshotChunk)
    /// The response to a snapshot chunk. `next` is the number of the chunk that the receiver wants, or nil to abort.
    case snapshotAnswer(transfer: UInt64, next: UInt64?)
    /// To the leader: a membership change. There is no reply; the Raft configuration shows the result.
    case change(MemberChange)
    /// To the leader: the hash of the sender's state after this entry.
    case stateReport(LogIndex, hash: UInt64)
    /// From the leader: the state hash that a majority has after this entry.
    case stateVerdict(LogIndex, hash: UInt64)
    /// To the leader: the sender's state is corrupt, and it asks for a snapshot.
    case stateWanted
    /// To the leader: the newest entry format version that the sender supports and needs.
    case understands(UInt8)
    /// The members' addresses as of this entry, for a witness or a member that is behind.
    case directory(LogIndex, [Member])
    /// To the leader: whether the sender's disk is low on space. Repeated while that is true, and sent once more when
    /// it ends.
    case diskLow(Bool)
    /// From the leader: whether to refuse proposals that make the state grow. Repeated like `diskLow`.
    case growthRefused(Bool)
    /// To the leader: whether the sender's own state is wrong. From the leader: all known wrong states. Repeated like
    /// `diskLow`.
    case stateTroubles(StateTroubles)
}

/// A requested change of members or leadership.
package enum MemberChange: Hashable, Sendable {
    case addLearner(PeerID)
    /// Adds a witness, at first as a learner.
    case addWitness(PeerID)
    case promote(PeerID)
    case remove(PeerID)
    /// Transfers leadership to this peer or, if nil, to the voter with the longest log.
    case transfer(PeerID?)
}

/// A message with its receiver.
package struct Envelope: Hashable, Sendable {
    package var to: PeerID
    package var message: PeerMessage
    package init(to: PeerID, _ message: PeerMessage) {
        self.to = to
        self.message = message
    }
}

extension PeerMessage {
    package func encode() -> [UInt8] {
        var writer = ByteWriter(capacity: 128)
        encode(into: &writer)
        return writer.bytes
    }

    package func encode(into writer: inout ByteWriter) {
        switch self {
        case .raft(let message): writer.put(byte: 1); writer.put(message)
        case .propose(let list):
            writer.put(byte: 2)
            writer.put(list: list) { writer, proposal in
                writer.put(proposal.serial)
                writer.put(optional: proposal.fence) { $0.put($1.rawValue) }
                writer.put(proposal.data)
            }
        case .proposeRefused(let serials): writer.put(byte: 3); writer.put(list: serials) { $0.put($1) }
        case .snapshotChunk(let chunk):
            writer.put(byte: 4)
            writer.put(chunk.transfer)
            writer.put(chunk.sequence)
            writer.put(chunk.data)
            writer.put(optional: chunk.message) { $0.put($1) }
            writer.put(flag: chunk.isRepair)
        case .snapshotAnswer(let transfer, let next):
            writer.put(byte: 5)
            writer.put(transfer)
            writer.put(optional: next) { $0.put($1) }
        case .change(let change): writer.put(byte: 6); writer.put(change)
        case .stateReport(let index, let hash): writer.put(byte: 7); writer.put(index.rawValue); writer.put(hash)
        case .stateVerdict(let index, let hash): writer.put(byte: 8); writer.put(index.rawValue); writer.put(hash)
        case .stateWanted: writer.put(byte: 9)
        case .understands(let version): writer.put(byte: 10); writer.put(byte: version)
        case .directory(let index, let members):
            writer.put(byte: 11)
            writer.put(index.rawValue)
            writer.put(list: members) { $0.put($1) }
        case .diskLow(let isLow): writer.put(byte: 12); writer.put(flag: isLow)
        case .growthRefused(let isRefused): writer.put(byte: 13); writer.put(flag: isRefused)
        case .stateTroubles(let troubles):
            writer.put(byte: 14)
            writer.put(list: troubles.wrong) { $0.put($1.rawValue) }
            writer.put(flag: troubles.isUndecided)
        }
    }

    package init(decoding bytes: [UInt8]) throws(DecodeError) {
        var reader = ByteReader(bytes)
        self = try PeerMessage.decode(&reader)
        guard reader.isAtEnd else { throw DecodeError() }
    }

    private static func decode(_ reader: inout ByteReader) throws(DecodeError) -> PeerMessage {
        switch try reader.byte() {
        case 1: return .raft(try reader.message())
        case 2:
            let list = try reader.list { (r: inout ByteReader) throws(DecodeError) in
                let serial = try r.unsigned()
                let fence = try r.optional { (r: inout ByteReader) throws(DecodeError) in Term(try r.unsigned()) }
                return ForwardedProposal(serial: serial, fence: fence, data: try r.data())
            }
            return .propose(list)
        case 3:
            return .proposeRefused(try reader.list { (r: inout ByteReader) throws(DecodeError) in try r.unsigned() })
        case 4:
            let transfer = try reader.unsigned()
            let sequence = try reader.unsigned()
            let data = try reader.data()
            let message = try reader.optional { (r: inout ByteReader) throws(DecodeError) in try r.message() }
            let isRepair = try reader.flag()
            return .snapshotChunk(
                SnapshotChunk(
                    transfer: transfer, sequence: sequence, data: data, message: message, isRepair: isRepair))
        case 5:
            let transfer = try reader.unsigned()
            let next = try reader.optional { (r: inout ByteReader) throws(DecodeError) in try r.unsigned() }
            return .snapshotAnswer(transfer: transfer, next: next)
        case 6: return .change(try reader.memberChange())
        case 7: return .stateReport(LogIndex(try reader.unsigned()), hash: try reader.unsigned())
        case 8: return .stateVerdict(LogIndex(try reader.unsigned()), hash: try reader.unsigned())
        case 9: return .stateWanted
        case 10: return .understands(try reader.byte())
        case 11:
            let index = LogIndex(try reader.unsigned())
            let members = try reader.list { (r: inout ByteReader) throws(DecodeError) in try r.member() }
            return .directory(index, members)
        case 12: return .diskLow(try reader.flag())
        case 13: return .growthRefused(try reader.flag())
        case 14:
            let wrong = try reader.list { (r: inout ByteReader) throws(DecodeError) in PeerID(try r.unsigned()) }
            return .stateTroubles(StateTroubles(wrong: wrong, isUndecided: try reader.flag()))
        default: throw DecodeError()
        }
    }
}

extension ByteWriter {
    mutating func put(_ change: MemberChange) {
        switch change {
        case .addLearner(let peer): put(byte: 1); put(peer.rawValue)
        case .promote(let peer): put(byte: 2); put(peer.rawValue)
        case .remove(let peer): put(byte: 3); put(peer.rawValue)
        case .transfer(let peer): put(byte: 4); put(optional: peer) { $0.put($1.rawValue) }
        case .addWitness(let peer): put(byte: 5); put(peer.rawValue)
        }
    }
}

extension ByteReader {
    mutating func memberChange() throws(DecodeError) -> MemberChange {
        switch try byte() {
        case 1: return .addLearner(PeerID(try unsigned()))
        case 2: return .promote(PeerID(try unsigned()))
        case 3: return .remove(PeerID(try unsigned()))
        case 5: return .addWitness(PeerID(try unsigned()))
        case 4: return .transfer(try optional { (r: inout ByteReader) throws(DecodeError) in PeerID(try r.unsigned()) })
        default: throw DecodeError()
        }
    }
}
