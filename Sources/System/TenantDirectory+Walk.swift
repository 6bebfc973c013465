// Walks all files in a `TenantDirectory`, a directory that a pod can modify during the walk. It needs few descriptors
// and little memory, however deep or wide the tree is.
import Glibc

/// A file that a walk has come to; good during the call that gets it.
package struct TenantEntry {
    fileprivate let directory: Int32
    fileprivate let name: UnsafePointer<CChar>
    package let status: FileStatus

    /// Opens the entry without access to its content (`O_PATH`); nil if it is gone.
    package func open() throws(FileError) -> OpenFile? {
        let file = openat(directory, name, OpenFile.pathOnly | O_NOFOLLOW | O_CLOEXEC)
        guard file >= 0 else {
            if errno == ENOENT { return nil }
            throw FileError("open", String(cString: name))
        }
        return OpenFile(file, String(cString: name))
    }
}

extension TenantDirectory {
    /// Calls `visit` for each file below the directory, and for a directory before the files in it. It goes into a
    /// directory when `visit` returns true. No link is followed.
    package func forEachFile(_ visit: (TenantEntry) throws(FileError) -> Bool) throws(FileError) {
        var walk = TreeWalk(path)
        walk.begin(try stream())
        while let stream = walk.current {
            guard let name = try stream.next() else {
                try walk.leave()
                continue
            }
            guard let status = FileStatus(name, in: stream.descriptor) else { continue }
            let isWanted = try visit(TenantEntry(directory: stream.descriptor, name: name, status: status))
            if isWanted && status.isDirectory { try walk.enter(name, from: stream) }
        }
    }
}

private struct TreeWalk {
    /// The streams of directories below this depth are closed while the walk is further down.
    private static let streamsMax = 32
    /// Deeper directories are left out.
    private static let depthMax = 100_000

    private struct Level {
        var stream: DirectoryStream?
        let status: FileStatus?
        /// The position at which to continue after the stream was closed.
        var position = 0
    }

    private let path: String
    private var levels: [Level] = []

    init(_ path: String) { self.path = path }

    var current: DirectoryStream? { levels.last?.stream }

    mutating func begin(_ stream: DirectoryStream) {
        levels.append(Level(stream: stream, status: FileStatus(file: stream.descriptor)))
    }

    mutating func enter(_ name: UnsafePointer<CChar>, from stream: DirectoryStream) throws(FileError) {
        guard levels.count < Self.depthMax else { return }
        let opened = openat(stream.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard opened >= 0 else {
            if [ENOENT, ELOOP, ENOTDIR].contains(errno) { return }
            throw FileError("open", "\(path): \(String(cString: name))")
        }
        if levels.count > Self.streamsMax {
            levels[levels.count - 1].position = stream.position
            levels[levels.count - 1].stream = nil
        }
        begin(try DirectoryStream(opened, path))
    }

    /// Returns to the parent directory. If the tenant has moved the current one away, the walk continues further up and
    /// skips its former siblings.
    mutating func leave() throws(FileError) {
        guard let left = levels.popLast()?.stream, let above = levels.last, above.stream == nil else { return }
        let opened = openat(left.descriptor, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        if opened >= 0 {
            let stream = try DirectoryStream(opened, path)
            if let found = FileStatus(file: opened), let known = above.status, found.isSameFile(as: known) {
                stream.position = above.position
                levels[levels.count - 1].stream = stream
                return
            }
        }
        while let level = levels.last, level.stream == nil { levels.removeLast() }
    }
}
