// A file in the `pki` directory that records the cluster's ID and members. It is written at bootstrap and after each
// membership change. It is separate from the store, so a master with an empty store can tell that it lost its data, and
// knows which members to ask. It contains no secret.
import KVReplica
import NetPKI
import Raft

/// The file has a header line, a line `cluster ID`, and one line `member ID HOST PORT NAME` for each member. The IDs
/// are hexadecimal.
package struct ClusterRecord: Hashable, Sendable {
    static let fileName = "cluster"
    private static let headerLine = "tern cluster 1"
    /// The cluster's ID.
    package var cluster: UInt64
    package var members: [PeerAddress]

    package init(cluster: UInt64, members: [PeerAddress]) {
        self.cluster = cluster
        self.members = members.sorted { $0.id < $1.id }
    }

    package static func path(_ identityDirectory: String) -> String { "\(identityDirectory)/\(fileName)" }

    /// Reads the record. Returns nil if the file does not exist: no cluster was bootstrapped with this identity, or a
    /// build before `41be169d` bootstrapped it.
    package init?(_ identityDirectory: String) throws {
        let path = Self.path(identityDirectory)
        guard PrivateFile.exists(path) else { return nil }
        let lines = try PrivateFile.read(path).split(separator: "\n").map { $0.split(separator: " ").map(String.init) }
        guard lines.count >= 2, lines[0].joined(separator: " ") == Self.headerLine, lines[1].count == 2,
            lines[1][0] == "cluster", let cluster = UInt64(lines[1][1], radix: 16)
        else { throw MasterError("\(path) is malformed") }
        let members = lines.dropFirst(2).map(Self.parseMember)
        guard !members.contains(nil) else { throw MasterError("\(path) is malformed") }
        self.init(cluster: cluster, members: members.compactMap { $0 })
    }

    private static func parseMember(_ fields: [String]) -> PeerAddress? {
        guard fields.count >= 4, fields[0] == "member", let id = UInt64(fields[1], radix: 16), let port = Int(fields[3])
        else { return nil }
        return PeerAddress(
            id: PeerID(id), name: fields.dropFirst(4).joined(separator: " "), host: fields[2], port: port)
    }

    package func write(_ identityDirectory: String) throws {
        let lines = members.map { member in
            "member \(String(member.id.rawValue, radix: 16)) \(member.host) \(member.port) \(member.name)"
        }
        let text = ([Self.headerLine, "cluster \(String(cluster, radix: 16))"] + lines).joined(separator: "\n") + "\n"
        try PrivateFile.write(text, to: Self.path(identityDirectory), mode: 0o644)
    }
}
