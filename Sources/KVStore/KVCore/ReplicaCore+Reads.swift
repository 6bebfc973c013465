// Linearizable reads. Reads that arrive together share one ReadIndex request, and each is released when the local state
// has reached that index. A read writes nothing, so it is always safe to abandon.
import Raft

struct ReadTable: Sendable {
    struct Waiting: Sendable {
        var ticket: Ticket
        var since: Int64
    }
    /// Reads whose ReadIndex request has not been sent yet.
    var gathered: [Waiting] = []
    /// The reads that wait for the response to their ReadIndex request.
    var asked: [ReadID: [Waiting]] = [:]
    /// The reads that were confirmed at an index that is not applied yet.
    var confirmed: [(index: LogIndex, waiting: [Waiting])] = []
    var lastID: UInt64 = 0
    /// The number of reads in all three stages.
    var count = 0
    /// A lower bound of the start times of all waiting reads.
    private var oldest = Int64.max

    mutating func add(_ waiting: Waiting) {
        gathered.append(waiting)
        count += 1
        oldest = min(oldest, waiting.since)
    }

    /// Removes and returns the reads that began at or before `bound`.
    mutating func takeLate(_ bound: Int64) -> [Waiting] {
        guard count > 0, oldest <= bound else { return [] }
        var late: [Waiting] = []
        oldest = Self.sift(&gathered, bound, &late)
        for id in asked.keys.sorted() {
            guard var waiting = asked[id] else { continue }
            oldest = min(oldest, Self.sift(&waiting, bound, &late))
            asked[id] = waiting
        }
        for i in confirmed.indices { oldest = min(oldest, Self.sift(&confirmed[i].waiting, bound, &late)) }
        count -= late.count
        return late
    }

    /// Moves the reads that began at or before `bound` to `late`. Returns the start time of the oldest remaining read.
    private static func sift(_ list: inout [Waiting], _ bound: Int64, _ late: inout [Waiting]) -> Int64 {
        late += list.filter { $0.since <= bound }
        list.removeAll { $0.since <= bound }
        return list.reduce(.max) { min($0, $1.since) }
    }
}

extension ReplicaCore {
    /// The limit on pending reads.
    package static var readsMax: Int { 65_536 }

    /// Requests a notification when the local state is current enough for a linearizable read.
    package mutating func read(_ ticket: Ticket) {
        guard !raft.settings.isWitness else { return output.reads.append((ticket, .noLeader)) }
        guard reads.count < Self.readsMax else { return output.reads.append((ticket, .overloaded)) }
        reads.add(.init(ticket: ticket, since: now))
    }

    mutating func dispatchReads() {
        guard !reads.gathered.isEmpty, raft.leader != nil else { return }
        let read = ReadID(reads.lastID + 1)
        do throws(ReadRefusal) {
            try raft.readIndex(read)
            reads.lastID = read.rawValue
            reads.asked[read] = reads.gathered
            reads.gathered = []
        } catch {
            // The reads stay in `gathered` for a later attempt: there is no leader, or too many reads are in progress.
            return
        }
    }

    mutating func answered(_ result: ReadResult) {
        guard let waiting = reads.asked.removeValue(forKey: result.id) else { return }
        guard let index = result.index else { return reads.gathered += waiting }
        if index <= state.appliedIndex, !lacksState { return grant(waiting) }
        reads.confirmed.append((index, waiting))
    }

    mutating func grantReads() {
        guard !reads.confirmed.isEmpty, !lacksState else { return }
        let index = state.appliedIndex
        for read in reads.confirmed where read.index <= index { grant(read.waiting) }
        reads.confirmed.removeAll { $0.index <= index }
    }

    private mutating func grant(_ waiting: [ReadTable.Waiting]) {
        reads.count -= waiting.count
        for one in waiting { output.reads.append((one.ticket, nil)) }
    }

    /// Fails the reads that have waited too long.
    mutating func expireReads() {
        let bound = now - (raft.leader == nil ? limits.holdMilliseconds : limits.answerMilliseconds)
        for one in reads.takeLate(bound) { output.reads.append((one.ticket, .noLeader)) }
    }

    mutating func failReads(_ failure: ReplicaFailure) {
        let all =
            reads.gathered + reads.asked.keys.sorted().flatMap { reads.asked[$0] ?? [] }
            + reads.confirmed.flatMap(\.waiting)
        let last = reads.lastID
        reads = ReadTable()
        reads.lastID = last
        for one in all { output.reads.append((one.ticket, failure)) }
    }
}
