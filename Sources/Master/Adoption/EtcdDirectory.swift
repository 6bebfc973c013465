// The files of an etcd member that is alone in a new cluster: database, Raft snapshot and write-ahead log. A kubeadm
// machine has etcd's tools only inside an image, so the command writes them itself. The log begins after the snapshot;
// otherwise a joining member would replay the log and never get the keys. No I/O.
import API
import KVCore
import KVEtcd

package struct EtcdDirectory: Sendable {
    package static let databaseFile: String = "snap/db"
    package static let snapshotFile: String = "snap/0000000000000001-0000000000000001.snap"
    package static let logFile: String = "wal/0000000000000000-0000000000000000.wal"
    /// The term and the index of the snapshot.
    private static let start: UInt64 = 1

    private enum RecordType: UInt64 { case metadata = 1, state = 3, checksum = 4, snapshot = 5 }

    private let records: [KeyValue]
    private let leases: [Lease]
    private let revision: Revision
    private let machine: ControlMachine
    private let member: UInt64
    private let cluster: UInt64

    /// The history up to `revision` counts as compacted, so that every watcher lists again.
    package init(
        _ records: [KeyValue], leases: [Lease], revision: Revision, machine: ControlMachine, member: UInt64,
        cluster: UInt64
    ) {
        precondition(records.allSatisfy { $0.modRevision < revision }, "a key is newer than \(revision)")
        self.records = records.sorted { ($0.modRevision, $0.key) < ($1.modRevision, $1.key) }
        self.leases = leases.sorted { UInt64(bitPattern: $0.id.rawValue) < UInt64(bitPattern: $1.id.rawValue) }
        (self.revision, self.machine, self.member, self.cluster) = (revision, machine, member, cluster)
    }

    /// Passes the database to `sink`, piece by piece.
    package func writeDatabase(to sink: @escaping (UnsafeRawBufferPointer) throws -> Void) throws {
        _ = try compose(BoltWriter(try compose(BoltWriter()), to: sink))
    }

    private func compose(_ file: BoltWriter) throws -> BoltPlan {
        for name in ["alarm", "cluster", "members_removed"] { try file.bucket(name) }
        try file.bucket("key") { file in
            for (index, record) in records.enumerated() {
                try file.add(Self.position(record.modRevision, index), Self.encode(record))
            }
        }
        try file.bucket("lease") { file in
            for lease in leases {
                var message: ProtobufWriter = ProtobufWriter()
                message.int64(1, lease.id.rawValue)
                message.int64(2, max(1, lease.ttlMilliseconds / 1000))
                try file.add(Self.bigEndian(UInt64(bitPattern: lease.id.rawValue)), message.bytes)
            }
        }
        try file.bucket("members") { file in
            let text: String =
                "{\"id\":\(member),\"peerURLs\":\(peerURLs.text),\"name\":\(JSON.string(machine.name).text)}"
            try file.add(Array(String(member, radix: 16).utf8), Array(text.utf8))
        }
        try file.bucket("meta") { file in
            try file.add(Array("consistent_index".utf8), Self.bigEndian(Self.start))
            try file.add(Array("finishedCompactRev".utf8), Self.position(revision, 0))
            try file.add(Array("scheduledCompactRev".utf8), Self.position(revision, 0))
            try file.add(Array("term".utf8), Self.bigEndian(Self.start))
        }
        return try file.finish()
    }

    private var peerURLs: JSON { [.string(machine.peerURL)] }

    private static func bigEndian(_ value: UInt64) -> [UInt8] { withUnsafeBytes(of: value.bigEndian) { Array($0) } }

    private static func position(_ revision: Revision, _ index: Int) -> [UInt8] {
        bigEndian(UInt64(revision.rawValue)) + [UInt8(ascii: "_")] + bigEndian(UInt64(index))
    }

    /// etcd's message `KeyValue`.
    private static func encode(_ record: KeyValue) -> [UInt8] {
        var message: ProtobufWriter = ProtobufWriter()
        message.byteArray(1, record.key.bytes)
        message.int64(2, record.createRevision.rawValue)
        message.int64(3, record.modRevision.rawValue)
        message.int64(4, record.version)
        message.byteArray(5, record.value)
        message.int64(6, record.lease.rawValue)
        return message.bytes
    }

    /// Raft's snapshot, behind its checksum.
    package var snapshot: [UInt8] {
        var raft: ProtobufWriter = ProtobufWriter()
        raft.byteArray(1, legacyStore.serialized())
        raft.message(2) { metadata in
            metadata.message(1) { $0.uint64(1, member) }
            metadata.uint64(2, Self.start)
            metadata.uint64(3, Self.start)
        }
        var file: ProtobufWriter = ProtobufWriter()
        file.field(1, varint: UInt64(Self.checksum(raft.bytes)))
        file.byteArray(2, raft.bytes)
        return file.bytes
    }

    /// The tree of etcd's version 2, in which it keeps a second copy of the members.
    private var legacyStore: JSON {
        func directory(_ path: String, _ children: JSON = [:]) -> JSON { ["Path": .string(path), "Children": children] }
        let id: String = String(member, radix: 16)
        let attributes: JSON = ["peerURLs": peerURLs]
        let leaf: JSON = ["Path": .string("/0/members/\(id)/raftAttributes"), "Value": .string(attributes.text)]
        var members: JSON = [:]
        members[id] = directory("/0/members/\(id)", ["raftAttributes": leaf])
        let cluster: JSON = directory("/0", ["members": directory("/0/members", members)])
        return ["Root": directory("/", ["0": cluster, "1": directory("/1")]), "CurrentIndex": 1, "CurrentVersion": 2]
    }

    package var log: [UInt8] {
        var metadata: ProtobufWriter = ProtobufWriter()
        metadata.uint64(1, member)
        metadata.uint64(2, cluster)
        var state: ProtobufWriter = ProtobufWriter()
        state.uint64(1, Self.start)
        state.uint64(2, member)
        state.uint64(3, Self.start)
        var marker: ProtobufWriter = ProtobufWriter()
        marker.uint64(1, Self.start)
        marker.uint64(2, Self.start)
        marker.message(3) { $0.uint64(1, member) }
        return Self.frames([
            (.checksum, []), (.metadata, metadata.bytes), (.snapshot, marker.bytes), (.state, state.bytes)
        ])
    }

    /// Each record has the checksum of all data so far, and is padded to eight bytes.
    private static func frames(_ records: [(type: RecordType, data: [UInt8])]) -> [UInt8] {
        var (bytes, sum): ([UInt8], UInt32) = ([], 0)
        for record in records {
            sum = checksum(record.data, after: sum)
            var message: ProtobufWriter = ProtobufWriter()
            message.field(1, varint: record.type.rawValue)
            message.field(2, varint: UInt64(sum))
            message.byteArray(3, record.data)
            let padding: Int = (8 - message.bytes.count % 8) % 8
            let length: UInt64 = UInt64(message.bytes.count) | (padding == 0 ? 0 : UInt64(0x80 | padding) << 56)
            bytes += bigEndian(length).reversed() + message.bytes + [UInt8](repeating: 0, count: padding)
        }
        return bytes
    }

    /// CRC-32C.
    package static func checksum(_ bytes: [UInt8], after previous: UInt32 = 0) -> UInt32 {
        var sum: UInt32 = ~previous
        for byte in bytes {
            sum ^= UInt32(byte)
            for _ in 0..<8 { sum = sum & 1 == 0 ? sum >> 1 : (sum >> 1) ^ 0x82F6_3B78 }
        }
        return ~sum
    }
}
