// A probe whose entries may take long on a slow link. Heartbeats overtake it, so their responses do not show that it
// was lost. The leader therefore does not repeat it, but asks with an empty append whether its last entry has arrived.

/// The last large probe that a leader sent to one follower.
struct LargeProbe: Sendable {
    /// A probe with more bytes of entries is large.
    static let smallBytesMax: Int = 512

    let last: LogIndex
    let bytes: Int
    /// False once the probe was rejected, or may have been lost.
    var isInFlight: Bool = true
    /// The empty appends that were sent after this probe.
    var questions: Int = 0
    /// The rejections that are still due for questions about an earlier probe with the same last entry.
    private var staleRejections: Int

    init(last: LogIndex, bytes: Int, after earlier: LargeProbe?) {
        (self.last, self.bytes) = (last, bytes)
        staleRejections = earlier.map { $0.last == last ? $0.questions : 0 } ?? 0
    }

    /// Takes the rejection of an append after `index`, and returns whether it shows that the probe was lost.
    mutating func isLost(byRejectionAt index: LogIndex) -> Bool {
        guard isInFlight, index == last else { return false }
        guard staleRejections == 0 else {
            staleRejections -= 1
            return false
        }
        return answersQuestion(byRejectionAt: index)
    }

    /// Takes the rejection of an append after `index`, and returns whether it answers a question. It then says nothing
    /// about the appends that were sent after probing had ended.
    mutating func answersQuestion(byRejectionAt index: LogIndex) -> Bool {
        guard index == last, questions > 0 else { return false }
        questions -= 1
        return true
    }
}
