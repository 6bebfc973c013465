// The yearly daylight saving rule of a time zone, in the POSIX TZ format: `CET-1CEST,M3.5.0,M10.5.0/3`. Pure.

/// Standard time and, in a part of each year, daylight saving time.
struct YearlyZoneRule: Sendable, Hashable {
    private struct Daylight: Sendable, Hashable {
        var offset: Int64
        var start: DaylightTransition
        var end: DaylightTransition
    }
    /// The offset of standard time in seconds east of UTC. The POSIX format counts westwards.
    private var standardOffset: Int64
    private var daylight: Daylight?

    init?(_ text: String) {
        var rest = text[...]
        guard Self.skipName(&rest), let secondsWest = Self.parseTime(&rest) else { return nil }
        standardOffset = -secondsWest
        guard !rest.isEmpty else { return }
        guard Self.skipName(&rest) else { return nil }
        // Daylight saving time is one hour ahead, unless the rule gives its offset.
        var offset = standardOffset + 3600
        if let first = rest.first, first != "," {
            guard let secondsWest = Self.parseTime(&rest) else { return nil }
            offset = -secondsWest
        }
        guard rest.popFirst() == ",", let start = DaylightTransition(&rest), rest.popFirst() == ",",
            let end = DaylightTransition(&rest), rest.isEmpty
        else { return nil }
        daylight = Daylight(offset: offset, start: start, end: end)
    }

    /// Seconds east of UTC at an instant, which is in seconds since 1970.
    func offset(at instant: Int64) -> Int64 {
        guard let daylight else { return standardOffset }
        let local = instant + standardOffset
        let secondOfDay = (local % 86_400 + 86_400) % 86_400
        let year = Timestamp.civil((local - secondOfDay) / 86_400).year
        let start = daylight.start.seconds(in: year) - standardOffset
        let end = daylight.end.seconds(in: year) - daylight.offset
        // In the southern hemisphere, daylight saving time ends earlier in the year than it starts.
        let isDaylight = start < end ? start <= instant && instant < end : !(end <= instant && instant < start)
        return isDaylight ? daylight.offset : standardOffset
    }

    /// Skips a zone name: letters, or anything between `<` and `>`.
    private static func skipName(_ rest: inout Substring) -> Bool {
        if rest.first == "<" {
            guard let end = rest.firstIndex(of: ">") else { return false }
            rest = rest[rest.index(after: end)...]
            return true
        }
        let name = rest.prefix { $0.isLetter }
        rest = rest.dropFirst(name.count)
        return name.count >= 3
    }

    /// Parses `[+-]h[:m[:s]]` into seconds.
    static func parseTime(_ rest: inout Substring) -> Int64? {
        let sign: Int64 = rest.first == "-" ? -1 : 1
        if rest.first == "-" || rest.first == "+" { rest = rest.dropFirst() }
        var seconds: Int64 = 0
        for unit: Int64 in [3600, 60, 1] {
            guard let value = parseNumber(&rest) else { return nil }
            seconds += value * unit
            guard unit > 1, rest.first == ":" else { break }
            rest = rest.dropFirst()
        }
        return sign * seconds
    }

    static func parseNumber(_ rest: inout Substring) -> Int64? {
        let digits = rest.prefix { $0.isASCII && $0.isNumber }
        guard digits.count <= 4, let value = Int64(digits) else { return nil }
        rest = rest.dropFirst(digits.count)
        return value
    }
}

/// The date and local time at which daylight saving begins or ends each year.
struct DaylightTransition: Sendable, Hashable {
    private enum Day: Hashable {
        /// The day of the year from 1 to 365, not counting 29 February.
        case julian(Int64)
        /// The day of the year from 0 to 365, counting 29 February.
        case ordinal(Int64)
        /// The `week`th such weekday of a month; 5 is the last one.
        case weekday(month: Int64, week: Int64, day: Int64)
    }
    private var day: Day
    /// Seconds after midnight; 02:00 unless the rule gives a time.
    private var time: Int64 = 7200

    init?(_ rest: inout Substring) {
        switch rest.first {
        case "M":
            rest = rest.dropFirst()
            guard let month = YearlyZoneRule.parseNumber(&rest), rest.popFirst() == ".",
                let week = YearlyZoneRule.parseNumber(&rest),
                rest.popFirst() == ".", let weekday = YearlyZoneRule.parseNumber(&rest), (1...12).contains(month),
                (1...5).contains(week), (0...6).contains(weekday)
            else { return nil }
            day = .weekday(month: month, week: week, day: weekday)
        case "J":
            rest = rest.dropFirst()
            guard let number = YearlyZoneRule.parseNumber(&rest), (1...365).contains(number) else { return nil }
            day = .julian(number)
        default:
            guard let number = YearlyZoneRule.parseNumber(&rest), (0...365).contains(number) else { return nil }
            day = .ordinal(number)
        }
        guard rest.first == "/" else { return }
        rest = rest.dropFirst()
        guard let parsedTime = YearlyZoneRule.parseTime(&rest) else { return nil }
        time = parsedTime
    }

    /// The local time of this transition in a year, as seconds since 1970 without applying any UTC offset.
    func seconds(in year: Int64) -> Int64 { days(in: year) * 86_400 + time }

    /// The date of this transition in a year, in days since 1970-01-01 like the results of `Timestamp.days`.
    private func days(in year: Int64) -> Int64 {
        let january = Timestamp.days(year, 1, 1)
        switch day {
        case .ordinal(let number): return january + number
        case .julian(let number):
            let isLeap = Timestamp.days(year + 1, 1, 1) - january == 366
            // Day 60 is 1 March.
            return january + number - 1 + (isLeap && number >= 60 ? 1 : 0)
        case .weekday(let month, let week, let weekday):
            let first = Timestamp.days(year, month, 1)
            let next = month == 12 ? Timestamp.days(year + 1, 1, 1) : Timestamp.days(year, month + 1, 1)
            let candidate = first + (weekday - Timestamp.weekday(first) + 7) % 7 + (week - 1) * 7
            return candidate < next ? candidate : candidate - 7
        }
    }
}
