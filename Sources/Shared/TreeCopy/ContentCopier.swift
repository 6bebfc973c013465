// Makes the content of one file equal to that of another: by a reflink if the file system has them, and otherwise by
// writing the blocks that differ. Holes stay holes. Every call blocks on the disk.
import CTreeCopy
import Glibc
import System

final class ContentCopier {
    private static let blockBytes: Int = 256 << 10
    /// `SEEK_DATA` and `SEEK_HOLE` of Linux.
    private static let (nextData, nextHole): (Int32, Int32) = (3, 4)

    private let wanted: UnsafeMutableRawPointer = .allocate(byteCount: blockBytes, alignment: 4096)
    private let present: UnsafeMutableRawPointer = .allocate(byteCount: blockBytes, alignment: 4096)

    deinit {
        wanted.deallocate()
        present.deallocate()
    }

    /// `progress` gets the size of each block, and ends the copy by throwing.
    func copy(_ source: TreeFile, size: Int, to target: TreeFile, progress: (Int) throws -> Void) throws {
        let length: Int = try target.status().st_size
        let former: Int = min(size, length)
        // ext4 writes a file to the disk when it is closed after a truncation to zero, even if it was empty.
        if length > size { try target.checked("truncate", ftruncate(target.descriptor, size)) }
        if tern_clone_file(source.descriptor, target.descriptor) == 0 { return try progress(size) }
        guard [EOPNOTSUPP, EXDEV, EINVAL, ENOTTY, ENOSYS].contains(errno) else {
            throw FileError("clone in", target.file.path)
        }
        if length < size { try target.checked("truncate", ftruncate(target.descriptor, size)) }
        var offset: Int = 0
        while true {
            // A hole of the source must overwrite what the target has there.
            offset = min(try seek(source, Self.nextData, offset, size), try seek(target, Self.nextData, offset, size))
            guard offset < size else { return }
            let hole: Int = try seek(source, Self.nextHole, offset, size)
            let end: Int = hole > offset ? hole : min(size, offset + Self.blockBytes)
            while offset < end {
                let count: Int = min(Self.blockBytes, end - offset)
                try copyBlock(source, target, at: offset, count, mayBeEqual: offset < former)
                offset += count
                try progress(count)
            }
        }
    }

    private func seek(_ file: TreeFile, _ goal: Int32, _ offset: Int, _ size: Int) throws(FileError) -> Int {
        let found: Int = lseek(file.descriptor, offset, goal)
        return found < 0 && errno == ENXIO ? size : min(size, try file.checked("seek", found))
    }

    private func copyBlock(
        _ source: TreeFile, _ target: TreeFile, at offset: Int, _ count: Int, mayBeEqual: Bool
    ) throws {
        try read(source, into: wanted, at: offset, count)
        if mayBeEqual {
            try read(target, into: present, at: offset, count)
            if memcmp(wanted, present, count) == 0 { return }
        }
        var done: Int = 0
        while done < count {
            done += try target.checked("write", pwrite(target.descriptor, wanted + done, count - done, offset + done))
        }
    }

    /// A file that has shrunk meanwhile reads as zeros.
    private func read(_ file: TreeFile, into buffer: UnsafeMutableRawPointer, at offset: Int, _ count: Int) throws {
        var done: Int = 0
        while done < count {
            let part: Int = try file.checked("read", pread(file.descriptor, buffer + done, count - done, offset + done))
            if part == 0 { break }
            done += part
        }
        memset(buffer + done, 0, count - done)
    }
}
