// Saves on a full disk. A batch that is larger than a segment needs a new file, while the same entries in smaller
// batches fit into the segments that the log already has.
import Raft

extension LogStore {
    /// Writes the saves in order, and removes those that are durable. After `.full`, the rest may have been divided, and
    /// the caller tries it again later. `pieceBytes` is well below the size of a segment.
    package func save(whatFits saves: inout [Save], pieceBytes: Int = 1 << 20) throws(DiskError) {
        guard !saves.isEmpty else { return }
        do throws(DiskError) {
            try save(saves)
            return saves = []
        } catch {
            guard case .full = error else { throw error }
        }
        while let first = saves.first {
            let (piece, rest): (Save, Save?) = divide(first, atBytes: pieceBytes)
            try save([piece])
            if let rest { saves[0] = rest } else { saves.removeFirst() }
        }
    }

    /// Splits off the first entries. They go with the save's term, vote and snapshot, and with a commit index that
    /// covers no later entry: the log may still have other entries there.
    private func divide(_ save: Save, atBytes bytesMax: Int) -> (piece: Save, rest: Save?) {
        var bytes: Int = 0
        let fitting = save.entries.prefix { entry in
            bytes += entry.data.count + Self.entryOverheadBytesMax
            return bytes <= bytesMax
        }
        let count: Int = max(1, fitting.count)
        guard count < save.entries.count else { return (save, nil) }
        var piece: Save = save
        piece.entries = Array(save.entries[..<count])
        piece.hardState.commit = min(save.hardState.commit, max(hardState.commit, save.entries[count - 1].index))
        return (piece, Save(id: save.id, hardState: save.hardState, entries: Array(save.entries[count...])))
    }
}
