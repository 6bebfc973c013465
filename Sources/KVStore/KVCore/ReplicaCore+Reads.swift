// Linearizable reads. Reads that arrive together share one ReadIndex request, and each is released when the local state
// has reached that index. A read writes nothing, so it is always safe to abandon.
import Raft

/// The pending reads of a replica. Each passes through `unsent`, `requested` and `confirmed`.
struct ReadTable: Sendable {
    struct Waiting: Sendable {
        var ticket: Ticket
        var since: Int64
    }
    /// Reads whose ReadIndex request has not been sent yet.
    var unsent: [Waiting] = []
    /// The reads that wait for the response to their ReadIndex request.
    var requested: [ReadID: [Waiting]] = [:]
    /// The reads that were confirmed at an index that is not applied yet.
    var confirmed: [(index: LogIndex, waiting: [Waiting])] = []
    /// The ID of the last ReadIndex request.
    var lastID: UInt64 = 0
    /// The number of reads in all three stages.
    var count = 0
    var timer: ReadTimer = ReadTimer()
    /// A lower bound of the start times of all waiting reads.
    private var oldest = Int64.max

    mutating func add(_ waiting: Waiting) {
        unsent.append(waiting)
        count += 1
        oldest = min(oldest, waiting.since)
    }

    /// Removes and returns the reads that began at or before `cutoff`.
    mutating func takeExpired(_ cutoff: Int64) -> [Waiting] {
        guard count > 0, oldest <= cutoff else { return [] }
        var expired: [Waiting] = []
        oldest = Self.moveExpired(&unsent, cutoff, &expired)
        for id in requested.keys.sorted() {
            guard var waiting = requested[id] else { continue }
            oldest = min(oldest, Self.moveExpired(&waiting, cutoff, &expired))
            requested[id] = waiting
        }
        for i in confirmed.indices { oldest = min(oldest, Self.moveExpired(&confirmed[i].waiting, cutoff, &expired)) }
        count -= expired.count
        return expired
    }

    /// Moves the reads that began at or before `cutoff` to `expired`. Returns the start time of the oldest remaining
    /// read.
    private static func moveExpired(_ list: inout [Waiting], _ cutoff: Int64, _ expired: inout [Waiting]) -> Int64 {
        expired += list.filter { $0.since <= cutoff }
        list.removeAll { $0.since <= cutoff }
        return list.reduce(.max) { min($0, $1.since) }
    }
}

extension ReplicaCore {
    /// The limit on pending reads.
    package static var readsMax: Int { 65_536 }

    /// Requests a notification when the local state is current enough for a linearizable read. The ticket then appears
    /// in `output.reads`, with nil for success or with a failure. A witness stores no data and refuses all reads.
    package mutating func read(_ ticket: Ticket) {
        guard !raft.settings.isWitness else { return output.reads.append((ticket, .noLeader)) }
        guard reads.count < Self.readsMax else { return output.reads.append((ticket, .overloaded)) }
        reads.add(.init(ticket: ticket, since: now))
    }

    mutating func dispatchReads() {
        guard !reads.unsent.isEmpty || reads.timer.isProbeDue, raft.leader != nil else { return }
        let read = ReadID(reads.lastID + 1)
        do throws(ReadRefusal) {
            try raft.readIndex(read)
            reads.lastID = read.rawValue
            reads.requested[read] = reads.unsent
            (reads.unsent, reads.timer.isProbeDue) = ([], false)
            timeLatestRead()
        } catch {
            // The reads stay in `unsent` for a later attempt: there is no leader, or too many reads are in progress.
            return
        }
    }

    mutating func handleReadResult(_ result: ReadResult) {
        guard let waiting = reads.requested.removeValue(forKey: result.id) else { return }
        noteAnswer(result)
        // No index means that leadership changed, so the reads are requested again.
        guard let index = result.index else { return reads.unsent += waiting }
        // `lacksState` is true while the state is still being loaded or is known to be wrong.
        if index <= state.appliedIndex, !lacksState { return releaseReads(waiting) }
        reads.confirmed.append((index, waiting))
    }

    mutating func releaseAppliedReads() {
        guard !reads.confirmed.isEmpty, !lacksState else { return }
        let index = state.appliedIndex
        for read in reads.confirmed where read.index <= index { releaseReads(read.waiting) }
        reads.confirmed.removeAll { $0.index <= index }
    }

    private mutating func releaseReads(_ waiting: [ReadTable.Waiting]) {
        reads.count -= waiting.count
        for read in waiting { output.reads.append((read.ticket, nil)) }
    }

    /// Fails the reads that have waited too long.
    mutating func expireReads() {
        var timeout = raft.leader == nil ? limits.holdMilliseconds : limits.requestTimeoutMilliseconds
        if reads.timer.overdue == .noAnswer { timeout = min(timeout, limits.holdMilliseconds) }
        let cutoff = now - timeout
        for read in reads.takeExpired(cutoff) { output.reads.append((read.ticket, .noLeader)) }
    }

    mutating func failReads(_ failure: ReplicaFailure) {
        let all =
            reads.unsent + reads.requested.keys.sorted().flatMap { reads.requested[$0] ?? [] }
            + reads.confirmed.flatMap(\.waiting)
        let last = reads.lastID
        reads = ReadTable()
        reads.lastID = last
        for read in all { output.reads.append((read.ticket, failure)) }
    }
}
