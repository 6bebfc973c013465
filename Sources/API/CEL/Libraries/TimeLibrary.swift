// CEL accessors of timestamps and durations: `t.getHours('Europe/Berlin')`.
//
// An overload lists the function's name, cel-go's overload ID, the parameter types, the result type and the body.
// `.member` makes a method, whose first parameter is the receiver. A body's first parameter is the `Frame`, the state
// of the evaluation; the call's arguments follow.

enum TimeLibrary {
    /// A function that reads one field of a timestamp. `id` is the middle of its overload IDs.
    private struct Accessor: Sendable {
        let function: String
        let id: String
        let read: @Sendable (CalendarFields, CELTimestamp) -> Int64
    }

    /// CEL counts `getMonth` and `getDayOfMonth` from 0, whereas `CalendarFields` counts both from 1.
    private static let timestampAccessors: [Accessor] = [
        Accessor(function: "getFullYear", id: "year") { fields, _ in fields.year },
        Accessor(function: "getMonth", id: "month") { fields, _ in fields.month - 1 },
        Accessor(function: "getDayOfYear", id: "day_of_year") { fields, _ in fields.dayOfYear },
        Accessor(function: "getDayOfMonth", id: "day_of_month") { fields, _ in fields.day - 1 },
        Accessor(function: "getDate", id: "day_of_month_1_based") { fields, _ in fields.day },
        Accessor(function: "getDayOfWeek", id: "day_of_week") { fields, _ in fields.dayOfWeek },
        Accessor(function: "getHours", id: "hours") { fields, _ in fields.hour },
        Accessor(function: "getMinutes", id: "minutes") { fields, _ in fields.minute },
        Accessor(function: "getSeconds", id: "seconds") { fields, _ in fields.second },
        Accessor(function: "getMilliseconds", id: "milliseconds") { _, time in Int64(time.nanoseconds / 1_000_000) }
    ]

    private static let durationAccessors: [(function: String, nanoseconds: Int64)] = [
        ("getHours", 3_600_000_000_000), ("getMinutes", 60_000_000_000), ("getSeconds", 1_000_000_000),
        ("getMilliseconds", 1_000_000)
    ]

    static let overloads: [Overload] = timestampOverloads + durationOverloads

    private static let timestampOverloads: [Overload] =
        timestampAccessors.flatMap { accessor -> [Overload] in
            [
                .member(
                    accessor.function, "timestamp_to_\(accessor.id)", [.timestamp], .int,
                    .unary { _, value in
                        .int(try read(accessor, value, offset: 0))
                    }),
                .member(
                    accessor.function, "timestamp_to_\(accessor.id)_with_tz", [.timestamp, .string], .int,
                    .binary {
                        frame, value, zone in
                        guard case .timestamp(let time) = value else { throw CELFailure.noSuchOverload }
                        return .int(
                            try read(
                                accessor, value,
                                offset: try TimeZones.offset(StringLibrary.string(zone), at: time.seconds)))
                    })
            ]
        }

    private static let durationOverloads: [Overload] =
        durationAccessors.map { function, unit in
            .member(
                function, "duration_to_\(function.dropFirst(3).lowercased())", [.duration], .int,
                .unary { _, value in
                    guard case .duration(let duration) = value else { throw CELFailure.noSuchOverload }
                    return .int(duration.nanoseconds / unit)
                })
        }

    /// `offset` is the time zone's offset in seconds east of UTC.
    private static func read(_ accessor: Accessor, _ value: CELValue, offset: Int64) throws(CELFailure) -> Int64 {
        guard case .timestamp(let time) = value else { throw .noSuchOverload }
        return accessor.read(CalendarFields(localSeconds: time.seconds + offset), time)
    }
}
