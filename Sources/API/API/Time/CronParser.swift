// Parses a cron schedule. Errors have upstream's messages. Pure; a time zone that the schedule names is looked up
// through a function that the caller passes.
import System

/// Why a schedule cannot be read.
package struct CronError: Error, Sendable, Hashable {
    package var message: String
    init(_ message: String) { self.message = message }
}

extension CronSchedule {
    /// Parses a schedule in `zone`, unless it begins with its own time zone (`TZ=Asia/Tokyo 0 5 * * *`).
    package init(
        _ schedule: String, in zone: ZoneRules = .utc, zones: (String) -> ZoneRules? = ZoneFiles.zone
    ) throws(CronError) {
        if schedule.isEmpty { throw CronError("empty spec string") }
        var text = schedule[...]
        var effectiveZone = zone
        if schedule.hasPrefix("TZ=") || schedule.hasPrefix("CRON_TZ=") {
            guard let end = text.firstIndex(of: " ") else {
                // Upstream's parser panics here, and this is the message of the recovered panic.
                throw CronError("invalid schedule format: runtime error: slice bounds out of range [:-1]")
            }
            let name = text[..<end].drop { $0 != "=" }.dropFirst()
            guard let namedZone = zones(String(name)) else {
                throw CronError("provided bad location \(name): unknown time zone \(name)")
            }
            effectiveZone = namedZone
            text = text[end...].drop(while: \.isWhitespace)
        }
        self =
            text.first == "@"
            ? try Self.parseMacro(String(text), effectiveZone) : .times(try CronTimes(text, effectiveZone))
    }

    private static func parseMacro(_ text: String, _ zone: ZoneRules) throws(CronError) -> CronSchedule {
        // The default is midnight of every day. In each field, bit n stands for the value n.
        var times = CronTimes(zone: zone)
        switch text {
        case "@yearly", "@annually":
            times.months = 1 << 1
            times.days = CronField(bits: 1 << 1)
        case "@monthly": times.days = CronField(bits: 1 << 1)
        case "@weekly": times.weekdays = CronField(bits: 1)
        case "@daily", "@midnight": break
        case "@hourly": times.hours = CronField.all(0...23).bits
        default:
            let every = "@every "
            guard text.hasPrefix(every) else { throw CronError("unrecognized descriptor: \(text)") }
            let duration = String(text.dropFirst(every.count))
            do { return .every(max(1, try GoDuration.parse(duration) / 1_000_000_000)) } catch {
                throw CronError("failed to parse duration \(text): \(error.message(about: duration))")
            }
        }
        return .times(times)
    }
}

extension CronTimes {
    init(_ text: Substring, _ zone: ZoneRules) throws(CronError) {
        self.init(zone: zone)
        let fields = text.split(whereSeparator: \.isWhitespace).map(String.init)
        guard fields.count == 5 else {
            throw CronError(
                "expected exactly 5 fields, found \(fields.count): [\(fields.joined(separator: " "))]")
        }
        minutes = try CronBounds.minutes.parseField(fields[0]).bits
        hours = try CronBounds.hours.parseField(fields[1]).bits
        days = try CronBounds.days.parseField(fields[2])
        months = try CronBounds.months.parseField(fields[3]).bits
        weekdays = try CronBounds.weekdays.parseField(fields[4])
    }
}

/// The values that one field may have.
private struct CronBounds {
    var range: ClosedRange<UInt64>
    /// The names that may replace the numbers, starting with the lowest value.
    var names: [String] = []

    static let minutes = CronBounds(range: 0...59)
    static let hours = CronBounds(range: 0...23)
    static let days = CronBounds(range: 1...31)
    static let months = CronBounds(
        range: 1...12, names: ["jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec"])
    static let weekdays = CronBounds(range: 0...6, names: ["sun", "mon", "tue", "wed", "thu", "fri", "sat"])

    /// Parses one field, such as `1,3-5,*/10`.
    func parseField(_ text: String) throws(CronError) -> CronField {
        var field = CronField()
        for part in text.split(separator: ",") {
            let parsed = try self.parseRange(String(part))
            field.bits |= parsed.bits
            field.isWildcard = field.isWildcard || parsed.isWildcard
        }
        return field
    }

    private func parseRange(_ text: String) throws(CronError) -> CronField {
        let rangeAndStep = text.split(separator: "/", omittingEmptySubsequences: false).map(String.init)
        let bounds = rangeAndStep[0].split(separator: "-", omittingEmptySubsequences: false).map(String.init)
        var (low, high) = (range.lowerBound, range.upperBound)
        let isStar = bounds[0] == "*" || bounds[0] == "?"
        if !isStar {
            if bounds.count > 2 { throw CronError("too many hyphens: \(text)") }
            low = try parseValue(bounds[0])
            high = bounds.count == 2 ? try parseValue(bounds[1]) : low
        }
        if rangeAndStep.count > 2 { throw CronError("too many slashes: \(text)") }
        var step: UInt64 = 1
        if rangeAndStep.count == 2 {
            step = try CronBounds.parseUnsigned(rangeAndStep[1])
            // `5/10` means from 5 to the maximum, in steps of 10.
            if bounds.count == 1 { high = range.upperBound }
        }
        try validateRange(low, high, step, text)
        let bits = stride(from: low, through: high, by: Int(clamping: step)).reduce(UInt64(0)) { $0 | 1 << $1 }
        // Bit n stands for the value n. `isWildcard` decides how the day of the month and the weekday combine.
        return CronField(bits: bits, isWildcard: isStar && step == 1)
    }

    private func validateRange(_ low: UInt64, _ high: UInt64, _ step: UInt64, _ text: String) throws(CronError) {
        if low < range.lowerBound {
            throw CronError("beginning of range (\(low)) below minimum (\(range.lowerBound)): \(text)")
        }
        if high > range.upperBound {
            throw CronError("end of range (\(high)) above maximum (\(range.upperBound)): \(text)")
        }
        if low > high { throw CronError("beginning of range (\(low)) beyond end of range (\(high)): \(text)") }
        if step == 0 { throw CronError("step of range should be a positive number: \(text)") }
    }

    private func parseValue(_ text: String) throws(CronError) -> UInt64 {
        if let index = names.firstIndex(of: text.lowercased()) { return range.lowerBound + UInt64(index) }
        return try Self.parseUnsigned(text)
    }

    private static func parseUnsigned(_ text: String) throws(CronError) -> UInt64 {
        let digits = text.first == "+" || text.first == "-" ? text.dropFirst() : text[...]
        let isNumber = !digits.isEmpty && digits.utf8.allSatisfy { $0.isDigit }
        guard isNumber, let value = Int64(text) else {
            let reason = isNumber ? "value out of range" : "invalid syntax"
            throw CronError("failed to parse int from \(text): strconv.Atoi: parsing \(Go.quote(text)): \(reason)")
        }
        if value < 0 { throw CronError("negative number (\(value)) not allowed: \(text)") }
        return UInt64(value)
    }
}
