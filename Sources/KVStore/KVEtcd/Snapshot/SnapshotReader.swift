// Reads a snapshot file of Tern or etcd into the initial data of a new cluster: the keys at one revision, and the
// leases. The trailing SHA-256 is verified unless the caller opts out. Malformed input causes an error, never a crash.
import Crypto
import Glibc
import KVCore
import KVReplica
import Protobuf
import Raft

/// The contents of a snapshot file.
package struct SnapshotContents: Sendable {
    /// The last revision in the file.
    package var revision = Revision(1)
    /// History before this is not in the file.
    package var compactRevision = Revision.zero
    /// The revision at which `records` were read.
    package var target = Revision(1)
    /// The keys with their values as of `target`.
    package var records = OrderedTree()
    package var leases: [Lease] = []
    /// The users and roles when the snapshot was saved, whatever the revision of the keys.
    package var auth = AuthTable()
    /// The members that the cluster had, as JSON.
    package var members: [String] = []
    /// The times of revisions; etcd's own files have none.
    package var times: [RevisionTime] = []
    /// SHA-256 of the database, which is the file without its trailing digest.
    package var digest: [UInt8] = []
    /// The number of key versions and deletions in the file.
    package var versionCount = 0
    /// The size of the database, without the digest.
    package var bytes = 0
}

/// The point in history to restore.
package enum SnapshotTarget: Sendable {
    case latest
    case revision(Revision)
    /// Milliseconds since 1970.
    case time(Int64)
}

extension SnapshotContents {
    private static let digestBytes = 32
    /// A database's size is a multiple of this, so the remainder of a file's size shows whether a digest follows.
    private static let alignment = 512
    /// Revisions in a file must be below this, so that a restore can raise them without overflow.
    private static let revisionLimit = Int64.max / 2

    /// Reads a snapshot file. With `isChecked`, it must end with its digest.
    package init(path: String, target requested: SnapshotTarget = .latest, isChecked: Bool = true) throws {
        bytes = try SnapshotContents.verify(path, isChecked: isChecked, &digest)
        let file = try BoltReader(path: path, bytes: bytes)
        try readMeta(file)
        try readTimes(file)
        target = try findTarget(requested)
        try readKeys(file)
        if case .revision(let wanted) = requested, wanted > revision {
            throw BoltError("revision \(wanted) is not in the file: it ends at \(revision)")
        }
        target = min(target, revision)
        guard target >= compactRevision else {
            throw BoltError("revision \(target) was compacted: the file begins at \(compactRevision)")
        }
        try readLeases(file)
        auth = try AuthTable(snapshot: file)
        try file.forEach("members") { _, value in
            members.append(String(decoding: value, as: UTF8.self))
            return true
        }
    }

