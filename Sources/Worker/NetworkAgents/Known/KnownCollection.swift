// The last known objects of one API collection, in a file. A list replaces the file, and changes are appended to it. The
// watch only notes them in memory, so a slow disk never delays the rules. A file that a power cut has torn yields the
// objects as of its last whole line.
import API
import Glibc
import NodeSetup
import Synchronization
import System

package final class KnownCollection: Sendable {
    /// What the file lacks: a line for each key, or nil for a deleted object.
    private struct Backlog {
        var isWholeList = false
        var lines: [String: String?] = [:]
    }

    private struct Memory {
        /// The hash of each object's line, so that a change of other fields writes nothing.
        var hashes: [String: Int] = [:]
        /// The pages of a list so far.
        var listed: [String: String] = [:]
        /// nil while changes are not followed: before the first list, and after too many could not be written.
        var backlog: Backlog?
    }

    /// The first line. Each further one is a key, and unless the object is deleted a space and its JSON.
    private static let header = "tern-known 1"
    private static let backlogMax = 200_000
    /// The file is rewritten when more than this, and more than its own first size, has been appended.
    private static let appendedBytesMin = 1 << 20

    private let path: String
    private let memory = Mutex(Memory())
    /// The bytes that may still be appended. The lock also keeps two writers apart.
    private let room = Mutex(0)

    package init(path: String) { self.path = path }

    package func record(page objects: [JSON], isFirst: Bool, isLast: Bool) {
        let entries = objects.map(Self.entry)
        memory.withLock { memory in
            if isFirst { memory.listed = [:] }
            for (key, line) in entries { memory.listed[key] = line }
            guard isLast else { return }
            memory.hashes = memory.listed.mapValues(\.hashValue)
            memory.backlog = Backlog(isWholeList: true, lines: memory.listed.mapValues { .some($0) })
            memory.listed = [:]
        }
    }

    package func record(_ object: JSON, isDeleted: Bool) {
        let (key, text) = Self.entry(object)
        let line: String? = isDeleted ? nil : text
        memory.withLock { memory in
            guard memory.hashes[key] != line?.hashValue else { return }
            memory.hashes[key] = line?.hashValue
            memory.backlog?.lines[key] = .some(line)
            if memory.backlog?.lines.count ?? 0 > Self.backlogMax { memory.backlog = nil }
        }
    }

    /// The objects in the file; nil if there is none.
    package func recall() throws -> [JSON]? {
        guard Files.exists(path) else { return nil }
        return try read().sorted { $0.key < $1.key }.map { try JSON.parse($0.value) }
    }

    /// Writes what the file lacks. Blocks.
    package func save() throws {
        try room.withLock { room in
            guard let backlog = takeBacklog() else { return }
            do { try write(backlog, &room) } catch {
                // An append may have left half a line, so the next attempt rewrites the file.
                room = 0
                putBack(backlog)
                throw error
            }
        }
    }

    private func takeBacklog() -> Backlog? {
        memory.withLock { memory in
            guard let backlog = memory.backlog, backlog.isWholeList || !backlog.lines.isEmpty else { return nil }
            memory.backlog = Backlog()
            return backlog
        }
    }

    private func putBack(_ older: Backlog) {
        memory.withLock { memory in
            guard let newer = memory.backlog, !newer.isWholeList else { return }
            memory.backlog = Backlog(isWholeList: older.isWholeList, lines: older.lines.merging(newer.lines) { $1 })
        }
    }

    private func write(_ backlog: Backlog, _ room: inout Int) throws {
        if !backlog.isWholeList, room > 0 {
            let text = backlog.lines.map { key, line in line.map { "\(key) \($0)\n" } ?? "\(key)\n" }.joined()
            let descriptor = open(path, O_WRONLY | O_APPEND | O_CLOEXEC)
            guard descriptor >= 0 else { throw FileError("open", path) }
            try OpenFile(descriptor, path).append(Array(text.utf8))
            room -= text.utf8.count
            return
        }
        var lines: [String: String] = backlog.isWholeList ? [:] : try read()
        for (key, line) in backlog.lines { lines[key] = line }
        let text = "\(Self.header)\n" + lines.map { "\($0.key) \($0.value)\n" }.joined()
        try Files.makeDirectory(Files.parent(of: path), mode: 0o700)
        try Files.write(text, to: path, mode: 0o600, isDurable: true)
        room = max(Self.appendedBytesMin, text.utf8.count)
    }

    private func read() throws -> [String: String] {
        // After a power cut, blocks that were never written read as zeros. The last part is no whole line.
        let written = try Files.text(path).split(byte: "\0", maxSplits: 1, omittingEmptySubsequences: false)[0]
        let all = written.split(byte: "\n", omittingEmptySubsequences: false).dropLast()
        guard all.first.map(String.init) == Self.header else { throw WorkerError("\(path) has another format") }
        var lines: [String: String] = [:]
        for line in all.dropFirst() {
            let parts = line.split(byte: " ", maxSplits: 1, omittingEmptySubsequences: false)
            lines[String(parts[0])] = parts.count > 1 ? String(parts[1]) : nil
        }
        return lines
    }

    /// The object's key, and its JSON without the fields that change often and do not matter to the network.
    private static func entry(_ object: JSON) -> (key: String, line: String) {
        var kept = object
        var metadata: JSON = [:]
        for field in ["name", "namespace", "creationTimestamp", "deletionTimestamp", "labels"] {
            metadata[field] = object["metadata", field]
        }
        metadata["annotations"] = .object(
            JSONObject(
                uniqueMembers: (object["metadata", "annotations"]?.object?.members ?? []).filter {
                    $0.key.hasPrefix("tern.")
                }))
        kept["metadata"] = metadata
        if object.kind == "Node" {
            kept["status"] = ["addresses": .array(object["status", "addresses"]?.elements ?? [])]
        }
        return ("\(object.namespace)/\(object.name)", kept.text)
    }
}
