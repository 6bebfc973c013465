// Makes the data directory of a restored member, which begins with a state instead of an empty store. The log begins
// after the state, as after a snapshot from a leader.
import KVCore
import Raft

extension ReplicaDisk {
    /// Creates the data directory with this state. Throws if the directory already has data.
    package static func create(
        _ path: String, _ machine: StateMachine, _ configuration: Configuration, cluster: UInt64
    ) throws(DiskError) {
        let disk = try ReplicaDisk(path: path, initial: .empty, cluster: cluster)
        guard disk.isNew else { throw .failed("\(path) has data already") }
        try disk.state.install(machine, configuration)
        let applied = machine.counters.applied
        let hardState = HardState(term: applied.term, vote: nil, commit: applied.index)
        let snapshot = SnapshotMetadata(index: applied.index, term: applied.term, configuration: configuration)
        try disk.log.save([
            Save(id: SaveID(rawValue: 1), hardState: hardState, entries: [], snapshot: snapshot)
        ])
    }
}
