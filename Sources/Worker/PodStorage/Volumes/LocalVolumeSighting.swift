// What lies at the path of a local volume. Directories are not trusted for being there: `mkdir`, `mkfs`, an unmounted
// disk, a container runtime and a copy that has just begun all leave some. Every call blocks on the disk.
import Glibc
import System

enum LocalVolumeSighting: Hashable, Sendable {
    /// There is no directory, or one without files that is not the volume's own.
    case nothing
    /// A directory that is not the volume's own, and that a program still fills.
    case unfinishedCopy
    /// The volume's own directory, or a copy that has come to rest.
    case data

    /// What the worker expects at the path.
    enum Expectation: Hashable, Sendable {
        /// No worker has noted a directory, so the one that is there is taken for the volume's own.
        case anyDirectory
        /// The identity is nil if this disk has no record of the volume.
        case directory(identity: String?, isReportedLost: Bool)
    }

    /// A copy has come to rest when no file of it has changed for so long, and none is open.
    static let restSeconds: Int = 15
    /// `FS_IOC_GETVERSION` of Linux, which reads an inode's generation.
    private static let generationRequest: UInt = 0x8008_7601

    init(at path: String, expecting expectation: Expectation, now: Int) throws(FileError) {
        guard Files.isRealDirectory(path) else {
            // An error of the disk says nothing about the data.
            if Files.exists(path) { throw FileError("open", path, Files.linkStatus(path) == nil ? EIO : ENOTDIR) }
            self = .nothing
            return
        }
        guard case .directory(let expected, let isReportedLost) = expectation else {
            self = Self.byOpenFiles(path)
            return
        }
        let found: (text: String, isUnique: Bool) = try Self.identity(of: path)
        if found.text == expected, found.isUnique || !isReportedLost {
            self = .data
        } else if try !Self.holdsFile(path) {
            self = .nothing
        } else {
            self = try Self.hasRecentChange(path, now: now) ? .unfinishedCopy : Self.byOpenFiles(path)
        }
    }

    /// Tells a directory from its copies, also across reboots. A file system reuses inode numbers, so the identity is
    /// unique only if it also has generations, as ext4, XFS and Btrfs do.
    static func identity(of path: String) throws(FileError) -> (text: String, isUnique: Bool) {
        let descriptor: Int32 = open(path, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        let directory: OpenFile = OpenFile(descriptor, path)
        defer { withExtendedLifetime(directory) {} }
        guard let inode = directory.status?.inode else { throw FileError("stat", path) }
        var generation: Int = 0
        let isUnique: Bool = withUnsafeMutableBytes(of: &generation) { bytes in
            bytes.baseAddress.map { ioctl(descriptor, generationRequest, $0) == 0 } ?? false
        }
        guard isUnique, generation == 0 else { return ("\(inode).\(generation)", isUnique) }
        // The root has the same inode and generation on every disk.
        var fileSystem: statvfs = statvfs()
        guard fstatvfs(descriptor, &fileSystem) == 0 else { throw FileError("stat", path) }
        return ("\(inode).0.\(fileSystem.f_fsid)", true)
    }

    /// Whether the tree has anything but directories.
    private static func holdsFile(_ path: String) throws(FileError) -> Bool {
        var isFound: Bool = false
        try TenantDirectory(path).forEachFile { entry throws(FileError) in
            if !entry.status.isDirectory { isFound = true }
            return !isFound
        }
        return isFound
    }

    private static func byOpenFiles(_ path: String) -> Self { hasOpenFiles(path) ? .unfinishedCopy : .data }

    /// Goes by the inodes' change times, because `cp -a` and `rsync` set the modification times back.
    private static func hasRecentChange(_ path: String, now: Int) throws(FileError) -> Bool {
        func isRecent(_ file: OpenFile) -> Bool {
            var status: stat = stat()
            return fstat(file.descriptor, &status) != 0 || abs(now - status.st_ctim.tv_sec) < restSeconds
        }
        let volume: TenantDirectory = try TenantDirectory(path)
        var isFound: Bool = isRecent(try volume.open("."))
        try volume.forEachFile { entry throws(FileError) in
            if !isFound { isFound = try entry.open().map(isRecent) ?? true }
            return !isFound
        }
        return isFound
    }

    /// Whether a process of the machine has a file of the tree open for writing, as a copy does that waits for its
    /// source. The mode of a descriptor's link in /proc shows how the file was opened.
    private static func hasOpenFiles(_ path: String) -> Bool {
        let prefix: String = (Files.realPath(path) ?? path) + "/"
        return Files.names(in: "/proc").filter { Int($0) != nil }.contains { process in
            Files.names(in: "/proc/\(process)/fd").contains { descriptor in
                let link: String = "/proc/\(process)/fd/\(descriptor)"
                return Files.readLink(link)?.hasPrefix(prefix) == true
                    && Files.linkStatus(link).map { $0.permissions & 0o200 != 0 } == true
            }
        }
    }
}
