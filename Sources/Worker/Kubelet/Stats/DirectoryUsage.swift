// Measures a directory's disk usage like `du -x`: it counts allocated blocks, counts hard-linked files once, and stays
// on one file system. The calls block.
import Glibc
import System

package struct DirectoryUsage: Sendable, Equatable {
    /// The limit on the hard-linked files that are remembered. Further ones count once for each name.
    private static let hardLinkedInodesMax = 1 << 20
    private static let stretchEntries: Int = 256

    package var bytes: Int64 = 0
    package var inodes: Int64 = 0
    package init() {}

    package static func measure(_ path: String) throws(FileError) -> DirectoryUsage {
        try measure(try TenantDirectory(path))
    }

    /// Measures a directory. Files that vanish meanwhile are ignored, because containers keep running.
    /// `shouldGoOn` is called after every 256 entries and may pause. If it returns false, this throws `ECANCELED`.
    package static func measure(
        _ directory: TenantDirectory, shouldGoOn: () -> Bool = { true }
    ) throws(FileError) -> DirectoryUsage {
        guard let root = directory.status else { throw FileError("stat", directory.path) }
        var usage = DirectoryUsage()
        var hardLinkedInodes: Set<UInt64> = []
        var entries = 0
        usage.add(root)
        // The closure returns whether to descend into the entry.
        try directory.forEachFile { entry throws(FileError) in
            entries += 1
            guard entries % stretchEntries != 0 || shouldGoOn() else {
                throw FileError("measure", directory.path, ECANCELED)
            }
            let status = entry.status
            guard status.device == root.device else { return false }
            // Skip a hard-linked file that was already counted under another name.
            if !status.isDirectory, status.links > 1, hardLinkedInodes.count < hardLinkedInodesMax,
                !hardLinkedInodes.insert(status.inode).inserted
            {
                return false
            }
            usage.add(status)
            return true
        }
        return usage
    }

    mutating func add(_ status: FileStatus) {
        bytes &+= status.bytesOnDisk
        inodes &+= 1
    }
}
