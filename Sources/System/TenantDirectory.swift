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

    /// The limit on the symbolic links followed for one path; the same as Linux's.
    private static let linksMax = 40
    /// The limit on the components of one path, including those of its links.
    private static let componentsMax = 10_000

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

    /// Opens the subdirectory at the relative path `relativePath`. If `mode` is given, missing directories are created.
    package func directory(
        _ relativePath: String, links: Links = .inside, making mode: mode_t? = nil
    ) throws(FileError) -> TenantDirectory {
        let opened = try open(relativePath, links: links, making: mode)
        let descriptor = openat(opened.descriptor, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC)
        guard descriptor >= 0 else { throw FileError("open", opened.path) }
        return TenantDirectory(OpenFile(descriptor, opened.path))
    }

    /// Resolves the relative path `relativePath` and returns an `O_PATH` descriptor for it. If `mode` is given, missing
    /// directories are created with that mode. `byParts` forces the fallback for kernels without openat2, which
    /// resolves one component at a time.
    package func open(
        _ relativePath: String, links: Links = .inside, making mode: mode_t? = nil, byParts: Bool = false
    ) throws(FileError) -> OpenFile {
        let components = Self.pathComponents(relativePath)
        if !byParts {
            let path = components.isEmpty ? "." : components.joined(separator: "/")
            // `tern_open_below` is a C wrapper of openat2.
            let opened = tern_open_below(
                file.descriptor, path, OpenFile.pathOnly | O_CLOEXEC,
                Resolve.inside | (links == .refused ? Resolve.noLinks : 0))
            if opened >= 0 { return OpenFile(opened, "\(self.path)/\(path)") }
        }
        // Fall back to resolving one component at a time. Unlike openat2, this creates missing directories, follows
        // absolute links that point into this directory, and reports which component failed.
        return try walk(components, links, mode)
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
    private static func pathComponents(_ path: String) -> [String] {
        path.utf8.split(separator: UInt8(ascii: "/")).map { String(decoding: $0, as: UTF8.self) }.filter { $0 != "." }
    }

    // MARK: resolving one component at a time

    /// One component of a path. If it is missing, a directory with `mode` is created; without a mode it must exist.
    private struct Component {
        var name: String
        var mode: mode_t?
    }

    private func walk(_ components: [String], _ links: Links, _ mode: mode_t?) throws(FileError) -> OpenFile {
        // `pending` is a stack of the components still to resolve, and `resolved` is the path from the root to
        // `current`. Components that come from a link's target have no mode, so they are never created.
        var pending = components.reversed().map { Component(name: $0, mode: mode) }
        var (resolved, current) = ([String](), file)
        var (componentsLeft, linksLeft) = (Self.componentsMax, links == .refused ? 0 : Self.linksMax)
        while let component = pending.popLast() {
            componentsLeft -= 1
            guard componentsLeft > 0 else { throw FileError("open", current.path, ELOOP) }
            if component.name == ".." {
                // Resolve the parent again from the root. The real `..` is unsafe, because the pod may have moved the
                // current directory elsewhere.
                guard resolved.popLast() != nil else { throw FileError("open", "\(path)/..", EXDEV) }
                pending += resolved.reversed().map { Component(name: $0) }
                (resolved, current) = ([], file)
                continue
            }
            let next = try openEntry(component.name, in: current, making: component.mode)
            guard next.status?.hasFileType(S_IFLNK) == true else {
                resolved.append(component.name)
                current = next
                continue
            }
            linksLeft -= 1
            guard linksLeft >= 0 else { throw FileError("open", next.path, ELOOP) }
            let target = try Self.target(of: next)
            if target.utf8.first == UInt8(ascii: "/") { (resolved, current) = ([], file) }
            pending += try componentsOfLinkTarget(target, next.path).reversed().map { Component(name: $0) }
        }
        return current
    }

    private func openEntry(
        _ name: String, in directory: OpenFile, making mode: mode_t?
    ) throws(FileError) -> OpenFile {
        let path = "\(directory.path)/\(name)"
        let flags = OpenFile.pathOnly | O_NOFOLLOW | O_CLOEXEC
        var opened = openat(directory.descriptor, name, flags)
        if opened < 0, errno == ENOENT, let mode {
            try makeDirectory(name, in: directory, mode)
            opened = openat(directory.descriptor, name, flags)
        }
        guard opened >= 0 else { throw FileError("open", path) }
        return OpenFile(opened, path)
    }

    /// Creates a directory with exactly this mode, regardless of the umask. An existing entry is left unchanged.
    private func makeDirectory(_ name: String, in directory: OpenFile, _ mode: mode_t) throws(FileError) {
        let path = "\(directory.path)/\(name)"
        guard mkdirat(directory.descriptor, name, 0o700) == 0 else {
            if errno == EEXIST { return }
            throw FileError("mkdir", path)
        }
        let created = openat(directory.descriptor, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)
        guard created >= 0 else { throw FileError("open", path) }
        defer { close(created) }
        guard fchmod(created, mode) == 0 else { throw FileError("chmod", path) }
    }

    private static func target(of link: OpenFile) throws(FileError) -> String {
        var bytes = [CChar](repeating: 0, count: 4096)
        // With an empty path, `readlinkat` reads the link that the descriptor itself refers to.
        let count = readlinkat(link.descriptor, "", &bytes, bytes.count)
        guard count > 0 else { throw FileError("readlink", link.path) }
        return String(decoding: bytes[..<count].map(UInt8.init(bitPattern:)), as: UTF8.self)
    }

    /// Returns the components of a link's target. An absolute target is made relative to this directory; if it points
    /// outside, the function throws `EXDEV`.
    private func componentsOfLinkTarget(_ target: String, _ link: String) throws(FileError) -> [String] {
        let components = Self.pathComponents(target)
        guard target.utf8.first == UInt8(ascii: "/") else { return components }
        // The target may name this directory by the path that it was opened with, or by its real path.
        for root in [path, Files.readLink(file.pinnedPath) ?? path] {
            let rootComponents = Self.pathComponents(root)
            if components.starts(with: rootComponents) { return Array(components.dropFirst(rootComponents.count)) }
        }
        throw FileError("open", link, EXDEV)
    }
}
