// The member directory: the name and addresses of each member. Raft's configuration lists only member IDs; the
// directory says how to reach them. It is replicated through the log, so every member has the same list.
import Raft

/// A member's name and addresses.
package struct Member: Hashable, Sendable {
    package var id: PeerID
    package var name: String
    package var host: String
    package var port: Int
    /// The member's addresses for clients, as it reported them.
    package var clientURLs: [String]
    /// Whether the member was added as a permanent learner, which does not ask for promotion by itself.
    package var staysLearner: Bool

    package init(
        id: PeerID, name: String, host: String, port: Int, clientURLs: [String] = [], staysLearner: Bool = false
    ) {
        self.id = id
        self.name = name
        self.host = host
        self.port = port
        self.clientURLs = clientURLs
        self.staysLearner = staysLearner
    }

    /// Formats `host:port` as in a URL, with an IPv6 address in brackets.
    package static func authority(_ host: String, _ port: Int) -> String {
        host.contains(":") && !host.hasPrefix("[") ? "[\(host)]:\(port)" : "\(host):\(port)"
    }
}

extension StateMachine {
    package static let membersMax = 64

    /// The members, sorted by ID.
    package var sortedMembers: [Member] { members.values.sorted { $0.id < $1.id } }

    mutating func set(_ member: Member) -> Outcome {
        guard members[member.id] != nil || members.count < Self.membersMax else { return .refused(.tooManyMembers) }
        members[member.id] = member
        hashMembers()
        return .done(revision)
    }

    /// Recomputes `membersHash`, a part of the hash by which members compare their states.
    mutating func hashMembers() {
        var writer = ByteWriter()
        for member in sortedMembers { writer.put(member) }
        var hash = Hash64()
        hash.add(writer.bytes)
        membersHash = members.isEmpty ? 0 : hash.value
    }

    mutating func removeMember(_ id: PeerID) -> Outcome {
        members.removeValue(forKey: id)
        hashMembers()
        return .done(revision)
    }
}

extension ByteWriter {
    package mutating func put(_ member: Member) {
        put(member.id.rawValue)
        put(text: member.name)
        put(text: member.host)
        put(count: member.port)
        put(list: member.clientURLs) { $0.put(text: $1) }
        put(flag: member.staysLearner)
    }
}

extension ByteReader {
    package mutating func member() throws(DecodeError) -> Member {
        let id = PeerID(rawValue: try unsigned())
        let name = try text()
        let host = try text()
        let port = try unsigned()
        guard port <= 65_535 else { throw DecodeError() }
        let urls = try list { (r: inout ByteReader) throws(DecodeError) in try r.text() }
        return Member(
            id: id, name: name, host: host, port: Int(port), clientURLs: urls, staysLearner: try flag())
    }
}
