// Opens a container's log and reads its end, for the log endpoint and for termination messages. It searches backwards
// in blocks, so that `--tail` does not read gigabytes. A pod with `hostPath: /var/log` could replace a log with a link
// or a device; such files are refused. The calls block.
import Glibc
import System

package enum LogFile {
    private static let blockBytes = 16384

    /// Opens the directory that contains the log `path`. Neither that directory nor its parent may be a symbolic link.
    package static func folder(of path: String) throws(FileError) -> TenantDirectory {
        let containerDirectory = Files.parent(of: path)
        let logsRoot = Files.parent(of: Files.parent(of: containerDirectory))
        return try TenantDirectory(logsRoot.isEmpty ? "/" : logsRoot).directory(
            String(containerDirectory.dropFirst(logsRoot.count)), links: .refused)
    }

    /// Opens a container's log, which must be a regular file. The only link that is followed is Docker's, to its own
    /// file named after the container's ID.
    package static func open(_ path: String, of container: String) throws(FileError) -> OpenFile {
        let (folder, name) = (try folder(of: path), Files.lastComponent(path))
        guard let target = folder.readLink(name) else { return try folder.open(name, links: .refused).openForReading() }
        guard !container.isEmpty, target.hasPrefix("/"), target.hasSuffix("/\(container)/\(container)-json.log") else {
            throw FileError("open", path, ELOOP)
        }
        return try TenantDirectory(Files.parent(of: target)).open("\(container)-json.log", links: .refused)
            .openForReading()
    }

    /// The offset at which the last `count` lines begin.
    package static func offset(ofLast count: Int, _ file: OpenFile, size: Int64) throws(FileError) -> Int64 {
        guard count > 0 else { return size }
        var newlines = 0
        let newline = try lastNewline(file, size) { position in
            // The newline at the end of the file does not begin another line.
            if position != size - 1 { newlines += 1 }
            return newlines == count
        }
        return newline.map { $0 + 1 } ?? 0
    }

    /// Returns the offset after the last complete line. `size` may end in the middle of a line that is being written.
    package static func endOfLines(_ file: OpenFile, size: Int64) throws(FileError) -> Int64 {
        try lastNewline(file, size) { _ in true }.map { $0 + 1 } ?? 0
    }

    /// Searches backwards from `size`, and returns the offset of the first newline that `isWanted` accepts.
    private static func lastNewline(
        _ file: OpenFile, _ size: Int64, where isWanted: (Int64) -> Bool
    ) throws(FileError) -> Int64? {
        var block = [UInt8](repeating: 0, count: blockBytes)
        var end = size
        while end > 0 {
            let start = max(0, end - Int64(blockBytes))
            let read = pread(file.descriptor, &block, Int(end - start), off_t(start))
            guard read >= 0 else { throw FileError("read", file.path) }
            for i in (0..<read).reversed() where block[i] == UInt8(ascii: "\n") {
                if isWanted(start + Int64(i)) { return start + Int64(i) }
            }
            end = start
        }
        return nil
    }

    /// Returns the last `count` lines without their newlines, limited to the file's last `bytesMax` bytes.
    package static func lastLines(
        _ file: OpenFile, size: Int64, count: Int, bytesMax: Int
    ) throws(FileError)
        -> [ArraySlice<UInt8>]
    {
        let offset = max(try offset(ofLast: count, file, size: size), size - Int64(bytesMax))
        var bytes = [UInt8](repeating: 0, count: max(0, Int(min(size - offset, Int64(bytesMax)))))
        let read = pread(file.descriptor, &bytes, bytes.count, off_t(offset))
        guard read >= 0 else { throw FileError("read", file.path) }
        return bytes[..<read].split(separator: UInt8(ascii: "\n"))
    }
}
