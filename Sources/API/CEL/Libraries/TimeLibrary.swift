// CEL accessors of timestamps and durations: `t.getHours('Europe/Berlin')`.

enum TimeLibrary {
    private struct Part: Sendable {
        let function: String
        let id: String
        let read: @Sendable (CalendarFields, CELTimestamp) -> Int64
    }

    private static let parts: [Part] = [
        Part(function: "getFullYear", id: "year") { fields, _ in fields.year },
        Part(function: "getMonth", id: "month") { fields, _ in fields.month - 1 },
        Part(function: "getDayOfYear", id: "day_of_year") { fields, _ in fields.dayOfYear },
        Part(function: "getDayOfMonth", id: "day_of_month") { fields, _ in fields.day - 1 },
        Part(function: "getDate", id: "day_of_month_1_based") { fields, _ in fields.day },
        Part(function: "getDayOfWeek", id: "day_of_week") { fields, _ in fields.dayOfWeek },
        Part(function: "getHours", id: "hours") { fields, _ in fields.hour },
        Part(function: "getMinutes", id: "minutes") { fields, _ in fields.minute },
        Part(function: "getSeconds", id: "seconds") { fields, _ in fields.second },
        Part(function: "getMilliseconds", id: "milliseconds") { _, time in Int64(time.nanoseconds / 1_000_000) }
    ]

    private static let lengths: [(function: String, nanoseconds: Int64)] = [
        ("getHours", 3_600_000_000_000), ("getMinutes", 60_000_000_000), ("getSeconds", 1_000_000_000),
        ("getMilliseconds", 1_000_000)
    ]

    static let overloads: [Overload] = ofTimes + ofDurations

    private static let ofTimes: [Overload] =
        parts.flatMap { part -> [Overload] in
            [
                .member(
                    part.function, "timestamp_to_\(part.id)", [.timestamp], .int,
                    .one { _, value in
                        .int(try read(part, value, offset: 0))
                    }),
                .member(
                    part.function, "timestamp_to_\(part.id)_with_tz", [.timestamp, .string], .int,
                    .two {
                        frame, value, zone in
                        guard case .timestamp(let time) = value else { throw CELFailure.noSuchOverload }
                        return .int(
                            try read(
                                part, value, offset: try TimeZones.offset(TextLibrary.string(zone), at: time.seconds)))
                    })
            ]
        }

    private static let ofDurations: [Overload] =
        lengths.map { function, unit in
            .member(
                function, "duration_to_\(function.dropFirst(3).lowercased())", [.duration], .int,
                .one { _, value in
                    guard case .duration(let duration) = value else { throw CELFailure.noSuchOverload }
                    return .int(duration.nanoseconds / unit)
                })
        }

    private static func read(_ part: Part, _ value: CELValue, offset: Int64) throws(CELFailure) -> Int64 {
        guard case .timestamp(let time) = value else { throw .noSuchOverload }
        return part.read(CalendarFields(localSeconds: time.seconds + offset), time)
    }
}
