// The file `identity`: the cluster ID and member ID of a data directory when they do not follow from the flags. That is
// the case for a member that joined a running cluster, a restored member, and a witness. The file is written once. It
// has a temporary name until the directory is complete, so that no member starts from restored data under the old
// cluster's ID.
import Glibc
import Raft
import System

/// The cluster and the member that a data directory belongs to.
package struct StoreIdentity: Hashable, Sendable {
    package static let fileName = "identity"
    /// The name while the directory's data is not complete.
    package static let pendingFileName = "identity.pending"
    private static let header = "tern store identity 1"
    private static let bytesMax = 4096
    package var cluster: UInt64
    package var member: PeerID
    /// Whether the member is a witness, which votes but stores no keys.
    package var isWitness: Bool
    /// The IDs of the clusters that this cluster replaces, oldest first. Their members are told to stop when they
    /// connect.
    package private(set) var supersedes: [UInt64]
    private static let supersedesMax = 16

    package init(cluster: UInt64, member: PeerID, isWitness: Bool = false, supersedes: [UInt64] = []) {
        self.cluster = cluster
        self.member = member
        self.isWitness = isWitness
        self.supersedes = supersedes.filter { $0 != cluster }.suffix(Self.supersedesMax)
    }

    /// Reads the identity of a data directory; nil if it has none.
    package init?(_ directory: String) throws(ConfigurationError) {
        guard access("\(directory)/\(Self.pendingFileName)", F_OK) != 0 else {
            throw ConfigurationError("\(directory) was not made completely: remove it and begin again")
        }
        let path = "\(directory)/\(Self.fileName)"
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        if descriptor < 0 {
            if errno == ENOENT || errno == ENOTDIR { return nil }
            throw ConfigurationError("\(path): errno \(errno)")
        }
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: Self.bytesMax)
        let count = read(descriptor, &bytes, bytes.count)
        guard count > 0 else { throw ConfigurationError("\(path) cannot be read") }
        let lines = String(decoding: bytes[..<count], as: UTF8.self).split(separator: "\n").map {
            $0.split(separator: " ").map(String.init)
        }
        // The lines are: the header, "cluster ID", "member ID", optionally "role witness", and any "supersedes ID".
        guard lines.count >= 3, lines.count <= 4 + Self.supersedesMax, lines[0].joined(separator: " ") == Self.header,
            lines[1].count == 2,
            lines[2].count == 2, lines[1][0] == "cluster", lines[2][0] == "member",
            let cluster = UInt64(lines[1][1], radix: 16), let member = UInt64(lines[2][1], radix: 16)
        else { throw ConfigurationError("\(path) is malformed") }
        self.cluster = cluster
        self.member = PeerID(member)
        isWitness = false
        supersedes = []
        for line in lines.dropFirst(3) {
            if line == ["role", "witness"], !isWitness {
                isWitness = true
            } else if line.count == 2, line[0] == "supersedes", let old = UInt64(line[1], radix: 16), old != cluster {
                supersedes.append(old)
            } else {
                throw ConfigurationError("\(path) is malformed")
            }
        }
        guard supersedes.count <= Self.supersedesMax else { throw ConfigurationError("\(path) is malformed") }
    }

    /// Whether the directory contains a state database or a member list.
    package static func hasData(_ directory: String) -> Bool {
        ["state.sqlite", "members"].contains { Files.exists("\(directory)/\($0)") }
    }

    /// Writes the identity durably. If `making` is given, that closure creates the directory's data, and the directory
    /// is refused at startup until both data and identity are complete. Without `making`, an interrupted write leaves
    /// the directory as it was.
    package func write(to directory: String, making: (() throws -> Void)? = nil) throws {
        let supersededText = supersedes.map { "\nsupersedes \(String($0, radix: 16))" }.joined()
        let text = """
            \(Self.header)
            cluster \(String(cluster, radix: 16))
            member \(String(member.rawValue, radix: 16))\(isWitness ? "\nrole witness" : "")\(supersededText)

            """
        let path = "\(directory)/\(Self.fileName)"
        guard let making else { return try Files.write(text, to: path, mode: 0o600, isDurable: true) }
        let pending = "\(directory)/\(Self.pendingFileName)"
        try Files.write(text, to: pending, mode: 0o600, isDurable: true)
        try making()
        try Files.renameDurably(pending, as: path)
    }
}
