// Decides how many bytes of large messages may be on their way to one peer: enough to fill the link, and so few that a
// heartbeat behind them waits only briefly. TCP alone would fill every buffer on the path. The window follows the time
// that fragments take until their receipt. Times are milliseconds of any monotonic clock.

package struct SendWindow: Sendable {
    /// Two fragments of two packets each, which take 45 ms at 1 Mbit/s.
    package static let bytesMin: Int = 5600
    package static let bytesMax: Int = 4 << 20
    /// The link may have changed during a pause, so the window then shrinks to this size.
    private static let bytesAfterPauseMax: Int = 64 << 10
    private static let pauseMilliseconds: Int64 = 1000
    /// The wait that the window aims at. On a long link it is half the round trip, as election timeouts grow too.
    private static let delayMilliseconds: Int64 = 30

    /// The receipts since the window last changed. A busy process is late now and then, so the best one counts.
    private struct Period {
        let end: Int64
        var bestBytes: Int = 0
        var wasOnTime: Bool = false
    }

    package private(set) var bytes: Int = Self.bytesMin
    /// The round trip of a fragment that waits for no other one.
    private var baseMilliseconds: Int64 = .max
    private var period: Period?
    /// The bytes that were confirmed at one instant.
    private var burst: (at: Int64, bytes: Int) = (0, 0)

    package init() {}

    var fragmentBytes: Int { min(256 << 10, max(Self.bytesMin / 2, bytes / 4)) }

    private var targetMilliseconds: Int64 { baseMilliseconds + max(Self.delayMilliseconds, baseMilliseconds / 2) }

    /// Call this before a fragment is sent while none is on its way.
    mutating func resume(at now: Int64) {
        if now - burst.at >= Self.pauseMilliseconds { (bytes, period) = (min(bytes, Self.bytesAfterPauseMax), nil) }
    }

    /// Takes the receipt of a fragment of `size` bytes, with which `bytesInFlight` were on their way.
    mutating func confirm(size: Int, bytesInFlight: Int, sentAt: Int64, now: Int64) {
        if let period, now >= period.end, now != burst.at { adjust(after: period) }
        let roundTrip: Int64 = max(1, now - sentAt)
        baseMilliseconds = min(baseMilliseconds, roundTrip)
        // The smallest window cannot be the cause of a delay, so the path has become longer.
        if bytesInFlight <= Self.bytesMin, roundTrip > targetMilliseconds { baseMilliseconds = roundTrip }
        burst = (now, (now == burst.at ? burst.bytes : 0) + size)
        // A slow link delivers fragments one by one. Those that are confirmed together have waited for a process.
        let fitting: Int = max(bytesInFlight * Int(targetMilliseconds) / Int(roundTrip), 2 * burst.bytes)
        var current: Period = period ?? Period(end: now + targetMilliseconds)
        current.bestBytes = max(current.bestBytes, fitting)
        current.wasOnTime = current.wasOnTime || roundTrip <= targetMilliseconds
        period = current
    }

    private mutating func adjust(after ended: Period) {
        let lowest: Int = ended.wasOnTime ? bytes : max(Self.bytesMin, bytes / 2)
        bytes = max(lowest, min(ended.bestBytes, 2 * bytes, Self.bytesMax))
        period = nil
    }
}
