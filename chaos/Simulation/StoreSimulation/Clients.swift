// Clients that write unique values and read them back, one operation at a time each.

import KVCore
import Raft

/// A host's answer.
struct Reply {
    enum Outcome {
        case txn(TxnResult)
        /// The result of a read, and its revision.
        case shown(RangeResult, Revision)
        /// History before this revision is compacted.
        case compacted(Revision)
        /// The revision does not exist yet; this is the newest.
        case future(Revision)
        case done
        /// Certainly not executed, now or later.
        case refused
        /// Committed without effect, because the fence's term had ended.
        case fenced
        case unknown
        case granted
        case kept
        case revoked
        /// The lease has ended already.
        case leaseGone

        /// For the trace.
        var kind: UInt64 {
            switch self {
            case .txn(let result): UInt64(bitPattern: result.revision.rawValue) &* 2 &+ (result.succeeded ? 1 : 0)
            case .shown(let result, let revision): UInt64(bitPattern: revision.rawValue &* 64 &+ result.count)
            case .compacted(let revision), .future(let revision): UInt64(bitPattern: revision.rawValue)
            case .done: 1
            case .refused: 2
            case .fenced: 3
            case .unknown: 4
            case .granted: 5
            case .kept: 6
            case .revoked: 7
            case .leaseGone: 8
            }
        }
    }
    var request: Request
    var outcome: Outcome
}

/// A task that a client must finish before the cluster counts as recovered.
enum Errand {
    case write
    /// A linearizable read at a member that does not lead.
    case follow
    /// A lease that is granted, used, kept alive and revoked.
    case lease
}

/// A caller with at most one operation under way.
struct Client {
    var serial: UInt64 = 0
    var current: Request?
    /// Its operation must not come before this revision, the newest that any client had seen when it began.
    var floor = Revision.zero
    /// Its operation must not read earlier revisions: they were compacted when it began.
    var compacted = Revision.zero
    var hint: Int?
    /// When its operation began.
    var begun: UInt64 = 0
    /// A lease that was granted, and not used yet.
    var lease: UInt64?
    /// A lease with keys of this client; kept alive now and then.
    var held: UInt64?
    var isKept = false
    /// The tasks after the faults.
    var errands: [Errand] = []
    /// It goes on with operations without a task.
    var isBusy = false
}
