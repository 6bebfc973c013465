// The data below a folder that a power cut would lose now (decision 0064). The kernel tells which parts of a file have
// no written blocks on the disk yet. It must never name data that was synced.
import Glibc
import System

/// Stop the writers, make the value, end the writers, and call `lose`.
package struct UnsyncedData {
    private struct File {
        var path: String
        var status: FileStatus
        var ranges: [Range<Int64>]
    }

    /// `struct fiemap` with room for one `struct fiemap_extent`.
    private struct ExtentQuery {
        var start: Int64
        var length: Int64
        var header: (flags: UInt32, found: UInt32, room: UInt32, reserved: UInt32) = (0, 0, 1, 0)
        var extent: (start: Int64, onDisk: Int64, length: Int64, Int64, Int64) = (0, 0, 0, 0, 0)
        var state: (flags: UInt32, UInt32, UInt32, UInt32) = (0, 0, 0, 0)
    }

    /// FS_IOC_FIEMAP
    private static let mapRequest: UInt = 0xc020_660b
    /// FIEMAP_EXTENT_DELALLOC: the data has no place on the disk yet.
    private static let delayed: UInt32 = 0x4
    /// FIEMAP_EXTENT_UNWRITTEN: it has a place, which reads as zeros after a power cut.
    private static let unwritten: UInt32 = 0x800
    private static let pieceBytes: Int64 = 1 << 20

    private var files: [File] = []

    /// Whether the folder is on ext4 or XFS. A file system that copies on write may also call synced data delayed, once
    /// that is overwritten.
    package static func isKnown(below folder: String) throws -> Bool {
        ["ef53", "58465342"].contains(try Subprocess.run(["stat", "--file-system", "--printf=%t", folder]))
    }

    /// Follows no symbolic link below the folder, and enters no other file system.
    package init(below folder: String) throws(FileError) {
        let device: UInt64? = Files.status(folder)?.device
        var folders: [String] = [folder]
        while let folder = folders.popLast() {
            for path in Files.names(in: folder).map({ "\(folder)/\($0)" }) {
                guard let status = Files.linkStatus(path), status.device == device else { continue }
                if status.isDirectory { folders.append(path) }
                guard status.hasFileType(S_IFREG), let file = try Self.open(path, O_RDONLY, status) else { continue }
                let ranges: [Range<Int64>] = try Self.unsyncedRanges(file, size: status.size)
                if !ranges.isEmpty { files.append(File(path: path, status: status, ranges: ranges)) }
            }
        }
    }

    /// Replaces the data with zeros, and empties each file of which the disk had nothing. Returns the changed files.
    package func lose() throws(FileError) -> [String] {
        var changed: [String] = []
        for entry in files {
            guard let file = try Self.open(entry.path, O_RDWR, entry.status) else { continue }
            var isChanged: Bool = false
            for range in entry.ranges where try Self.zero(range, of: file) { isChanged = true }
            guard isChanged else { continue }
            changed.append(entry.path)
            if entry.ranges == [0..<entry.status.size], ftruncate(file.descriptor, 0) != 0 {
                throw FileError("truncate", entry.path)
            }
        }
        return changed
    }

    /// nil if the path no longer names that file.
    private static func open(_ path: String, _ access: Int32, _ status: FileStatus) throws(FileError) -> OpenFile? {
        let descriptor: Int32 = Glibc.open(path, access | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        if descriptor < 0, errno == ENOENT { return nil }
        guard descriptor >= 0 else { throw FileError("open", path) }
        let file = OpenFile(descriptor, path)
        return file.status?.isSameFile(as: status) == true ? file : nil
    }

    private static func unsyncedRanges(_ file: OpenFile, size: Int64) throws(FileError) -> [Range<Int64>] {
        var (ranges, position): ([Range<Int64>], Int64) = ([], 0)
        while position < size {
            var query = ExtentQuery(start: position, length: size - position)
            guard ioctl(file.descriptor, mapRequest, &query) == 0 else { throw FileError("map", file.path) }
            let (start, end) = (max(position, query.extent.start), min(size, query.extent.start + query.extent.length))
            guard query.header.found == 1, start < end else { break }
            if query.state.flags & (delayed | unwritten) != 0 { ranges.append(start..<end) }
            position = end
        }
        return ranges
    }

    /// Returns whether the range held data. Space that was only reserved is not written.
    private static func zero(_ range: Range<Int64>, of file: OpenFile) throws(FileError) -> Bool {
        var hadData: Bool = false
        for start in stride(from: range.lowerBound, to: range.upperBound, by: Int(pieceBytes)) {
            let zeros = [UInt8](repeating: 0, count: Int(min(pieceBytes, range.upperBound - start)))
            var found: [UInt8] = zeros
            let count: Int = pread(file.descriptor, &found, zeros.count, off_t(start))
            guard count >= 0 else { throw FileError("read", file.path) }
            if memcmp(found, zeros, count) == 0 { continue }
            guard pwrite(file.descriptor, zeros, count, off_t(start)) == count else {
                throw FileError("write", file.path)
            }
            hadData = true
        }
        return hadData
    }
}
