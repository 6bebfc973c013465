// Walks all files in a `TenantDirectory`, a directory that a pod can modify during the walk. It needs few descriptors
// and little memory, however deep or wide the tree is.
import Glibc

/// A directory entry that `forEachFile` visits. It is valid only during the call of `visit`.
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
    /// Calls `visit` for every entry in the tree, parents before children. The walk descends into a directory only if
    /// `visit` returns true for it. Symbolic links are not followed.
    package func forEachFile(_ visit: (TenantEntry) throws(FileError) -> Bool) throws(FileError) {
        var walk = TreeWalk(path)
        walk.push(try stream())
        while let stream = walk.current {
            guard let name = try stream.next() else {
                try walk.leave()
                continue
            }
            guard let status = FileStatus(name, in: stream.descriptor) else { continue }
            let shouldDescend = try visit(TenantEntry(directory: stream.descriptor, name: name, status: status))
            if shouldDescend && status.isDirectory { try walk.enter(name, from: stream) }
        }
    }
}

/// The stack of directories from the root to the one that is being read.
private struct TreeWalk {
    /// Limits the number of open descriptors. Beyond this depth, a directory's stream is closed while the walk is in
    /// one of its subdirectories, and reopened afterwards.
    private static let streamsMax = 32
    /// The walk skips directories that are nested deeper than this.
    private static let depthMax = 100_000

    private struct Level {
        var stream: DirectoryStream?
        /// Identifies the directory, so that `leave` can verify that it reopened the same one.
        let status: FileStatus?
        /// The position at which to continue after the stream was closed.
        var position = 0
    }

    private let path: String
    private var levels: [Level] = []

    init(_ path: String) { self.path = path }

    var current: DirectoryStream? { levels.last?.stream }

    mutating func push(_ stream: DirectoryStream) {
        levels.append(Level(stream: stream, status: FileStatus(file: stream.descriptor)))
    }

    mutating func enter(_ name: UnsafePointer<CChar>, from stream: DirectoryStream) throws(FileError) {
        guard levels.count < Self.depthMax else { return }
        let opened = openat(stream.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard opened >= 0 else {
            // The pod has removed the directory, or replaced it with a link or a file.
            if [ENOENT, ELOOP, ENOTDIR].contains(errno) { return }
            throw FileError("open", "\(path): \(String(cString: name))")
        }
        if levels.count > Self.streamsMax {
            levels[levels.count - 1].position = stream.position
            levels[levels.count - 1].stream = nil
        }
        push(try DirectoryStream(opened, path))
    }

    /// Returns to the parent directory. If the parent's stream was closed and the pod has since moved the current
    /// directory, `..` no longer leads to the parent. The walk then continues at the nearest ancestor that is still
    /// open.
    mutating func leave() throws(FileError) {
        guard let finished = levels.popLast()?.stream, let parent = levels.last, parent.stream == nil else { return }
        let opened = openat(finished.descriptor, "..", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        if opened >= 0 {
            let stream = try DirectoryStream(opened, path)
            if let actual = FileStatus(file: opened), let expected = parent.status, actual.isSameFile(as: expected) {
                stream.position = parent.position
                levels[levels.count - 1].stream = stream
                return
            }
        }
        while let level = levels.last, level.stream == nil { levels.removeLast() }
    }
}
