// Compares this machine's clock with the Date header of a server's response (RFC 9110 §5.6.7). A clock that is behind
// makes connections fail, because new certificates appear not to be valid yet. Pure.

package struct ClockDifference: Hashable, Sendable {
    /// The largest difference that is tolerated.
    private static let toleranceSeconds = 60.0
    private static let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
    /// The command that an operator runs to correct the clock.
    package static let remedy = "timedatectl set-ntp true"

    /// This machine's time in seconds since 1970. `serverTime` is the server's.
    private var localTime: Double
    private var serverTime: Double

    /// Parses a `date` such as `Thu, 24 Dec 2026 20:06:47 GMT`; nil if it is invalid. `now` is this machine's time in
    /// seconds since 1970.
    package init?(date: String, now: Double) {
        let words = date.split(separator: " ")
        guard words.count == 6, let month = Self.months.firstIndex(of: String(words[2])),
            let time = Timestamp.parse("\(words[3])-\(month < 9 ? "0" : "")\(month + 1)-\(words[1])T\(words[4])Z")
        else { return nil }
        (localTime, serverTime) = (now, time)
    }

    /// A message that describes the difference; nil if it is within `toleranceSeconds`.
    package var trouble: String? { trouble(beside: "the masters'") }

    /// `clock` says whose clock the server's is.
    package func trouble(beside clock: String) -> String? {
        guard abs(localTime - serverTime) > Self.toleranceSeconds else { return nil }
        let distance = Timestamp.humanDuration(abs(localTime - serverTime))
        let direction = localTime < serverTime ? "behind" : "ahead of"
        return "this machine's clock is \(distance) \(direction) \(clock): it says "
            + Timestamp.text(localTime)
    }
}
