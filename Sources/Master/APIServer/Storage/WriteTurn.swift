// Fairness among the writes of all masters to one key (decision 0050). The leader's clients plan on newer state, so
// retries alone would starve a follower's. A write that loses twice leaves a *ticket* in the store, and later writes to
// that key wait for it. Tickets are only advice: the guards keep every write correct without them. No I/O.
import KVCore
import Objects

/// The place of one write in the queues of the keys that it competes for.
struct WriteTurn: Sendable {
    /// A ticket's key is this prefix, the contested key, the server and the write, separated by zero bytes.
    private static let prefix: [UInt8] = Array("/tern/turns".utf8)
    private static let allTickets: KeyRange = .prefix(Key(prefix))
    /// The value of a ticket for a quota that the write only charges.
    private static let chargeMark: [UInt8] = [1]

    private let server: [UInt8]
    private var write: [UInt8] = []
    /// The keys whose change has made this write lose.
    private var contested: [Key] = []
    /// The tickets that this write may have in the store.
    private(set) var tickets: [Key] = []
    /// The quotas that the latest plan charges.
    var charged: [Key] = []

    /// `server` identifies this process.
    init(server: [UInt8]) { self.server = server }

    var isContested: Bool { !contested.isEmpty }

    /// Notes the guards of `txn`, which was planned on `planned`, that no longer hold in `present`.
    mutating func lose(_ txn: Txn, planned: KVView, present: KVView) {
        if write.isEmpty { write = Array(Identity.uid().utf8) }
        for key in txn.compares.map(\.range.lower) + charged where !contested.contains(key) {
            if planned.stored(key)?.modRevision != present.stored(key)?.modRevision { contested.append(key) }
        }
    }

    /// Makes the transaction take tickets if it fails, and return them if it succeeds. A ticket that is written again
    /// keeps its place.
    mutating func enlist(_ txn: inout Txn, lease: LeaseID) {
        tickets = contested.map { Key(Self.queue(of: $0) + server + [0] + write) }
        for (key, ticket) in zip(contested, tickets) {
            txn.success.append(.delete(ticket))
            txn.failure.append(.put(ticket, charged.contains(key) ? Self.chargeMark : [], lease: lease))
        }
    }

    /// Notes that a transaction has succeeded.
    mutating func win(_ txn: Txn) { tickets.removeAll { txn.success.contains(.delete($0)) } }

    /// The tickets that `txn` must wait for, oldest first. They are older than this write's own, so no two writes wait
    /// for each other. The charges of one server do not compete, because its `QuotaLedger` chains them.
    func ticketsAhead(of txn: Txn, in view: KVView) -> [Key] {
        guard view.count(Self.allTickets) > 0 else { return [] }
        let place = tickets.compactMap { view.stored($0)?.createRevision }.min() ?? view.revision.next
        var ahead: [KeyValue] = []
        for key in txn.success.compactMap(Self.writtenKey) + charged {
            let (own, isCharge) = (Self.queue(of: key) + server, charged.contains(key))
            view.forEachStored(.prefix(Key(Self.queue(of: key)))) { ticket in
                let isChained = isCharge && ticket.value == Self.chargeMark && ticket.key.bytes.starts(with: own)
                if ticket.createRevision < place, !isChained { ahead.append(ticket) }
                return true
            }
        }
        return ahead.sorted { $0.createRevision < $1.createRevision }.map(\.key)
    }

    /// All tickets that the server of `ticket` has in the same queue.
    static func siblings(of ticket: Key) -> KeyRange {
        guard let end = ticket.bytes.lastIndex(of: 0) else { return KeyRange(ticket) }
        return .prefix(Key(Array(ticket.bytes[...end])))
    }

    private static func queue(of key: Key) -> [UInt8] { prefix + key.bytes + [0] }

    private static func writtenKey(_ op: Op) -> Key? {
        switch op {
        case .put(let request): request.key
        case .delete(let range, _): range.lower
        case .range, .txn: nil
        }
    }
}
