// The leader's evidence that the fenced pods of one silent node have stopped: the node has not renewed its Lease, and
// for a whole permit too few of its witnesses vouched. Every Lease must come from a linearizable read. No I/O.
import API

package struct FenceCase: Sendable {
    package enum Verdict: Sendable {
        case open
        case stopped
        /// The node has renewed its Lease, or its witnesses have vouched. Only a new case can show more.
        case void
    }

    private struct Denial: Sendable {
        let testimony: [String]
        /// The Lease's `renewTime`s since the window ended.
        var renewals: Set<String> = []

        /// The first was there already, and the second may have been on its way. The third was written upon the
        /// second, so its testimony covers the whole window.
        var isComplete: Bool { renewals.count >= 3 }
    }

    private let version: String
    private let needed: Int
    private let opened: Int64
    private var denials: [String: Denial] = [:]

    /// The witnesses whose Leases the leader must read; nil if the node does not fence.
    package static func witnesses(in lease: JSON) -> [String]? {
        lease[note: .witnesses].flatMap { $0.count <= FenceTerms.witnessesMax ? $0 : nil }
    }

    /// `now` is a time after the reads.
    package init(lease: JSON, witnesses: [JSON], now: Int64) {
        (version, opened) = (lease.resourceVersion, now)
        needed = FenceTerms.deniers(of: Self.witnesses(in: lease)?.count ?? 0)
        for witness in witnesses { denials[witness.name] = witness[note: .testimony].map { Denial(testimony: $0) } }
    }

    /// `began` is a time before the reads.
    package mutating func weigh(lease: JSON, witnesses: [JSON], began: Int64) -> Verdict {
        for witness in witnesses where denials[witness.name]?.isComplete == false {
            if witness[note: .testimony] != denials[witness.name]?.testimony {
                denials[witness.name] = nil
            } else if began >= opened + FenceTerms.window {
                denials[witness.name]?.renewals.insert(witness["spec", "renewTime"]?.string ?? "")
            }
        }
        guard lease.resourceVersion == version, denials.count >= needed else { return .void }
        guard began >= opened + FenceTerms.wait else { return .open }
        if denials.values.count(where: \.isComplete) >= needed { return .stopped }
        // The missing witness may be dead, while one that has dropped out could testify in a new case.
        return began < opened + 2 * FenceTerms.wait ? .open : .void
    }
}
