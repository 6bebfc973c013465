// Derives the IDs of a new cluster and its members from the flags: the token, all names and addresses, and the
// witness's name. Each member computes the same IDs without communicating. Members with different flags get different
// cluster IDs, and never count each other's votes. Existing data directories keep their IDs.
import System
import KVCore
import Raft

/// The ID of the cluster and the IDs of its members, derived from the flags or read from a data directory.
package struct ClusterIDs: Hashable, Sendable {
    package let cluster: UInt64
    package let peers: [PeerAddress]
    /// The name of the witness, if there is one: a member that votes but stores no keys.
    package let witnessName: String?
    package typealias NamedAddress = (name: String, host: String, port: Int)

    /// The IDs of a new cluster.
    package init(token: String, members: [NamedAddress], witness: String? = nil) {
        let memberList = members.map { "\($0.name)=\(Member.authority($0.host, $0.port))" }.sorted().joined(
            separator: ",")
        let clusterID = Self.hashedID("\(token)\n\(memberList)" + (witness.map { "\nwitness \($0)" } ?? ""))
        cluster = clusterID
        witnessName = witness
        peers = members.map { member in
            let text = "\(clusterID)\n\(member.name)=\(Member.authority(member.host, member.port))"
            return PeerAddress(
                id: PeerID(Self.hashedID(text)), name: member.name, host: member.host, port: member.port)
        }
    }

    /// Derives the IDs of data directories without an `identity` file, from the token and the member names alone.
    private init(legacy token: String, members: [NamedAddress], witness: String?) {
        cluster = fnv64(token)
        witnessName = witness
        peers = members.map { member in
            PeerAddress(
                id: PeerID(max(1, fnv64("\(token)/\(member.name)"))), name: member.name, host: member.host,
                port: member.port)
        }
    }

    /// The IDs for the member `name`: those of its data in `directory`, or those of a new cluster if there is no data.
    /// Throws if the cluster of that data began with another witness; a nil `witness` matches any.
    package init(
        token: String, members: [NamedAddress], witness: String? = nil, of name: String, in directory: String
    ) throws(ConfigurationError) {
        let derived = ClusterIDs(token: token, members: members, witness: witness)
        guard StoreIdentity.hasData(directory) else {
            self = derived
            return
        }
        let legacy = ClusterIDs(legacy: token, members: members, witness: witness)
        // Data without an `identity` file keeps the legacy IDs.
        guard let identity = try StoreIdentity(directory) else {
            self = legacy
            return
        }
        // Finds the witness that the cluster was created with: the one whose derived cluster ID is the stored ID.
        let original = ([nil] + members.map(\.name)).lazy
            .map { ClusterIDs(token: token, members: members, witness: $0) }
            .first { $0.cluster == identity.cluster }
        guard let original else {
            // The stored cluster ID does not follow from the flags, so the stored member ID tells which derivation
            // applies.
            let legacyID = legacy.peers.first { $0.name == name }?.id
            self = identity.member == legacyID ? legacy : derived
            return
        }
        guard witness == nil || witness == original.witnessName else {
            throw ConfigurationError(
                "the data in \(directory) are of a cluster that began with "
                    + (original.witnessName.map { "\($0) as its witness" } ?? "no witness")
                    + ", and the flags name \(witness ?? "none"): correct --initial-witness")
        }
        self = original
    }

    package var witness: PeerID? { peers.first { $0.name == witnessName }?.id }

    /// Hashes the text to an ID, which is never 0.
    private static func hashedID(_ text: String) -> UInt64 {
        var hash = Hash64()
        hash.add(Array(text.utf8))
        return max(1, mix64(hash.value))
    }
}

/// Returns the 64-bit FNV-1a hash of the text.
package func fnv64(_ text: String) -> UInt64 { fnv64(text.utf8) }

package func fnv64(_ bytes: some Sequence<UInt8>) -> UInt64 {
    FNV.hash(bytes)
}
