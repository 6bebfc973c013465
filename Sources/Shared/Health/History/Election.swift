// An election as one master saw it. Masters see different parts of it, so the leader chooses among their accounts.
// No I/O.
import API

package struct Election: Hashable, Sendable {
    /// Why the leader before stopped leading.
    package enum Cause: String, Sendable {
        /// Its connections were closed, so its process had ended.
        case stopped
        /// It sent nothing for an election timeout, and its connections were open.
        case silent
        case handedOver
        /// It heard no majority, and stepped down.
        case lostMajority
        /// The master had known no leader since it started.
        case start
        case unknown
    }

    package var term: Int64
    package var leader: String
    package var time: Int64
    package var cause: Cause
    /// The master that gives this account.
    var observer: String
    /// The leader that the observer knew before, and its term; empty and 0 if it knew none.
    var former: String = ""
    var formerTerm: Int64 = 0
    /// For how many milliseconds the observer knew no leader; nil if it cannot tell.
    var gap: Int64?

    package init(term: Int64, leader: String, time: Int64, cause: Cause, observer: String) {
        (self.term, self.leader, self.time, self.cause, self.observer) = (term, leader, time, cause, observer)
    }

    init?(_ tree: JSON, observer: String) {
        guard let term = tree["term"]?.int, let leader = tree["leader"]?.string,
            let time = tree["time"]?.string.flatMap(Timestamp.milliseconds)
        else { return nil }
        let cause: Cause = tree["cause"]?.string.flatMap(Cause.init) ?? .unknown
        self.init(term: term, leader: leader, time: time, cause: cause, observer: observer)
        former = tree["former"]?.string ?? ""
        formerTerm = tree["formerTerm"]?.int ?? 0
        gap = tree["gap"]?.int
    }

    var tree: JSON {
        var tree: JSON = [
            "term": .int(term), "leader": .string(leader), "time": .string(Timestamp.microseconds(time)),
            "cause": .string(cause.rawValue), "former": .string(former), "formerTerm": .int(formerTerm)
        ]
        if let gap { tree["gap"] = .int(gap) }
        return tree
    }

    /// The best account of one election. An observer that knew a later leader knows more. Only the winner can tell a
    /// hand-over from silence. An observer that was cut off knew no leader for longer than there was none.
    static func best(of accounts: [Election]) -> Election? {
        func rank(_ one: Election) -> (Int64, Int, Int, Int64) {
            (one.formerTerm, one.cause == .unknown ? 0 : 1, one.observer == one.leader ? 1 : 0, 0 &- (one.gap ?? .max))
        }
        // A master that starts beside a running leader has seen no election.
        return accounts.filter { $0.formerTerm > 0 || $0.observer == $0.leader }.max { rank($0) < rank($1) }
    }

    var entry: HistoryEntry {
        let reason: String =
            switch cause {
            case .stopped: ", because the process of the leader \(former) ended"
            case .silent: ", because the leader \(former) fell silent"
            case .handedOver: ", because the leader \(former) handed over"
            case .lostMajority: ", after the leader \(former) had lost its quorum"
            case .start: ", after a start of the masters"
            case .unknown: former.isEmpty ? ", for an unknown reason" : " after \(former), for an unknown reason"
            }
        let bound: String =
            switch cause {
            case .silent, .lostMajority: "at least "
            case .start: "at most "
            case .stopped, .handedOver, .unknown: ""
            }
        let outage: String = gap.map { " There was no leader for \(bound)\(HistoryEntry.length($0))." } ?? ""
        return HistoryEntry(.election, leader, at: time, "\(leader) was elected for term \(term)\(reason).\(outage)")
    }
}
