// The log overwrites space that it has reserved, so that it works on a full disk. On btrfs that needs files without
// copy-on-write (`chattr +C`). The log and the database have checksums of their own.
import Glibc

enum CopyOnWrite {
    /// `FS_IOC_GETFLAGS`, `FS_IOC_SETFLAGS` and `FS_NOCOW_FL`.
    private static let getFlags: UInt = 0x8008_6601
    private static let setFlags: UInt = 0x4008_6602
    private static let noCopy: Int = 0x0080_0000
    /// btrfs keeps files of up to half this size in its metadata, which it always copies.
    private static let blockBytes: Int = 4096

    /// Asks for it for the files that the directory gets from now on. Returns whether the file system has the flag.
    @discardableResult
    static func disable(in directory: String) -> Bool {
        let descriptor: Int32 = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var flags: Int = 0
        guard ioctl(descriptor, getFlags, &flags) == 0 else { return false }
        if flags & noCopy != 0 { return true }
        flags |= noCopy
        return ioctl(descriptor, setFlags, &flags) == 0
    }

    /// Gives a new, small file with the flag a block of its own.
    static func reserveBlock(_ descriptor: Int32, _ path: String) throws(DiskError) {
        var flags: Int = 0
        guard ioctl(descriptor, getFlags, &flags) == 0, flags & noCopy != 0, lseek(descriptor, 0, SEEK_END) == 0 else {
            return
        }
        let zeros: [UInt8] = [UInt8](repeating: 0, count: blockBytes)
        guard pwrite(descriptor, zeros, zeros.count, 0) == zeros.count else { throw LogSegment.error(path) }
    }
}
