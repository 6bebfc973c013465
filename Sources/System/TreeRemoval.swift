// Removes a directory tree that others may be modifying. It uses descriptors instead of paths, and bounded memory,
// however deep or wide the tree is. A mount inside the tree is an error, and its files are not touched.
import Glibc

struct TreeRemoval {
    /// Limits the recursion. A directory at this depth is moved to the top of the tree and removed from there.
    private static let depthMax = 32
    /// How often in total a directory may be emptied again because new files appeared. After that, the removal fails.
    private static let retriesMax = 1000

    private let path: String
    private var moveCount = 0
    private var retryCount = 0

    init(_ path: String) { self.path = path }

    /// Removes an entry and its content. `top` is the descriptor of the tree's root, or nil if the entry is the root.
    mutating func remove(
        _ name: UnsafePointer<CChar>, in directory: Int32, top: Int32? = nil, depth: Int = 0
    ) throws(FileError) {
        // Try unlink, then rmdir. If the directory is not empty, empty it and try again. The loop is needed because
        // another process may add or replace entries at any time.
        var moveCountAtLastAttempt: Int?
        while true {
            if unlinkat(directory, name, 0) == 0 || errno == ENOENT { return }
            let unlinkError = errno
            // For a directory, unlink fails with EISDIR on Linux and with EPERM according to POSIX.
            guard unlinkError == EISDIR || unlinkError == EPERM else { throw failure("unlink", name, unlinkError) }
            // For a mount point, rmdir fails with EBUSY, so the mounted files are never touched.
            if unlinkat(directory, name, AT_REMOVEDIR) == 0 || errno == ENOENT { return }
            switch errno {
            case ENOTEMPTY, EEXIST:
                // A further attempt counts as a retry only if `moveToTop` has added no entries since the last one.
                if moveCountAtLastAttempt == moveCount { try countRetry() }
                moveCountAtLastAttempt = moveCount
                if let top, depth >= Self.depthMax { return try moveToTop(name, directory, top) }
                try removeContents(name, directory, top, depth)
            // The directory was replaced by a file between the two calls.
            case ENOTDIR where unlinkError == EISDIR: try countRetry()
            // Here ENOTDIR means that the entry is a file, so the EPERM of unlink was the real error.
            case let code: throw failure("rmdir", name, code == ENOTDIR ? unlinkError : code)
            }
        }
    }

    private mutating func countRetry() throws(FileError) {
        retryCount += 1
        guard retryCount <= Self.retriesMax else { throw FileError("remove", path, ENOTEMPTY) }
    }

    private mutating func removeContents(
        _ name: UnsafePointer<CChar>, _ directory: Int32, _ top: Int32?, _ depth: Int
    ) throws(FileError) {
        let opened = openat(directory, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard opened >= 0 else {
            // The directory was removed or replaced in the meantime. The caller's next attempt removes the replacement.
            if [ENOENT, ELOOP, ENOTDIR].contains(errno) { return }
            throw failure("open", name, errno)
        }
        let stream = try DirectoryStream(opened, path)
        while let entry = try stream.next() {
            try remove(entry, in: stream.descriptor, top: top ?? stream.descriptor, depth: depth + 1)
        }
    }

    /// Moves a deeply nested directory into the tree's root under a random name. It is removed when the root is emptied
    /// again.
    private mutating func moveToTop(_ name: UnsafePointer<CChar>, _ directory: Int32, _ top: Int32) throws(FileError) {
        moveCount += 1
        let newName = ".removed-\(UInt64.random(in: 0 ... .max))"
        guard renameat(directory, name, top, newName) == 0 || errno == ENOENT else {
            throw failure("rename", name, errno)
        }
    }

    private func failure(_ operation: String, _ name: UnsafePointer<CChar>, _ code: Int32) -> FileError {
        FileError(operation, "\(path): \(String(cString: name))", code)
    }
}
