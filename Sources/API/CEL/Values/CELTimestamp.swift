// CEL timestamps: points in time between the years 1 and 9999, with nanoseconds. The offset from UTC of a parsed text
// is kept only for printing and does not affect comparisons.
import API

package struct CELTimestamp: Sendable {
    /// Seconds since 1970 in UTC.
    package let seconds: Int64
    package let nanoseconds: Int32
    /// The zone's offset east of UTC.
    private let offsetMinutes: Int16

    private static let nanosecondsPerSecond: Int128 = 1_000_000_000
    /// From 0001-01-01T00:00:00Z through 9999-12-31T23:59:59Z, in seconds since 1970.
    static let secondsRange: ClosedRange<Int64> = -62_135_596_800...253_402_300_799
    /// Go's zero time.
    static let zero = CELTimestamp(unchecked: -62_135_596_800, 0)

    private init(unchecked seconds: Int64, _ nanoseconds: Int32, offsetMinutes: Int16 = 0) {
        self.seconds = seconds
        self.nanoseconds = nanoseconds
        self.offsetMinutes = offsetMinutes
    }

    /// A timestamp; nil if `seconds` is outside `secondsRange`.
    package init?(seconds: Int64, nanoseconds: Int32 = 0) {
        guard Self.secondsRange.contains(seconds) else { return nil }
        self.init(unchecked: seconds, nanoseconds)
    }

    /// Parses RFC 3339; nil if the text is invalid or outside the range.
    package init?(_ text: String) {
        guard let parts = Timestamp.parts(text), Self.secondsRange.contains(parts.seconds) else { return nil }
        // A numeric offset is the last six bytes: `+02:00`.
        let zone = Array(text.utf8.suffix(6))
        var offset: Int16 = 0
        if zone.count == 6, zone[3] == UInt8(ascii: ":"),
            let hours = Int16(String(decoding: zone[0..<3], as: UTF8.self)),
            let minutes = Int16(String(decoding: zone[4..<6], as: UTF8.self))
        {
            offset = hours * 60 + (zone[0] == UInt8(ascii: "-") ? -minutes : minutes)
        }
        self.init(unchecked: parts.seconds, Int32(parts.nanoseconds), offsetMinutes: offset)
    }

    /// RFC 3339 with as many fractional digits as needed.
    package var text: String {
        // The local time without the trailing `Z`.
        var text = String(Timestamp.text(seconds: seconds + Int64(offsetMinutes) * 60, microseconds: nil).dropLast())
        if nanoseconds > 0 {
            let digits = String(nanoseconds)
            var fraction = String(repeating: "0", count: 9 - digits.count) + digits
            while fraction.hasSuffix("0") { fraction.removeLast() }
            text += "." + fraction
        }
        if offsetMinutes == 0 { return text + "Z" }
        let magnitude = Int(offsetMinutes.magnitude)
        let (hours, minutes) = (String(magnitude / 60), String(magnitude % 60))
        let pad = { (digits: String) in digits.count < 2 ? "0" + digits : digits }
        return text + (offsetMinutes < 0 ? "-" : "+") + pad(hours) + ":" + pad(minutes)
    }

    /// `duration` is in nanoseconds.
    func adding(_ duration: Int128) throws(CELFailure) -> CELTimestamp {
        let total = Int128(seconds) * Self.nanosecondsPerSecond + Int128(nanoseconds) + duration
        var wholeSeconds = total / Self.nanosecondsPerSecond
        var remainder = total % Self.nanosecondsPerSecond
        if remainder < 0 {
            remainder += Self.nanosecondsPerSecond
            wholeSeconds -= 1
        }
        guard let seconds = Int64(exactly: wholeSeconds), Self.secondsRange.contains(seconds) else {
            throw CELFailure("timestamp overflow")
        }
        return CELTimestamp(unchecked: seconds, Int32(remainder), offsetMinutes: offsetMinutes)
    }

    func since(_ other: CELTimestamp) throws(CELFailure) -> CELDuration {
        let difference =
            (Int128(seconds) - Int128(other.seconds)) * Self.nanosecondsPerSecond + Int128(nanoseconds)
            - Int128(other.nanoseconds)
        guard let exact = Int64(exactly: difference) else { throw CELFailure("integer overflow") }
        return CELDuration(nanoseconds: exact)
    }
}

extension CELTimestamp: Hashable, Comparable {
    package static func == (left: CELTimestamp, right: CELTimestamp) -> Bool {
        left.seconds == right.seconds && left.nanoseconds == right.nanoseconds
    }

    package static func < (left: CELTimestamp, right: CELTimestamp) -> Bool {
        (left.seconds, left.nanoseconds) < (right.seconds, right.nanoseconds)
    }

    package func hash(into hasher: inout Hasher) {
        hasher.combine(seconds)
        hasher.combine(nanoseconds)
    }
}

/// The date and the time of day at a point in time, in one time zone.
struct CalendarFields {
    let year: Int64
    /// The month and the day of the month, counted from 1.
    let month: Int64, day: Int64
    /// The day of the year and of the week, counted from 0. The week begins on Sunday.
    let dayOfYear: Int64, dayOfWeek: Int64
    let hour: Int64, minute: Int64, second: Int64

    /// `seconds` counts from 1970 and already includes the time zone's offset.
    init(localSeconds seconds: Int64) {
        // Round down, also before 1970. A day has 86,400 seconds.
        let days = (seconds >= 0 ? seconds : seconds - 86_399) / 86_400
        let secondOfDay = seconds - days * 86_400
        hour = secondOfDay / 3600
        minute = secondOfDay / 60 % 60
        second = secondOfDay % 60
        dayOfWeek = Timestamp.weekday(days)
        (year, month, day) = Timestamp.civil(days)
        dayOfYear = days - Timestamp.days(year, 1, 1)
    }
}
