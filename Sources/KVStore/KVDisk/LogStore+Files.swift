// Finds out whether the log's files are still the ones that a restart would read, and writes them again from memory.
import Glibc
import KVCore
import Raft

/// What has happened to a file that a running member needs.
package enum FileLoss: Hashable, Sendable {
    case deleted
    /// Another file has its name.
    case replaced
    /// The file is the same, but not its content.
    case overwritten
}

/// Tells a file from another one with the same name. The inode is not reused while the file is open.
package struct FileIdentity: Hashable, Sendable {
    private let device: UInt64
    private let inode: UInt64

    /// Nil if the file cannot be examined; `errno` says why.
    package init?(_ path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        (device, inode) = (UInt64(status.st_dev), UInt64(status.st_ino))
    }

    init(_ status: stat) { (device, inode) = (UInt64(status.st_dev), UInt64(status.st_ino)) }

    /// Nil if `path` names this file. An error of the disk says nothing, so it is no loss.
    package func loss(at path: String) -> FileLoss? {
        guard let present = FileIdentity(path) else { return errno == ENOENT || errno == ENOTDIR ? .deleted : nil }
        return present == self ? nil : .replaced
    }
}

/// A few bytes of each segment. Written records never change, so other bytes there mean that an older copy was written
/// over the file.
package struct LogSamples: Sendable {
    fileprivate var bySegment: [UInt64: (offset: Int, bytes: [UInt8])] = [:]
    package init() {}
}

extension LogStore {
    private static let sampleBytes: Int = 32
    /// Entries are written again in batches of about this size.
    private static let batchBytes: Int = 1 << 20

    /// Compares the segments with their names and with the samples of the last call, and takes new samples.
    /// `names` lists the log's folder, in which an earlier segment would hide the present ones from a start.
    package func findLoss(since samples: inout LogSamples, among names: [String]) -> FileLoss? {
        var taken = LogSamples()
        for case let segment as LogSegment in segments {
            if let loss = segment.identity.loss(at: segment.path) { return loss }
            let earlier: (offset: Int, bytes: [UInt8])? = samples.bySegment[segment.number]
            if let earlier, let bytes = segment.peek(Self.sampleBytes, at: earlier.offset), bytes != earlier.bytes {
                return .overwritten
            }
            taken.bySegment[segment.number] = earlier
            let isLast: Bool = segment === segments.last
            let offset: Int = isLast ? max(0, writeOffset - Self.sampleBytes) : 0
            guard offset != earlier?.offset, isLast || earlier == nil else { continue }
            if let bytes = segment.peek(Self.sampleBytes, at: offset) {
                taken.bySegment[segment.number] = (offset, bytes)
            }
        }
        samples = taken
        let earliest: UInt64? = names.compactMap { $0.hasSuffix(".log") ? UInt64($0.dropLast(4)) : nil }.min()
        guard let earliest, let first = segments.first, earliest < first.number else { return nil }
        return .overwritten
    }

    /// Puts a new `raft.mark` into the directory. From then on a start knows this member's vote, and takes any shorter
    /// log for damaged.
    package func restoreMark(in directory: DataDirectory) throws(DiskError) {
        let path: String = directory.markPath + ".new"
        if unlink(path) != 0, errno != ENOENT { throw .errno(path) }
        try LogMarkFile(path: path).write(mark.encode(), isSynced: true)
        try directory.replaceMark()
    }

    /// Replaces the log with the image's, after `restoreMark`. The new log is built in the empty directory `scratch`.
    /// Then `clear` must move whatever has the name `raft.log` out of the way. After an error only another call helps.
    package func rewrite(
        _ image: ReplicaImage, in directory: DataDirectory, scratch: String, clear: () throws -> Void
    ) throws {
        let (newLog, newMark): (String, String) = (scratch + "/raft.log", scratch + "/raft.mark")
        // A log that lacks entries keeps the mark that says so.
        let keepsMark: Bool = unreachedMark != nil
        try reopen { () throws -> any LogMedium in
            try Self.write(image, to: try LogFolder(newLog, mark: try LogMarkFile(path: newMark)))
            try clear()
            guard rename(newLog, directory.logPath) == 0 else { throw DiskError.errno(newLog) }
            try DataDirectory.sync(directory.path)
            guard keepsMark || rename(newMark, directory.markPath) == 0 else { throw DiskError.errno(newMark) }
            return try LogFolder(directory.logPath, mark: try LogMarkFile(path: directory.markPath))
        }
        guard last.index == image.entries.last?.index ?? image.base.index else {
            throw DiskError.failed("\(directory.logPath) has changed while it was written")
        }
    }

    private static func write(_ image: ReplicaImage, to folder: LogFolder) throws(DiskError) {
        let log: LogStore = try LogStore.open(folder).log
        var save = Save(id: SaveID(rawValue: 1), hardState: image.hardState, entries: [])
        if image.base != .zero {
            save.snapshot = SnapshotMetadata(index: image.base.index, term: image.base.term, configuration: .empty)
        }
        var bytes: Int = 0
        for entry in image.entries {
            save.entries.append(entry)
            bytes += entry.cost
            guard bytes >= batchBytes else { continue }
            try log.save([save])
            (save.entries, save.snapshot, bytes) = ([], nil, 0)
        }
        try log.save([save])
        try folder.writeMark(log.mark.encode(), isSynced: true)
    }
}
