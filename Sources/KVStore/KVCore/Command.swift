// The commands in Raft entries, and their binary encoding. The proposer encodes a `ClientProposal`, and the leader
// prepends the format version and the log time (the store's replicated clock). The cluster raises the format version
// once every member supports the next one. A member stops when it reads an entry of a version that it does not know.
import Raft

/// One command of the log.
package enum Command: Hashable, Sendable {
    case txn(Txn)
    case compact(Revision)
    /// If `id` is `.none`, the state machine picks an ID.
    case grantLease(LeaseID, ttlMilliseconds: Int64)
    case revokeLease(LeaseID)
    case keepAlive([LeaseID])
    /// Proposed by the leader: removes each of these leases whose deadline has passed in log time.
    case expireLeases([LeaseID])
    /// Registers the proposer's client ID, so that its retried proposals can be recognized.
    case openSession
    /// Proposed by the leader: removes each of these sessions that has been idle for longer than the given time.
    case expireSessions([ClientID], idleMilliseconds: Int64)
    /// A command that only advances log time.
    case tick
    /// Records a member's name and addresses. Like `removeMember`, it does not change Raft's configuration.
    case setMember(Member)
    case removeMember(PeerID)
    /// Proposed by the leader: raises the entry format version, starting with this entry.
    case raiseVersion(UInt8)
    /// Replaces the users and roles, if the record's version follows the current one.
    case setAuth(AuthRecord)
    /// A transaction that was permitted by this version of the users and roles; refused under any other version.
    case authorizedTxn(Txn, auth: UInt64)
}

/// A command with the ID that deduplicates its retries.
package struct ClientProposal: Hashable, Sendable {
    package var id: ProposalID
    package var command: Command

    package init(id: ProposalID, command: Command) {
        self.id = id
        self.command = command
    }
}

/// The layout of an entry's data: format version, log time, then the encoded proposal.
package enum EntryFormat {
    package static let oldest: UInt8 = 1
    /// From this version on, API servers may store values compressed. Older ones could not read such values.
    package static let compressedValues: UInt8 = 2
    /// API servers encrypt values from this version on, if they are configured to.
    package static let encryptedValues: UInt8 = 3
    /// `tern kv` can have users and roles from this version on: older members would not enforce them.
    package static let auth: UInt8 = 4
    /// The newest version that this binary supports. A new kind of command needs a new version, and may be used only
    /// once that version is committed.
    package static let newest: UInt8 = 4

    /// The format version of an entry's data; nil if the entry carries no command.
    package static func version(of entry: Entry) -> UInt8? { entry.kind == .normal ? entry.data.first : nil }

    /// Builds the data of an entry from an encoded proposal.
    package static func entry(
        logTime: Int64, proposal: [UInt8], version: UInt8 = EntryFormat.oldest
    ) -> [UInt8] {
        var writer = ByteWriter(capacity: proposal.count + 12)
        writer.put(byte: version)
        writer.put(logTime)
        writer.bytes.append(contentsOf: proposal)
        return writer.bytes
    }

    package static func encode(_ proposal: ClientProposal) -> [UInt8] {
        var writer = ByteWriter(capacity: 256)
        writer.put(proposal.id)
        writer.put(proposal.command)
        return writer.bytes
    }

    /// Decodes a proposal. Throws if bytes are left over.
    package static func decode(_ reader: inout ByteReader) throws(DecodeError) -> ClientProposal {
        let proposal = ClientProposal(id: try reader.proposalID(), command: try reader.command())
        guard reader.isAtEnd else { throw DecodeError() }
        return proposal
    }
}

extension ByteWriter {
    package mutating func put(_ id: ProposalID) {
        put(id.client.rawValue)
        put(id.serial)
        put(id.settledBelow)
    }

    package mutating func put(_ command: Command) {
        switch command {
        case .txn(let txn): put(byte: 1); put(txn)
        case .compact(let revision): put(byte: 2); put(revision.rawValue)
        case .grantLease(let id, let ttl): put(byte: 3); put(id.rawValue); put(ttl)
        case .revokeLease(let id): put(byte: 4); put(id.rawValue)
        case .keepAlive(let ids): put(byte: 5); put(list: ids) { $0.put($1.rawValue) }
        case .expireLeases(let ids): put(byte: 6); put(list: ids) { $0.put($1.rawValue) }
        case .openSession: put(byte: 7)
        case .expireSessions(let ids, let idle):
            put(byte: 8)
            put(list: ids) { $0.put($1.rawValue) }
            put(idle)
        case .tick: put(byte: 9)
        case .setMember(let member): put(byte: 10); put(member)
        case .removeMember(let id): put(byte: 11); put(id.rawValue)
        case .raiseVersion(let version): put(byte: 12); put(byte: version)
        case .setAuth(let record): put(byte: 13); put(auth: record)
        case .authorizedTxn(let txn, let auth): put(byte: 14); put(txn); put(auth)
        }
    }
}

extension ByteReader {
    package mutating func proposalID() throws(DecodeError) -> ProposalID {
        ProposalID(client: ClientID(rawValue: try unsigned()), serial: try unsigned(), settledBelow: try unsigned())
    }

    package mutating func command() throws(DecodeError) -> Command {
        switch try byte() {
        case 1: return .txn(try txn(depth: 0))
        case 2: return .compact(Revision(try signed()))
        case 3: return .grantLease(LeaseID(rawValue: try signed()), ttlMilliseconds: try signed())
        case 4: return .revokeLease(LeaseID(rawValue: try signed()))
        case 5: return .keepAlive(try leaseIDs())
        case 6: return .expireLeases(try leaseIDs())
        case 7: return .openSession
        case 8:
            let ids = try list { (r: inout ByteReader) throws(DecodeError) in ClientID(rawValue: try r.unsigned()) }
            return .expireSessions(ids, idleMilliseconds: try signed())
        case 9: return .tick
        case 10: return .setMember(try member())
        case 11: return .removeMember(PeerID(rawValue: try unsigned()))
        case 12: return .raiseVersion(try byte())
        case 13: return .setAuth(try authRecord())
        case 14: return .authorizedTxn(try txn(depth: 0), auth: try unsigned())
        default: throw DecodeError()
        }
    }

    private mutating func leaseIDs() throws(DecodeError) -> [LeaseID] {
        try list { (r: inout ByteReader) throws(DecodeError) in LeaseID(rawValue: try r.signed()) }
    }
}
