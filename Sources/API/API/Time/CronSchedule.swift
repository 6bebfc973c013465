// The schedule of a CronJob in one time zone: five fields (`30 6 * * 1-5`), a macro (`@daily`) or an interval (`@every
// 90m`). All times are seconds since 1970. Pure; every search terminates.

/// A parsed schedule.
package enum CronSchedule: Sendable, Hashable {
    case times(CronTimes)
    /// An interval in seconds, at least one.
    case every(Int64)

    /// The first time after `start`; nil when there is none within five years.
    package func next(after start: Int64) -> Int64? {
        switch self {
        case .every(let seconds): start + seconds
        case .times(let times): times.next(after: start)
        }
    }

    /// The last scheduled time that is after `start` and not after `now`; nil if there is none.
    package func last(after start: Int64, upTo now: Int64) -> Int64? {
        guard let first = next(after: start), first <= now else { return nil }
        if case .every(let seconds) = self { return first + (now - first) / seconds * seconds }
        // A binary search, because stepping through every missed time could take very long.
        var low = first
        var high = now
        while low < high {
            let middle = low + (high - low + 1) / 2
            if let scheduled = next(after: middle - 1), scheduled <= now { low = scheduled } else { high = middle - 1 }
        }
        return low
    }
}

/// The five fields of a cron schedule. Each is a bit set: bit n is set if the value n matches.
package struct CronTimes: Sendable, Hashable {
    /// The initial values mean midnight of every day.
    var minutes: UInt64 = 1
    var hours: UInt64 = 1
    var days: CronField = .all(1...31)
    var months: UInt64 = CronField.all(1...12).bits
    var weekdays: CronField = .all(0...6)
    var zone: ZoneRules
    private static let secondsPerDay: Int64 = 86_400
    private static let yearsMax: Int64 = 5

    init(zone: ZoneRules) { self.zone = zone }

    /// The first matching time after `start`. The search advances in real time, so an hour that daylight saving skips
    /// never matches, and one that it repeats matches twice.
    func next(after start: Int64) -> Int64? {
        var candidate = start + 1
        // The last year to search, set in the first round.
        var lastYear: Int64?
        while true {
            let local = candidate + zone.offset(at: candidate)
            let secondOfDay = (local % Self.secondsPerDay + Self.secondsPerDay) % Self.secondsPerDay
            let day = (local - secondOfDay) / Self.secondsPerDay
            // `day` counts local days since 1970-01-01. `civil` converts that to a date, and `Timestamp.days` converts
            // back.
            let date = Timestamp.civil(day)
            let limit = lastYear ?? date.year + Self.yearsMax
            lastYear = limit
            if date.year > limit { return nil }
            if months & (1 << UInt64(date.month)) == 0 {
                let isDecember = date.month == 12
                let next = Timestamp.days(isDecember ? date.year + 1 : date.year, isDecember ? 1 : date.month + 1, 1)
                candidate = max(candidate + 1, startOfDay(next))
            } else if !matches(day, date.day) {
                candidate = max(candidate + 1, startOfDay(day + 1))
            } else if hours & (1 << UInt64(secondOfDay / 3600)) == 0 {
                candidate += 3600 - secondOfDay % 3600
            } else if secondOfDay % 60 != 0 || minutes & (1 << UInt64(secondOfDay / 60 % 60)) == 0 {
                candidate += 60 - secondOfDay % 60
            } else {
                return candidate
            }
        }
    }

    /// Whether a day matches. If both the day of the month and the weekday are restricted, either one suffices.
    /// `day` counts days since 1970-01-01.
    private func matches(_ day: Int64, _ dayOfMonth: Int64) -> Bool {
        let matchesDay = days.bits & (1 << UInt64(dayOfMonth)) != 0
        let matchesWeekday = weekdays.bits & (1 << UInt64(Timestamp.weekday(day))) != 0
        if days.isWildcard || weekdays.isWildcard { return matchesDay && matchesWeekday }
        return matchesDay || matchesWeekday
    }

    /// The first instant of a local day. If daylight saving skips midnight, it is the instant after the gap.
    private func startOfDay(_ day: Int64) -> Int64 {
        let localMidnight = day * Self.secondsPerDay
        let candidate = zone.instant(ofLocal: localMidnight)
        return candidate + max(0, localMidnight - candidate - zone.offset(at: candidate))
    }
}

/// The values that one field matches, and whether it is unrestricted (`*`).
struct CronField: Sendable, Hashable {
    var bits: UInt64 = 0
    var isWildcard = false

    static func all(_ range: ClosedRange<UInt64>) -> CronField {
        CronField(bits: range.reduce(0) { $0 | 1 << $1 }, isWildcard: true)
    }
}
