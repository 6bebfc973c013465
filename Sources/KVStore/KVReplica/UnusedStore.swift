// Cleans up a data directory whose member tried to bootstrap a cluster and was refused because the cluster already
// exists. Such a directory has files, but no vote and no log entry.
import Glibc
import KVDisk
import Raft

package enum UnusedStore {
    private static let files = [
        "state.sqlite", "state.sqlite-wal", "state.sqlite-shm", "members", "raft.mark", FoundingMark.fileName,
        StoreIdentity.fileName
    ]

    /// Removes the files of a member that never took part. Returns false, and removes nothing, for any other directory.
    package static func clear(_ directory: String) throws -> Bool {
        // The founding mark is a file that records whether the other members refused this one, or let it begin.
        // `hasData` only checks that `state.sqlite` or `members` exists; `isBlank` below checks that nothing was ever
        // saved.
        guard let mark = try FoundingMark(directory), mark.isRefused, !mark.hasBegun, StoreIdentity.hasData(directory)
        else {
            return false
        }
        let isBlank = try ReplicaDisk(path: directory, initial: .empty).restored.isBlank
        guard isBlank else { return false }
        try remove("\(directory)/raft.log")
        // In reverse order `state.sqlite` goes after the other files, so `hasData` stays true and the next start
        // repeats an interrupted removal. The founding mark goes last of all, because the guard above needs it too.
        for file in files.reversed() where file != FoundingMark.fileName { try remove("\(directory)/\(file)") }
        try remove("\(directory)/\(FoundingMark.fileName)")
        return true
    }

    /// Removes a file, or a directory with its contents. A missing one is no error.
    private static func remove(_ path: String) throws {
        if let folder = opendir(path) {
            defer { closedir(folder) }
            while let entry = readdir(folder) {
                let name = withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                }
                if name != ".", name != ".." { try remove("\(path)/\(name)") }
            }
            guard rmdir(path) == 0 else { throw ConfigurationError("\(path): errno \(errno)") }
        } else if unlink(path) != 0, errno != ENOENT {
            throw ConfigurationError("\(path): errno \(errno)")
        }
    }
}
