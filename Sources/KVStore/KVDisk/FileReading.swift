// Reads whole files from a disk that may have bad sectors. An unreadable page is returned as zeros, and the caller
// learns how many bytes were lost.
import Glibc

/// A function with the behaviour of `pread`. Tests substitute one that fails.
package typealias ReadCall =
    @Sendable (_ descriptor: Int32, _ into: UnsafeMutableRawPointer, _ count: Int, _ offset: Int) -> Int

enum FileReading {
    static let pageBytes = 4096
    static let real: ReadCall = { pread($0, $1, $2, off_t($3)) }

    /// True for the errors of lost data: from the device, or from the file system's own checksums.
    static func isLoss(_ code: Int32) -> Bool { code == EIO || code == EUCLEAN || code == EBADMSG }

    /// Reads up to `count` bytes from the start of a file, padded with zeros. Also returns how many were unreadable.
    static func bytes(
        of descriptor: Int32, _ path: String, count: Int, _ read: ReadCall
    ) throws(DiskError) -> (bytes: [UInt8], lost: Int) {
        var bytes = [UInt8](repeating: 0, count: count)
        var done = 0, lost = 0
        // After a read error, continue page by page: a long read fails as a whole even if only one page is bad.
        var isByPage = false
        while done < count {
            let end = isByPage ? min(count, (done / pageBytes + 1) * pageBytes) : count
            let got = bytes.withUnsafeMutableBytes { raw in
                raw.baseAddress.map { read(descriptor, $0 + done, end - done, done) } ?? 0
            }
            if got > 0 {
                done += min(got, end - done)
            } else if got == 0 {
                break
            } else if errno != EINTR {
                guard isLoss(errno) else { throw .failed("\(path): read: errno \(errno)") }
                if isByPage {
                    for place in done..<end { bytes[place] = 0 }
                    lost += end - done
                    done = end
                }
                isByPage = true
            }
        }
        return (bytes, lost)
    }
}
