// The identity in a data directory takes precedence over the flags: the cluster's ID, the member's ID, and whether it
// is a witness, which never changes. Contradicting flags are refused.
import KVCore
import KVDisk
import Raft

extension ReplicaConfiguration {
    /// This configuration with the identity of the data directory, if that has one.
    func withStoredIdentity() throws(ConfigurationError) -> ReplicaConfiguration {
        // Refuses the data of a cluster that `tern member recover` has replaced.
        try SupersededMark.throwIfPresent(dataDirectory)
        try ForkMark.throwIfPresent(self)
        var resolved = self
        let flagsNameThisWitness = witness == id
        guard let identity = try StoreIdentity(dataDirectory) else {
            guard StoreIdentity.hasData(dataDirectory) else {
                resolved.raft.isWitness = raft.isWitness || (flagsNameThisWitness && !joins)
                return resolved
            }
            // A witness always has an identity file, so data without that file belongs to a data member.
            guard !flagsNameThisWitness else { throw witnessConflict("has the data of a member that is no witness") }
            return resolved
        }
        if witness != nil, flagsNameThisWitness != identity.isWitness {
            throw witnessConflict(identity.isWitness ? "is a witness's" : "has the data of a member that is no witness")
        }
        resolved.clusterID = identity.cluster
        resolved.id = identity.member
        resolved.supersedes = identity.supersedes
        resolved.raft.isWitness = identity.isWitness
        // A stored ID that the flags do not list belongs to a member that was added later or restored.
        if !initialPeers.contains(where: { $0.id == identity.member }) { resolved.joins = true }
        return resolved
    }

    private func witnessConflict(_ finding: String) -> ConfigurationError {
        let flaggedWitness = witness == id ? "this member as the witness" : "another one as the witness"
        return ConfigurationError(
            "the data directory \(dataDirectory) \(finding), and the flags name \(flaggedWitness): a member is a "
                + "witness for ever or never. Correct --initial-witness; to give it another role, remove it, empty its "
                + "directory and add it"
        )
    }

    /// Writes a witness's identity file before any other file, so that the directory can be recognised as a witness's
    /// without the flags.
    func writeWitnessIdentityIfNeeded() throws {
        guard raft.isWitness, try StoreIdentity(dataDirectory) == nil else { return }
        try DataDirectory.make(dataDirectory)
        try StoreIdentity(cluster: clusterID, member: id, isWitness: true).write(to: dataDirectory)
    }
}
