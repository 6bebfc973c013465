// Times as users write and read them. No I/O.
import API
import Glibc

/// Parses times that users write.
package enum UnixTime {
    /// Parses `2026-01-31T13:00:00Z` or seconds since 1970; nil if the text is neither. Returns the last millisecond
    /// of that second, so that a restore includes all writes within it.
    package static func milliseconds(_ text: String) -> Int64? {
        if let seconds = Int64(text), seconds >= 0, seconds < 1 << 40 { return seconds * 1000 + 999 }
        guard let match = text.wholeMatch(of: #/(\d{4})-(\d\d)-(\d\d)T(\d\d):(\d\d):(\d\d)Z/#) else { return nil }
        let (_, yearText, monthText, dayText, hourText, minuteText, secondText) = match.output
        guard let year = Int32(yearText), let month = Int32(monthText), let day = Int32(dayText),
            let hour = Int32(hourText), let minute = Int32(minuteText), let second = Int32(secondText),
            (1970...9999).contains(year), (1...12).contains(month), (1...31).contains(day), hour < 24, minute < 60,
            second < 61
        else { return nil }
        var parts = tm()
        (parts.tm_year, parts.tm_mon, parts.tm_mday) = (year - 1900, month - 1, day)
        (parts.tm_hour, parts.tm_min, parts.tm_sec) = (hour, minute, second)
        let seconds = timegm(&parts)
        return seconds < 0 ? nil : Int64(seconds) * 1000 + 999
    }

    package static func text(_ milliseconds: Int64) -> String {
        Timestamp.text(seconds: milliseconds / 1000, microseconds: nil)
    }
}
