// Tells a replica that has never taken part in a cluster from one that has data.
import KVCore
import Raft

extension Replica {
    /// Whether the directory had no term, no log and no state. Ask before `start`, which gives the core to its thread.
    package var isBlank: Bool { loop.core.raft.term == .zero && loop.core.raft.lastIndex == .zero }
}
