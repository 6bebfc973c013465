// Serializes the whole state as a sequence of chunks, and rebuilds it. The sender walks an immutable snapshot with a
// cursor, so it never copies the state. The receiver builds a new state beside its old one, and switches after the last
// chunk.
import Raft

/// The byte that precedes each item in a chunk.
private enum ItemTag {
    static let counters: UInt8 = 1
    static let record: UInt8 = 2
    static let lease: UInt8 = 3
    static let session: UInt8 = 4
    static let member: UInt8 = 5
    static let revisionEvents: UInt8 = 6
    static let clusterVersion: UInt8 = 7
    static let auth: UInt8 = 8
}

/// Produces the chunks ("pieces") of a snapshot. Call `next` until `isDone`.
package struct SnapshotSource: Sendable {
    private let state: StateMachine
    private let pieceBytes: Int
    /// The key of the next record to send; nil when all records are sent.
    private var cursor: Key?
    private var leases: ArraySlice<Lease>
    private var sessions: ArraySlice<Session>
    /// The recent changes that are still to be sent. They follow the last record.
    private var history: ArraySlice<RevisionEvents>
    private var hasWrittenHeader = false
    package private(set) var isDone = false
    /// The size of the records and changes, and of those that were returned, as they count for limits.
    package let totalBytes: Int
    package private(set) var progressBytes: Int = 0

    /// `pieceBytes` is the size at which a piece is full.
    package init(_ state: StateMachine, pieceBytes: Int = ReplicaLimits().snapshotChunkBytes) {
        self.state = state
        self.pieceBytes = pieceBytes
        cursor = Key([])
        leases = state.leases.sorted[...]
        sessions = state.sessions.sorted[...]
        history = Self.recentHistory(of: state).flatMap { $0.parts(bytesMax: pieceBytes) }[...]
        totalBytes = history.reduce(state.stateBytes) { $0 + $1.bytes }
    }

    /// The latest revision, and earlier ones up to a twentieth of the state's size or 64 KiB. History with the values
    /// that it replaced can be many times larger than the state, and the receiver can do without it.
    private static func recentHistory(of state: StateMachine) -> ArraySlice<RevisionEvents> {
        let all: [RevisionEvents] = state.history
        var room: Int = max(64 << 10, state.stateBytes / 20)
        let count: Int = all.reversed().prefix { item in
            room -= item.bytes
            return room >= 0
        }.count
        return all.suffix(max(1, count))
    }

    package mutating func next() -> [UInt8] {
        var writer = ByteWriter(capacity: pieceBytes + 4096)
        if !hasWrittenHeader { putHeader(&writer) }
        while writer.bytes.count < pieceBytes, let lease = leases.popFirst() {
            writer.put(byte: ItemTag.lease); writer.put(lease)
        }
        while writer.bytes.count < pieceBytes, let session = sessions.popFirst() {
            writer.put(byte: ItemTag.session)
            writer.put(session)
        }
        putRecords(&writer)
        while cursor == nil, writer.bytes.count < pieceBytes, let item = history.popFirst() {
            writer.put(byte: ItemTag.revisionEvents)
            writer.put(item)
            progressBytes += item.bytes
        }
        isDone = leases.isEmpty && sessions.isEmpty && cursor == nil && history.isEmpty
        return writer.bytes
    }

    private mutating func putHeader(_ writer: inout ByteWriter) {
        hasWrittenHeader = true
        writer.put(byte: ItemTag.counters)
        writer.put(state.counters)
        // The entry format version is left out while it is the oldest, which the receiver assumes by default.
        if state.clusterVersion != EntryFormat.oldest {
            writer.put(byte: ItemTag.clusterVersion); writer.put(byte: state.clusterVersion)
        }
        if let auth = state.auth { writer.put(byte: ItemTag.auth); writer.put(auth: auth) }
        for member in state.sortedMembers { writer.put(byte: ItemTag.member); writer.put(member) }
    }

    private mutating func putRecords(_ writer: inout ByteWriter) {
        guard let start = cursor else { return }
        var next: Key?
        var bytes: Int = 0
        state.tree.forEach(KeyRange(lower: start, upper: nil)) { record in
            guard writer.bytes.count < pieceBytes else {
                next = record.key
                return false
            }
            writer.put(byte: ItemTag.record)
            writer.put(record)
            bytes += record.bytes
            return true
        }
        (cursor, progressBytes) = (next, progressBytes + bytes)
    }
}

/// Rebuilds a state from the chunks of a snapshot.
package struct SnapshotSink: Sendable {
    private let bytesMax: Int
    private var bytes = 0
    private var counters: StateCounters?
    private var clusterVersion = EntryFormat.oldest
    private var auth: AuthRecord?
    private var records = OrderedTree()
    private var leases: [Lease] = []
    private var sessions: [Session] = []
    private var members: [Member] = []
    private var history: [RevisionEvents] = []

    /// `bytesMax` limits the size of all pieces together.
    package init(bytesMax: Int = .max) { self.bytesMax = bytesMax }

    /// A record that `known` has too shares its memory with that one, so an outdated state is not held twice.
    package mutating func add(_ piece: [UInt8], known: OrderedTree = OrderedTree()) throws(DecodeError) {
        guard piece.count <= bytesMax - bytes else { throw DecodeError() }
        bytes += piece.count
        var reader = ByteReader(piece)
        while !reader.isAtEnd {
            switch try reader.byte() {
            case ItemTag.counters: counters = try reader.stateCounters()
            case ItemTag.record:
                let record = try reader.record()
                records.put(known.get(record.key).flatMap { $0 == record ? $0 : nil } ?? record)
            case ItemTag.lease: leases.append(try reader.lease())
            case ItemTag.session: sessions.append(try reader.session())
            case ItemTag.member: members.append(try reader.member())
            // A large revision arrives in parts, which `join` merges.
            case ItemTag.revisionEvents: history.join(try reader.revisionEvents())
            case ItemTag.clusterVersion: clusterVersion = try reader.byte()
            case ItemTag.auth: auth = try reader.authRecord()
            default: throw DecodeError()
            }
        }
    }

    /// The state that was read; nil if the snapshot's header is missing or its counters are impossible.
    package func finish() -> StateMachine? {
        guard var counters, counters.isPlausible else { return nil }
        counters.clusterVersion = clusterVersion
        counters.auth = auth
        return StateMachine(
            counters: counters, records: records, leases: leases, sessions: sessions, members: members, history: history
        )
    }
}

extension ByteWriter {
    /// Encodes all counters except `clusterVersion` and the users.
    package mutating func put(_ counters: StateCounters) {
        put(counters.applied)
        put(counters.revision.rawValue)
        put(counters.compactRevision.rawValue)
        put(counters.logTime)
    }

    package mutating func put(_ item: RevisionEvents) {
        put(item.revision.rawValue)
        put(list: item.events) { $0.put($1) }
    }
}

extension ByteReader {
    package mutating func stateCounters() throws(DecodeError) -> StateCounters {
        var counters = StateCounters()
        counters.applied = try entryID()
        counters.revision = Revision(try signed())
        counters.compactRevision = Revision(try signed())
        counters.logTime = try signed()
        return counters
    }

    package mutating func revisionEvents() throws(DecodeError) -> RevisionEvents {
        let revision = Revision(try signed())
        return RevisionEvents(
            revision: revision, events: try list { (r: inout ByteReader) throws(DecodeError) in try r.event() })
    }
}
