// The identity in a data directory takes precedence over the flags: the cluster's ID, the member's ID, and whether it
// is a witness, which never changes. Contradicting flags are refused.
import KVCore
import KVDisk
import Raft

extension ReplicaConfiguration {
    /// This configuration with the identity of the data directory, if that has one.
    func identified() throws(ConfigurationError) -> ReplicaConfiguration {
        try SupersededMark.refuse(dataDirectory)
        var changed = self
        let isNamed = witness == id
        guard let identity = try StoreIdentity(dataDirectory) else {
            guard StoreIdentity.hasData(dataDirectory) else {
                changed.raft.isWitness = raft.isWitness || (isNamed && !joins)
                return changed
            }
            // A witness always has an identity file, so data without that file belongs to a data member.
            guard !isNamed else { throw contradiction("has the data of a member that is no witness") }
            return changed
        }
        if witness != nil, isNamed != identity.isWitness {
            throw contradiction(identity.isWitness ? "is a witness's" : "has the data of a member that is no witness")
        }
        changed.clusterID = identity.cluster
        changed.id = identity.member
        changed.supersedes = identity.supersedes
        changed.raft.isWitness = identity.isWitness
        if !initialPeers.contains(where: { $0.id == identity.member }) { changed.joins = true }
        return changed
    }

    private func contradiction(_ what: String) -> ConfigurationError {
        let told = witness == id ? "this member as the witness" : "another one as the witness"
        return ConfigurationError(
            "the data directory \(dataDirectory) \(what), and the flags name \(told): a member is a witness for ever "
                + "or never. Correct --initial-witness; to give it another role, remove it, empty its directory and "
                + "add it"
        )
    }

    /// Writes a witness's identity file before any other file, so that the directory can be recognised as a witness's
    /// without the flags.
    func remember() throws {
        guard raft.isWitness, try StoreIdentity(dataDirectory) == nil else { return }
        try DataDirectory.make(dataDirectory)
        try StoreIdentity(cluster: clusterID, member: id, isWitness: true).write(to: dataDirectory)
    }
}
