// Reads whole files from a disk that may have bad sectors. An unreadable page is returned as zeros, and the caller
// learns how many bytes were lost.
import Glibc

/// A function with the behaviour of `pread`. Tests substitute one that fails.
package typealias ReadCall =
    @Sendable (_ descriptor: Int32, _ into: UnsafeMutableRawPointer, _ count: Int, _ offset: Int) -> Int

enum FileReading {
    static let pageBytes = 4096
    static let systemRead: ReadCall = { pread($0, $1, $2, off_t($3)) }

    /// True for the errors of lost data: from the device, or from the file system's own checksums.
    static func isDataLoss(_ code: Int32) -> Bool { code == EIO || code == EUCLEAN || code == EBADMSG }

    /// Reads up to `count` bytes from the start of a file, padded with zeros. Also returns how many were unreadable.
    static func bytes(
        of descriptor: Int32, _ path: String, count: Int, _ read: ReadCall
    ) throws(DiskError) -> (bytes: [UInt8], lost: Int) {
        var bytes = [UInt8](repeating: 0, count: count)
        var position = 0, lost = 0
        // After a read error, continue page by page: a long read fails as a whole even if only one page is bad.
        var readsPageByPage = false
        while position < count {
            let end = readsPageByPage ? min(count, (position / pageBytes + 1) * pageBytes) : count
            let bytesRead = bytes.withUnsafeMutableBytes { raw in
                raw.baseAddress.map { read(descriptor, $0 + position, end - position, position) } ?? 0
            }
            if bytesRead > 0 {
                position += min(bytesRead, end - position)
            } else if bytesRead == 0 {
                break
            } else if errno != EINTR {
                guard isDataLoss(errno) else { throw .failed("\(path): read: errno \(errno)") }
                if readsPageByPage {
                    for index in position..<end { bytes[index] = 0 }
                    lost += end - position
                    position = end
                }
                readsPageByPage = true
            }
        }
        return (bytes, lost)
    }
}
