// Timestamps in objects: RFC 3339 in UTC, with seconds or (in leases and events) microseconds. Values are seconds since
// 1970. Only `nowSeconds` reads a clock; pure code gets the time as an argument. Malformed input never traps.
import System

/// Conversion between seconds since 1970 and the text of an object's time fields.
package enum Timestamp {
    /// Formats a time as `2020-01-01T00:00:00Z`.
    package static func text(_ seconds: Double) -> String {
        let (whole, _) = secondsAndMicroseconds(seconds)
        return dateTimeText(whole) + "Z"
    }

    /// Formats a time as `2020-01-01T00:00:00.000000Z`.
    package static func microText(_ seconds: Double) -> String {
        let (whole, micro) = secondsAndMicroseconds(seconds)
        return "\(dateTimeText(whole)).\(padded(micro, 6))Z"
    }

    /// Parses an RFC 3339 time into seconds since 1970; nil if it is invalid.
    package static func parse(_ text: String) -> Double? {
        guard let parts = parts(text) else { return nil }
        return Double(parts.seconds) + Double(parts.nanoseconds) / 1e9
    }

    /// The same as `parse`.
    package static func parseSeconds(_ text: String) -> Double? { parse(text) }

    /// The machine's wall clock in seconds since 1970. Pure code must not call it.
    package static func nowSeconds() -> Double { Double(Clock.now()) / 1e9 }

    /// Parses a time without rounding, into whole seconds since 1970 and nanoseconds.
    package static func parts(_ text: String) -> (seconds: Int64, nanoseconds: Int64)? {
        var text = text
        return text.withUTF8 { parts(utf8: $0) }
    }

    static func parts(utf8 bytes: UnsafeBufferPointer<UInt8>) -> (seconds: Int64, nanoseconds: Int64)? {
        // The text begins like `2006-01-02T15:04:05`. Setting the bit 0x20 converts a letter to lower case.
        let (dash, colon) = (UInt8(ascii: "-"), UInt8(ascii: ":"))
        guard (20...40).contains(bytes.count), bytes[4] == dash, bytes[7] == dash,
            bytes[10] | 0x20 == UInt8(ascii: "t"),
            bytes[13] == colon, bytes[16] == colon,
            let year = parseDigits(bytes, 0..<4), let month = parseDigits(bytes, 5..<7),
            let day = parseDigits(bytes, 8..<10),
            let hour = parseDigits(bytes, 11..<13), let minute = parseDigits(bytes, 14..<16),
            let second = parseDigits(bytes, 17..<19),
            (1...12).contains(month), (1...daysOfMonth(year, month)).contains(day), hour < 24, minute < 60, second < 60
        else { return nil }
        var position = 19
        guard let nanoseconds = parseFraction(bytes, &position), let offset = parseZoneOffset(bytes, position) else {
            return nil
        }
        return (days(year, month, day) * 86_400 + hour * 3600 + minute * 60 + second - offset, nanoseconds)
    }

    /// Formats whole seconds since 1970, with six fractional digits if `microseconds` is given.
    package static func text(seconds: Int64, microseconds: Int64?) -> String {
        microseconds.map { "\(dateTimeText(seconds)).\(padded($0, 6))Z" } ?? dateTimeText(seconds) + "Z"
    }

    /// Splits a time. One that is not finite or more than about 6,300 years from 1970 becomes 0.
    private static func secondsAndMicroseconds(_ seconds: Double) -> (Int64, Int64) {
        guard seconds.isFinite, abs(seconds) < 2e11 else { return (0, 0) }
        let whole = seconds.rounded(.down)
        return (Int64(whole), min(999_999, Int64((seconds - whole) * 1e6)))
    }

    private static func parseDigits(_ bytes: UnsafeBufferPointer<UInt8>, _ range: Range<Int>) -> Int64? {
        guard range.upperBound <= bytes.count else { return nil }
        var value: Int64 = 0
        for byte in bytes[range] {
            guard byte.isDigit else { return nil }
            value = value * 10 + Int64(byte - UInt8(ascii: "0"))
        }
        return value
    }

    /// Parses an optional fraction of a second into nanoseconds, and advances `position` over it.
    private static func parseFraction(_ bytes: UnsafeBufferPointer<UInt8>, _ position: inout Int) -> Int64? {
        guard position < bytes.count, bytes[position] == UInt8(ascii: ".") else { return 0 }
        position += 1
        var value: Int64 = 0
        var scale: Int64 = 100_000_000
        let start = position
        while position < bytes.count, bytes[position].isDigit {
            value += Int64(bytes[position] - UInt8(ascii: "0")) * scale
            scale /= 10
            position += 1
        }
        return position > start ? value : nil
    }

    /// Parses the zone suffix into seconds east of UTC.
    private static func parseZoneOffset(_ bytes: UnsafeBufferPointer<UInt8>, _ position: Int) -> Int64? {
        guard position < bytes.count else { return nil }
        if bytes[position] | 0x20 == UInt8(ascii: "z") { return position == bytes.count - 1 ? 0 : nil }
        let isEast = bytes[position] == UInt8(ascii: "+")
        guard isEast || bytes[position] == UInt8(ascii: "-"), bytes.count == position + 6,
            bytes[position + 3] == UInt8(ascii: ":"),
            let hours = parseDigits(bytes, position + 1..<position + 3),
            let minutes = parseDigits(bytes, position + 4..<position + 6), hours < 24, minutes < 60
        else { return nil }
        return (hours * 3600 + minutes * 60) * (isEast ? 1 : -1)
    }
}

