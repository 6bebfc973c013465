// Everything that a replica holds in memory of what its files should hold. A running member writes lost files again
// from it. It covers all saves that the core has handed out, whether or not they are done.
import Raft

package struct ReplicaImage: Sendable {
    package let hardState: HardState
    /// The last entry that was compacted away, and the entries after it.
    package let base: EntryID
    package let entries: [Entry]
    package let lineage: Lineage
    package let mayHaveLostItsDisk: Bool
    /// The state, or the snapshot that is replacing it; nil if the state is quarantined.
    package let state: StateMachine?
    /// The members at the state's applied index.
    package let configuration: Configuration
    package let members: [Member]
}

extension ReplicaCore {
    /// Nil while the state is being loaded.
    package var image: ReplicaImage? {
        let newest: StateMachine = stagedState ?? state
        guard !isLoadingState, let baseTerm = raft.term(at: raft.compactIndex) else { return nil }
        var entries: [Entry] = []
        raft.forEachEntry(after: raft.compactIndex) { entries.append($0) }
        let configuration: Configuration? = raft.configuration(at: newest.appliedIndex)
        let isUsable: Bool = configuration != nil && (stagedState != nil || !isQuarantined)
        return ReplicaImage(
            hardState: raft.hardState, base: EntryID(index: raft.compactIndex, term: baseTerm), entries: entries,
            lineage: raft.compactedLineage, mayHaveLostItsDisk: raft.mayHaveLostItsDisk, state: isUsable ? newest : nil,
            configuration: configuration ?? raft.configuration, members: newest.sortedMembers)
    }
}