    /// Verifies the file's digest, and returns the size of the database without it. Sets `digest` to the computed one.
    private static func verify(_ path: String, isChecked: Bool, _ digest: inout [UInt8]) throws -> Int {
        let descriptor = open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw BoltError("\(path): \(String(cString: strerror(errno)))") }
        defer { close(descriptor) }
        let size = Int(lseek(descriptor, 0, SEEK_END))
        if size > 2, try read(descriptor, 0, 2) == [0x1f, 0x8b] {
            throw BoltError("\(path) is compressed. For a backup, use 'tern restore', or unpack its store.db with tar")
        }
        let hasDigest = size % alignment == digestBytes
        guard hasDigest || !isChecked else {
            throw BoltError("\(path) has no digest at its end: it is incomplete, or a copied database")
        }
        let bytes = hasDigest ? size - digestBytes : size
        var hash = SHA256()
        var offset = 0
        while offset < bytes {
            let piece = try read(descriptor, offset, min(1 << 20, bytes - offset))
            hash.update(data: piece)
            offset += piece.count
        }
        digest = Array(hash.finalize())
        if hasDigest, isChecked, try read(descriptor, bytes, digestBytes) != digest {
            throw BoltError("\(path) is damaged: its digest does not match")
        }
        return bytes
    }

    private static func read(_ descriptor: Int32, _ offset: Int, _ count: Int) throws -> [UInt8] {
        var buffer = [UInt8](repeating: 0, count: count)
        let bytesRead = pread(descriptor, &buffer, count, off_t(offset))
        guard bytesRead > 0 else { throw BoltError("the file cannot be read: \(String(cString: strerror(errno)))") }
        return Array(buffer[..<bytesRead])
    }

    /// Reads the compaction revision and, from Tern's own bucket, the store's revision. A `SnapshotKey` is etcd's
    /// encoding of a position in history; its `main` is the revision.
    private mutating func readMeta(_ file: BoltReader) throws {
        try file.forEach("meta") { key, value in
            if ["finishedCompactRev", "scheduledCompactRev"].contains(where: { key.elementsEqual($0.utf8) }) {
                guard let position = SnapshotKey(value), position.main >= 0, position.main < Self.revisionLimit else {
                    throw BoltError("a compaction is malformed")
                }
                compactRevision = max(compactRevision, Revision(position.main))
            }
            return true
        }
        revision = max(revision, compactRevision)
        try file.forEach(SnapshotKey.ternBucket) { key, value in
            if key.elementsEqual("revision".utf8), let number = decodeBigEndian(value), number < UInt64(Int64.max) / 2 {
                revision = max(revision, Revision(Int64(number)))
            }
            return true
        }
    }

    private mutating func readTimes(_ file: BoltReader) throws {
        try file.forEach(SnapshotKey.timesBucket) { key, value in
            guard let revision = decodeBigEndian(key), let time = decodeBigEndian(value), revision <= UInt64(Int64.max)
            else {
                throw BoltError("a time is malformed")
            }
            times.append(
                RevisionTime(revision: Revision(Int64(revision)), unixMilliseconds: Int64(bitPattern: time)))
            return true
        }
    }

    /// The last revision to read. `Int64.max` stands for the end of the file, which is not known yet.
    private func findTarget(_ requested: SnapshotTarget) throws -> Revision {
        switch requested {
        case .latest: return Revision(Int64.max)
        case .revision(let wanted): return wanted
        case .time(let time):
            // Takes the last match, because the times may not ascend if the clock was set back.
            guard let reached = times.lastIndex(where: { $0.unixMilliseconds <= time }) else {
                throw BoltError(
                    times.isEmpty ? "the file has no times of its revisions" : "the file begins after that time")
            }
            // Each entry is the first revision of one second, so the target is the revision before the next entry.
            guard reached + 1 < times.count else { return Revision(Int64.max) }
            return Revision(times[reached + 1].revision.rawValue &- 1)
        }
    }

    /// Replays all changes up to `target`. The bucket `key` has them in the order of their revisions.
    private mutating func readKeys(_ file: BoltReader) throws {
        let hasKeys = try file.forEach("key") { key, value in
            guard let position = SnapshotKey(key), position.main > 0, position.main < Self.revisionLimit else {
                throw BoltError("a revision is malformed")
            }
            versionCount += 1
            revision = max(revision, Revision(position.main))
            guard Revision(position.main) <= target else { return true }
            let record = try SnapshotContents.record(value)
            if position.isTombstone { records.remove(record.key) } else { records.put(record) }
            return true
        }
        guard hasKeys else { throw BoltError("the file has no keys: it is not a snapshot") }
    }

    /// Decodes etcd's `KeyValue` message.
    private static func record(_ bytes: [UInt8]) throws -> KeyValue {
        var reader = ProtobufReader(bytes)
        var record = KeyValue(
            key: Key([]), value: [], createRevision: .zero, modRevision: .zero, version: 0)
        while try reader.next() {
            switch reader.field {
            case 1: record.key = Key(try reader.byteArray())
            case 2: record.createRevision = Revision(try reader.int64())
            case 3: record.modRevision = Revision(try reader.int64())
            case 4: record.version = try reader.int64()
            case 5: record.value = try reader.byteArray()
            case 6: record.lease = LeaseID(rawValue: try reader.int64())
            default: continue
            }
        }
        guard !record.key.bytes.isEmpty else { throw BoltError("a record has no key") }
        return record
    }

    /// Reads the leases and gives each its full TTL again, because the clients need time to reconnect.
    private mutating func readLeases(_ file: BoltReader) throws {
        try file.forEach("lease") { _, value in
            var reader = ProtobufReader(value)
            var id: Int64 = 0
            var seconds: Int64 = 0
            while try reader.next() {
                if reader.field == 1 { id = try reader.int64() }
                if reader.field == 2 { seconds = try reader.int64() }
            }
            let ttlMilliseconds = min(max(seconds, 1), StateMachine.ttlMillisecondsMax / 1000) * 1000
            if id != 0, leases.count < LeaseTable.leasesMax {
                leases.append(
                    Lease(id: LeaseID(rawValue: id), ttlMilliseconds: ttlMilliseconds, deadline: ttlMilliseconds))
            }
            return true
        }
    }
}

extension SnapshotContents {
    /// Returns the initial data of a new cluster, with the revision raised by `bump` so that no old watcher has seen
    /// it. Keys whose lease is missing from the file are detached from it.
    package func begin(after bump: Int64) -> NewStore {
        let leaseIDs = Set(leases.map(\.id))
        var restored = records
        records.forEach(.all) { record in
            if record.lease != .none, !leaseIDs.contains(record.lease) {
                var detached = record
                detached.lease = .none
                restored.put(detached)
            }
            return true
        }
        return NewStore(
            records: restored, leases: leases, revision: Revision(revision.rawValue + max(0, bump)),
            auth: auth.isEmpty ? nil : auth.record(version: 1))
    }
}
