// Keeps a copy of a directory tree on the same machine, in passes. While pods write, a pass only comes close. A pass
// during which nothing writes leaves an exact copy, and reads only the files that may have changed since the one before.
// It goes by the inodes' change times, which no program can set. Every call blocks on the disk.
import CTreeCopy
import Glibc
import System

/// A copy of `source` in `folder/data`.
///
///     let mirror = try TreeMirror(of: volume, in: folder)
///     try mirror.pass(.live) { _ in }
///     // Pause the writers.
///     try mirror.pass(.last) { _ in }
package final class TreeMirror {
    package enum Pass: Sendable { case live, last }

    package struct Failure: Error, CustomStringConvertible { package let description: String }

    /// Differs after any change of an inode, provided that its last one is not recent.
    private struct Stamp: Hashable {
        let (device, inode): (UInt64, UInt64)
        let (size, seconds, nanoseconds): (Int, Int, Int)

        init(_ status: stat) {
            (device, inode, size) = (UInt64(status.st_dev), UInt64(status.st_ino), status.st_size)
            (seconds, nanoseconds) = (status.st_ctim.tv_sec, status.st_ctim.tv_nsec)
        }
    }

    /// The copy's file or directory with one name.
    private final class Entry {
        let kind: mode_t
        /// Nil if the next pass must copy it again.
        var stamp: Stamp?
        var isLinked: Bool = false
        var children: [EntryName: Entry] = [:]
        var seenInPass: Int = 0

        init(kind: mode_t) { self.kind = kind }
    }

    package static let dataName: String = "data"
    /// Each entry takes about 200 bytes of memory.
    private static let entriesMax: Int = 5_000_000
    /// Each level takes three descriptors.
    private static let depthMax: Int = 256
    /// A second write within one tick of the file system's clock leaves the change time as it is.
    private static let recentSeconds: Int = 2

    let folder: String
    private let (source, target): (TreeFile, TreeFile)
    /// Has one name of each file with hard links.
    private let links: TreeFile
    /// Takes what a pass removes, because erasing a large tree would lengthen a pause.
    private let trash: TreeFile
    private let root: Entry = Entry(kind: S_IFDIR)
    private let copier: ContentCopier = ContentCopier()
    private var (passes, entries, discarded): (Int, Int, Int) = (0, 0, 0)
    private var kind: Pass = .live
    private var recentSince: Int = 0
    private var trail: [EntryName] = []
    /// Of the inodes with several names, the entries that this walk has left as they were, and those that it has copied.
    private var keptLinks: [Stamp: [Entry]] = [:]
    private var copiedLinks: Set<Stamp> = []
    /// The paths that the latest pass has copied or removed, each with a zero at its end. Only a last pass lists them.
    private(set) var (changed, removed): ([UInt8], [UInt8]) = ([], [])

    package init(of source: String, in folder: String) throws(FileError) {
        for name in [Self.dataName, "links", "trash"] { try Files.makeDirectory("\(folder)/\(name)", mode: 0o700) }
        self.folder = folder
        self.source = try TreeFile(directory: source)
        target = try TreeFile(directory: "\(folder)/\(Self.dataName)")
        links = try TreeFile(directory: "\(folder)/links")
        trash = try TreeFile(directory: "\(folder)/trash")
    }

    /// `progress` is called for each entry and each block, with the bytes since its last call. It ends the pass by
    /// throwing, and the next pass goes on from there.
    package func pass(_ kind: Pass, progress: (Int) throws -> Void) throws {
        (self.kind, passes, removed) = (kind, passes + 1, [])
        // A last pass syncs no file, so a later pass can trust nothing that it has copied.
        recentSince = kind == .last ? .min : Clock.coarseSeconds() - Self.recentSeconds
        try walk(progress)
        // A renamed directory gives a file a new name and no new change time. All names must lead to its new copy.
        let parted: [Entry] = kind == .last ? copiedLinks.flatMap { keptLinks[$0] ?? [] } : []
        if !parted.isEmpty {
            for entry in parted { entry.stamp = nil }
            try walk(progress)
        }
        guard kind == .live else { return }
        for name in try Files.list("\(folder)/trash") { try Files.removeTree("\(folder)/trash/\(name)") }
    }

    private func walk(_ progress: (Int) throws -> Void) throws {
        (entries, trail, changed, keptLinks, copiedLinks) = (0, [], [], [:], [])
        _ = try copyDirectory(source, to: target, root, progress)
    }

    private func stamp(_ status: stat) -> Stamp? { status.st_ctim.tv_sec < recentSince ? Stamp(status) : nil }

    /// Returns whether anything in it has changed.
    private func copyDirectory(
        _ source: TreeFile, to target: TreeFile, _ entry: Entry, _ progress: (Int) throws -> Void
    ) throws -> Bool {
        guard trail.count < Self.depthMax else {
            throw Failure(description: "it has more than \(Self.depthMax) levels of directories")
        }
        let status: stat = try source.status()
        let hasSameNames: Bool = entry.stamp == Stamp(status)
        entry.stamp = nil
        var isChanged: Bool = !hasSameNames
        func visit(_ name: EntryName) throws {
            if try copyEntry(name, of: source, to: target, entry, progress) { isChanged = true }
        }
        if hasSameNames { try entry.children.keys.forEach(visit) } else { try source.forEachName(visit) }
        for (name, child) in entry.children where child.seenInPass != passes {
            try discard(name, in: target, entry)
            note(trail + [name], in: &removed)
            isChanged = true
        }
        if isChanged { try target.takeMetadata(of: source, status) }
        if isChanged { note(trail, in: &changed) }
        entry.stamp = stamp(status)
        return isChanged
    }

    private func copyEntry(
        _ name: EntryName, of source: TreeFile, to target: TreeFile, _ parent: Entry, _ progress: (Int) throws -> Void
    ) throws -> Bool {
        try progress(0)
        entries += 1
        guard entries <= Self.entriesMax else {
            throw Failure(description: "it has more than \(Self.entriesMax) files")
        }
        guard let seen = try source.status(of: name), seen.kind != S_IFSOCK else { return false }
        if seen.kind != S_IFDIR, let known = parent.children[name], known.stamp == Stamp(seen) {
            known.seenInPass = passes
            if known.isLinked, kind == .last { keptLinks[Stamp(seen), default: []].append(known) }
            return false
        }
        // Each name ends with a zero, which stands for a slash here.
        guard trail.reduce(Self.dataName.utf8.count + 1 + name.count, { $0 + $1.count }) <= PATH_MAX else {
            throw Failure(description: "it has a path of more than \(PATH_MAX) bytes, which tar cannot unpack")
        }
        // From here on only the descriptor counts, because the pod may give the name to another file.
        let pinned: TreeFile
        do throws(FileError) { pinned = try source.open(name, OpenFile.pathOnly) } catch {
            guard error.code == ENOENT, kind == .live else { throw error }
            return false
        }
        let status: stat = try pinned.status()
        let entry: Entry = try place(name, for: status, in: target, parent)
        entry.seenInPass = passes
        if status.kind == S_IFDIR {
            trail.append(name)
            defer { trail.removeLast() }
            let opened: TreeFile = try pinned.directory(Array(".".utf8CString))
            return try copyDirectory(opened, to: try target.directory(name), entry, progress)
        }
        entry.stamp = nil
        if entry.isLinked {
            if kind == .last { copiedLinks.insert(Stamp(status)) }
            try link(pinned, status, as: name, in: target, progress)
        } else {
            try copyFile(pinned, status, as: name, in: target, progress)
        }
        guard try kind == .live || Stamp(pinned.status()) == Stamp(status) else {
            throw Failure(description: "a program outside its pods writes to it")
        }
        entry.stamp = stamp(status)
        note(trail + [name], in: &changed)
        return true
    }

    /// Returns the entry to bring up to date. Only a directory and a plain file with one name are changed in place.
    private func place(_ name: EntryName, for status: stat, in target: TreeFile, _ parent: Entry) throws -> Entry {
        let isLinked: Bool = status.kind != S_IFDIR && status.st_nlink > 1
        if let known = parent.children[name] {
            if known.kind == status.kind, [S_IFDIR, S_IFREG].contains(known.kind), !known.isLinked, !isLinked {
                return known
            }
            try discard(name, in: target, parent)
        }
        if status.kind == S_IFDIR { try target.checked("mkdir", mkdirat(target.descriptor, name, 0o700)) }
        let entry: Entry = Entry(kind: status.kind)
        entry.isLinked = isLinked
        parent.children[name] = entry
        return entry
    }

    private func discard(_ name: EntryName, in target: TreeFile, _ parent: Entry) throws(FileError) {
        discarded += 1
        // A pass that has ended early may not have made the file.
        if try target.status(of: name) != nil {
            try target.checked("rename", renameat(target.descriptor, name, trash.descriptor, "\(discarded)"))
        }
        parent.children[name] = nil
    }

    private func link(
        _ pinned: TreeFile, _ status: stat, as name: EntryName, in target: TreeFile, _ progress: (Int) throws -> Void
    ) throws {
        let version: String = stamp(status).map { "\($0.seconds).\($0.nanoseconds)" } ?? "pass\(passes)"
        let shared: EntryName = Array("\(status.st_dev).\(status.st_ino).\(version)".utf8CString)
        if try links.status(of: shared) == nil {
            discarded += 1
            let unfinished: EntryName = Array("\(discarded)".utf8CString)
            try copyFile(pinned, status, as: unfinished, in: trash, progress)
            try links.checked("rename", renameat(trash.descriptor, unfinished, links.descriptor, shared))
        }
        try target.checked("link", linkat(links.descriptor, shared, target.descriptor, name, 0))
    }

    private func copyFile(
        _ pinned: TreeFile, _ status: stat, as name: EntryName, in target: TreeFile, _ progress: (Int) throws -> Void
    ) throws {
        guard status.kind == S_IFREG else { return try copySpecial(pinned, status, as: name, in: target) }
        let source: TreeFile = TreeFile(try pinned.file.openForReading())
        // A write to a mapped page moves the change time only if the page was clean.
        if stamp(status) != nil { try source.checked("sync", tern_write_back(source.descriptor)) }
        let copy: TreeFile = try target.open(name, O_RDWR | O_CREAT)
        try copier.copy(source, size: status.st_size, to: copy, progress: progress)
        try copy.takeMetadata(of: source, status)
    }

    private func copySpecial(_ pinned: TreeFile, _ status: stat, as name: EntryName, in target: TreeFile) throws {
        let directory: Int32 = target.descriptor
        if status.kind == S_IFLNK {
            var text: [CChar] = [CChar](repeating: 0, count: Int(PATH_MAX) + 1)
            try pinned.checked("read a link", readlinkat(pinned.descriptor, "", &text, Int(PATH_MAX)))
            try target.checked("link", symlinkat(text, directory, name))
        } else {
            try target.checked("mknod", mknodat(directory, name, status.st_mode, status.st_rdev))
            try target.open(name, OpenFile.pathOnly).takeAttributes(of: pinned)
            try target.checked("chmod", fchmodat(directory, name, status.st_mode & 0o7777, 0))
        }
        try target.checked("chown", fchownat(directory, name, status.st_uid, status.st_gid, AT_SYMLINK_NOFOLLOW))
        let times: [timespec] = [status.st_mtim, status.st_mtim]
        try target.checked("set the time", utimensat(directory, name, times, AT_SYMLINK_NOFOLLOW))
    }

    private func note(_ path: @autoclosure () -> [EntryName], in list: inout [UInt8]) {
        guard kind == .last else { return }
        list += Self.dataName.utf8
        for name in path() { list += [UInt8(ascii: "/")] + name.dropLast().map { UInt8(bitPattern: $0) } }
        list.append(0)
    }
}
