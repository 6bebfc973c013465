// Safe access, as root, to a directory that a pod (the tenant) can modify at any moment: a volume, a log directory, or
// a container's files. All operations use open descriptors, so no path can escape the directory, even if the pod swaps
// a component for a symbolic link between two steps. The calls block.
import CLinux
import Glibc

package final class TenantDirectory: Sendable {
    package enum Links: Sendable {
        /// Links are followed while they stay in the directory.
        case inside
        /// A link is an error.
        case refused
    }

    private static let linksMax = 40
    /// The limit on the components of one path, including those of its links.
    private static let partsMax = 10_000

    let file: OpenFile
    package var path: String { file.path }

    /// Opens the root of the tree. Symbolic links in `path` are followed, so the pod must have no control over `path`.
    package convenience init(_ path: String) throws(FileError) {
        // Use `O_PATH`, which needs only search permission. On a network file system, root may lack read permission.
        let descriptor = Glibc.open(path, OpenFile.pathOnly | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", path) }
        self.init(OpenFile(descriptor, path))
    }

    private init(_ file: OpenFile) { self.file = file }

    package var status: FileStatus? { file.status }

    /// Opens the subdirectory at the relative path `inner`. If `mode` is given, missing directories are created.
    package func directory(
        _ inner: String, links: Links = .inside, making mode: mode_t? = nil
    ) throws(FileError) -> TenantDirectory {
        let found = try open(inner, links: links, making: mode)
        let descriptor = openat(found.descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", found.path) }
        return TenantDirectory(OpenFile(descriptor, found.path))
    }

    /// Resolves the relative path `inner` and returns an `O_PATH` descriptor for it. If `mode` is given, missing
    /// directories are created with that mode. `byParts` forces the fallback for kernels without openat2, which
    /// resolves one component at a time.
    package func open(
        _ inner: String, links: Links = .inside, making mode: mode_t? = nil, byParts: Bool = false
    ) throws(FileError) -> OpenFile {
        let parts = Self.parts(inner)
        if !byParts {
            let path = parts.isEmpty ? "." : parts.joined(separator: "/")
            let found = tern_open_below(
                file.descriptor, path, OpenFile.pathOnly | O_CLOEXEC,
                Resolve.inside | (links == .refused ? Resolve.noLinks : 0))
            if found >= 0 { return OpenFile(found, "\(self.path)/\(path)") }
        }
        // Fall back to resolving one component at a time. Unlike openat2, this creates missing directories, follows
        // absolute links that point into this directory, and reports which component failed.
        return try walk(parts, links, mode)
    }

    /// The `resolve` flags of openat2.
    private enum Resolve {
        /// RESOLVE_BENEATH and RESOLVE_NO_MAGICLINKS.
        static let inside: UInt64 = 0x08 | 0x02
        /// RESOLVE_NO_SYMLINKS.
        static let noLinks: UInt64 = 0x04
    }

    /// Splits a path into components. It compares bytes, because Swift would treat a slash followed by a combining
    /// accent as one character.
    private static func parts(_ path: String) -> [String] {
        path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }.filter { $0 != "." }
    }

    // MARK: resolving one component at a time

    /// One component of a path. If it is missing, a directory with `mode` is created; without a mode it must exist.
    private struct Part {
        var name: String
        var mode: mode_t?
    }

    private func walk(_ parts: [String], _ links: Links, _ mode: mode_t?) throws(FileError) -> OpenFile {
        // `waiting` is a stack of the components still to resolve, and `passed` is the path from the root to `current`.
        // Components that come from a link's target have no mode, so they are never created.
        var waiting = parts.reversed().map { Part(name: $0, mode: mode) }
        var (passed, current) = ([String](), file)
        var (partsLeft, linksLeft) = (Self.partsMax, links == .refused ? 0 : Self.linksMax)
        while let part = waiting.popLast() {
            partsLeft -= 1
            guard partsLeft > 0 else { throw FileError("open", current.path, ELOOP) }
            if part.name == ".." {
                // Resolve the parent again from the root. The real `..` is unsafe, because the pod may have moved the
                // current directory elsewhere.
                guard passed.popLast() != nil else { throw FileError("open", "\(path)/..", EXDEV) }
                waiting += passed.reversed().map { Part(name: $0) }
                (passed, current) = ([], file)
                continue
            }
            let next = try enter(part.name, in: current, making: part.mode)
            guard next.status?.isKind(S_IFLNK) == true else {
                passed.append(part.name)
                current = next
                continue
            }
            linksLeft -= 1
            guard linksLeft >= 0 else { throw FileError("open", next.path, ELOOP) }
            let target = try Self.target(of: next)
            if target.utf8.first == UInt8(ascii: "/") { (passed, current) = ([], file) }
            waiting += try inner(target, next.path).reversed().map { Part(name: $0) }
        }
        return current
    }

    private func enter(
        _ name: String, in directory: OpenFile, making mode: mode_t?
    ) throws(FileError) -> OpenFile {
        let path = "\(directory.path)/\(name)"
        let flags = OpenFile.pathOnly | O_NOFOLLOW | O_CLOEXEC
        var found = openat(directory.descriptor, name, flags)
        if found < 0, errno == ENOENT, let mode {
            try make(name, in: directory, mode)
            found = openat(directory.descriptor, name, flags)
        }
        guard found >= 0 else { throw FileError("open", path) }
        return OpenFile(found, path)
    }

    /// Creates a directory with exactly this mode, regardless of the umask.
    private func make(_ name: String, in directory: OpenFile, _ mode: mode_t) throws(FileError) {
        let path = "\(directory.path)/\(name)"
        guard mkdirat(directory.descriptor, name, 0o700) == 0 else {
            if errno == EEXIST { return }
            throw FileError("mkdir", path)
        }
        let made = openat(directory.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard made >= 0 else { throw FileError("open", path) }
        defer { close(made) }
        guard fchmod(made, mode) == 0 else { throw FileError("chmod", path) }
    }

    private static func target(of link: OpenFile) throws(FileError) -> String {
        var bytes = [CChar](repeating: 0, count: 4096)
        let count = readlinkat(link.descriptor, "", &bytes, bytes.count)
        guard count > 0 else { throw FileError("readlink", link.path) }
        return String(decoding: bytes[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Returns the components of a link's target. An absolute target is made relative to this directory; if it points
    /// outside, the function throws `EXDEV`.
    private func inner(_ target: String, _ link: String) throws(FileError) -> [String] {
        let parts = Self.parts(target)
        guard target.utf8.first == UInt8(ascii: "/") else { return parts }
        for root in [path, Files.readLink(file.pinnedPath) ?? path] {
            let above = Self.parts(root)
            if parts.starts(with: above) { return Array(parts.dropFirst(above.count)) }
        }
        throw FileError("open", link, EXDEV)
    }
}
