// Derives the entries about the control plane: restores, elections, lost and started masters, their versions, and the
// shared address. No I/O.
import API

/// What the leader knows of a member of the store in one round.
package struct MasterSighting: Sendable {
    package enum Contact: Hashable, Sendable {
        case heard
        case silent(since: Int64)
        /// It is too early to say.
        case unknown
    }

    package var name: String
    package var contact: Contact
    /// These are nil if the master was not asked, or did not answer.
    package var startedAt: String?
    package var version: String?
    /// The shared address, if the master holds it.
    package var heldAddress: String?

    package init(_ name: String, _ contact: Contact) { (self.name, self.contact) = (name, contact) }
}

/// Tells from the bytes that the leader has received from each member whether it is there. It counts rounds, not time,
/// so a leader that was held up blames no member.
package struct ContactWatch: Sendable {
    package static let silentRoundsMin: Int = 5

    private struct Count: Sendable {
        var bytes: UInt64
        var time: Int64
        var rounds: Int = 0
    }
    private var counts: [String: Count] = [:]

    package init() {}

    package mutating func round(received: [String: UInt64], now: Int64) -> [String: MasterSighting.Contact] {
        var contacts: [String: MasterSighting.Contact] = [:]
        counts = counts.filter { received[$0.key] != nil }
        for (name, bytes) in received {
            guard var count = counts[name], count.bytes == bytes else {
                contacts[name] = counts[name] == nil ? .unknown : .heard
                counts[name] = Count(bytes: bytes, time: now)
                continue
            }
            count.rounds += 1
            counts[name] = count
            contacts[name] = count.rounds >= Self.silentRoundsMin ? .silent(since: count.time) : .unknown
        }
        return contacts
    }
}

extension ClusterHistory {
    /// Call this first in each term. A restore or a recovery makes a cluster with a new ID, or at least begins the
    /// terms again.
    package mutating func begin(cluster: String, term: Int64, now: Int64) {
        if !marks.cluster.isEmpty, marks.cluster != cluster || term < marks.term {
            let message: String =
                "The store was restored from a backup, or recovered from the data of one master. "
                + "The history lacks what happened after that copy was made."
            add(HistoryEntry(.restore, "cluster", at: now, message), now: now)
            marks.term = 0
        }
        marks.cluster = cluster
    }

    /// Records the elections up to this leader's own that the history lacks, and the episodes.
    package mutating func observe(journals: [JournalExcerpt], term: Int64, now: Int64) {
        let journals: [JournalExcerpt] = journals.map { $0.after(marks) }.sorted { $0.master < $1.master }
        let accounts: [Election] = journals.flatMap(\.elections).filter { $0.term <= term }
        for (term, accounts) in Dictionary(grouping: accounts, by: \.term).sorted(by: { $0.key < $1.key }) {
            guard let election = Election.best(of: accounts) else { continue }
            add(election.entry, now: now)
            marks.term = term
        }
        for journal in journals {
            for episode in journal.episodes { observe(episode, of: journal.master, now: now) }
        }
    }

    /// `masters` are all members of the store.
    package mutating func observe(masters: [MasterSighting], leader: String, now: Int64) {
        for master in masters.sorted(by: { $0.name < $1.name }) { observe(master, leader: leader, now: now) }
        for name in names(in: .masters) where !masters.contains(where: { $0.name == name }) {
            self[.masters, name] = nil
            marks.episodes[name] = nil
        }
        // While the address moves, two masters may report it for a moment.
        let holders: [MasterSighting] = masters.filter { $0.heldAddress != nil }
        guard holders.count == 1, let address = holders[0].heldAddress, holders[0].name != marks.holder else { return }
        let move: String = marks.holder.isEmpty ? "is on" : "moved from \(marks.holder) to"
        let message: String = "The virtual IP \(address) \(move) \(holders[0].name)."
        add(HistoryEntry(.addressMoved, address, at: now, message), now: now)
        marks.holder = holders[0].name
    }

    private mutating func observe(_ master: MasterSighting, leader: String, now: Int64) {
        let name: String = master.name
        var standing: Standing = self[.masters, name] ?? Standing()
        var startTime: Int64 = now
        if let startedAt = master.startedAt, startedAt != standing.startedAt {
            startTime = min(now, Timestamp.milliseconds(startedAt) ?? now)
            if !standing.startedAt.isEmpty {
                add(HistoryEntry(.masterStarted, name, at: startTime, "Master \(name) started again."), now: now)
            }
            standing.startedAt = startedAt
        }
        if let version = master.version { observe(version, of: "Master", name, &standing, at: startTime, now: now) }
        switch (master.contact, standing.troubledSince) {
        case (.silent(let since), nil):
            let message: String = "Master \(name) does not answer the leader \(leader)."
            add(HistoryEntry(.masterLost, name, at: since, message), now: now)
            standing.troubledSince = since
        case (.heard, let since?):
            let message: String = "Master \(name) is back after \(HistoryEntry.length(now - since))."
            add(HistoryEntry(.masterBack, name, at: now, message), now: now)
            standing.troubledSince = nil
        default: break
        }
        self[.masters, name] = standing
    }

    mutating func observe(
        _ reported: String, of role: String, _ name: String, _ standing: inout Standing, at time: Int64, now: Int64
    ) {
        guard !reported.isEmpty, reported != standing.version else { return }
        let version: String = HistoryEntry.shown(reported, bytesMax: HistoryEntry.subjectBytesMax)
        if !standing.version.isEmpty, version != standing.version {
            let message: String = "\(role) \(name) changed from \(standing.version) to \(version)."
            add(HistoryEntry(.upgrade, name, at: time, message), now: now)
        }
        standing.version = version
    }
}