// The calendar (proleptic Gregorian).
extension Timestamp {
    private static func daysOfMonth(_ year: Int64, _ month: Int64) -> Int64 {
        let isLeap = year % 4 == 0 && (year % 100 != 0 || year % 400 == 0)
        return switch month {
        case 2: isLeap ? 29 : 28
        case 4, 6, 9, 11: 30
        default: 31
        }
    }

    /// The number of days since 1970-01-01. The calculation uses years that begin in March, and eras of 400 years or
    /// 146,097 days. From 0000-03-01 to 1970-01-01 there are 719,468 days.
    package static func days(_ year: Int64, _ month: Int64, _ day: Int64) -> Int64 {
        let shifted = month <= 2 ? year - 1 : year
        let era = (shifted >= 0 ? shifted : shifted - 399) / 400
        let yearOfEra = shifted - era * 400
        let dayOfYear = (153 * (month + (month > 2 ? -3 : 9)) + 2) / 5 + day - 1
        return era * 146_097 + yearOfEra * 365 + yearOfEra / 4 - yearOfEra / 100 + dayOfYear - 719_468
    }

    /// The date of a day, counted from 1970-01-01.
    package static func civil(_ days: Int64) -> (year: Int64, month: Int64, day: Int64) {
        let shifted = days + 719_468
        let era = (shifted >= 0 ? shifted : shifted - 146_096) / 146_097
        let dayOfEra = shifted - era * 146_097
        let yearOfEra = (dayOfEra - dayOfEra / 1460 + dayOfEra / 36_524 - dayOfEra / 146_096) / 365
        let dayOfYear = dayOfEra - (365 * yearOfEra + yearOfEra / 4 - yearOfEra / 100)
        let monthFromMarch = (5 * dayOfYear + 2) / 153
        let month = monthFromMarch < 10 ? monthFromMarch + 3 : monthFromMarch - 9
        return (yearOfEra + era * 400 + (month <= 2 ? 1 : 0), month, dayOfYear - (153 * monthFromMarch + 2) / 5 + 1)
    }

    /// The weekday of a day that is counted from 1970-01-01; 0 is Sunday.
    package static func weekday(_ days: Int64) -> Int64 { ((days + 4) % 7 + 7) % 7 }

    private static func dateTimeText(_ seconds: Int64) -> String {
        let days = (seconds >= 0 ? seconds : seconds - 86_399) / 86_400
        let rest = seconds - days * 86_400
        let (year, month, day) = civil(days)
        let time = "\(padded(rest / 3600, 2)):\(padded(rest / 60 % 60, 2)):\(padded(rest % 60, 2))"
        return "\(padded(year, 4))-\(padded(month, 2))-\(padded(day, 2))T\(time)"
    }

    private static func padded(_ value: Int64, _ width: Int) -> String {
        let text = String(value)
        return String(repeating: "0", count: max(0, width - text.count)) + text
    }
}

// Ages.
extension Timestamp {
    /// Formats a duration in upstream's short form: `5s`, `3m20s`, `5h`, `2d3h`, `4y20d`.
    package static func humanDuration(_ seconds: Double) -> String {
        guard seconds.isFinite, abs(seconds) < 1e14, seconds >= -1 else { return "<invalid>" }
        let total = max(0, Int(seconds))
        let (minutes, hours, days) = (total / 60, total / 3600, total / 86400)
        switch total {
        case ..<120: return "\(total)s"
        case ..<600: return twoUnits(minutes, "m", total % 60, "s")
        case ..<10_800: return "\(minutes)m"  // below 3 hours
        case ..<28_800: return twoUnits(hours, "h", minutes % 60, "m")  // below 8 hours
        case ..<172_800: return "\(hours)h"  // below 2 days
        case ..<691_200: return twoUnits(days, "d", hours % 24, "h")  // below 8 days
        case ..<63_072_000: return "\(days)d"  // below 2 years
        case ..<252_288_000: return twoUnits(days / 365, "y", days % 365, "d")  // below 8 years
        default: return "\(days / 365)y"
        }
    }

    private static func twoUnits(_ large: Int, _ largeUnit: String, _ small: Int, _ smallUnit: String) -> String {
        small == 0 ? "\(large)\(largeUnit)" : "\(large)\(largeUnit)\(small)\(smallUnit)"
    }

    /// The age of an RFC 3339 time; `<unknown>` if it is absent or invalid.
    package static func age(_ text: String?, now: Double) -> String {
        guard let text, let then = parse(text) else { return "<unknown>" }
        return humanDuration(now - then)
    }
}
