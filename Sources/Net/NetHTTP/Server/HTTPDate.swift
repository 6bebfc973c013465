// The Date header (RFC 9110 §5.6.7), cached for one second per server. It is computed here, because Foundation's
// formatter would cost more than the whole response.
import Glibc
import Synchronization
import System

final class HTTPDate: Sendable {
    private let cached = Mutex<(second: time_t, text: String)>((-1, ""))

    func now() -> String {
        let second = Clock.coarseSeconds()
        return cached.withLock { cached in
            if cached.second != second { cached = (second, Self.text(second)) }
            return cached.text
        }
    }

    static func text(_ second: time_t) -> String {
        var time = second
        var parts = tm()
        guard gmtime_r(&time, &parts) != nil else { return "" }
        let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        let (day, month) = (days[Int(parts.tm_wday)], months[Int(parts.tm_mon)])
        let date = "\(day), \(twoDigits(parts.tm_mday)) \(month) \(Int(parts.tm_year) + 1900)"
        return "\(date) \(twoDigits(parts.tm_hour)):\(twoDigits(parts.tm_min)):\(twoDigits(parts.tm_sec)) GMT"
    }

    private static func twoDigits(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
}
