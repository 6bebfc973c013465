// Measures a directory's disk usage like `du -x`: it counts allocated blocks, counts hard-linked files once, and stays
// on one file system. The calls block.
import Glibc
import System

package struct DirectoryUsage: Sendable, Equatable {
    /// The limit on the hard-linked files that are remembered. Further ones count once for each name.
    private static let linkedMax = 1 << 20

    package var bytes: Int64 = 0
    package var inodes: Int64 = 0
    package init() {}

    package static func measure(_ path: String) throws(FileError) -> DirectoryUsage {
        try measure(try TenantDirectory(path))
    }

    /// Measures a directory. Files that vanish meanwhile are ignored, because containers keep running.
    package static func measure(_ directory: TenantDirectory) throws(FileError) -> DirectoryUsage {
        guard let root = directory.status else { throw FileError("stat", directory.path) }
        var usage = DirectoryUsage()
        var linked: Set<UInt64> = []
        usage.count(root)
        try directory.forEachFile { entry throws(FileError) in
            let found = entry.status
            guard found.device == root.device else { return false }
            if !found.isDirectory, found.links > 1, linked.count < linkedMax, !linked.insert(found.inode).inserted {
                return false
            }
            usage.count(found)
            return true
        }
        return usage
    }

    private mutating func count(_ found: FileStatus) {
        bytes &+= found.bytesOnDisk
        inodes &+= 1
    }
}
