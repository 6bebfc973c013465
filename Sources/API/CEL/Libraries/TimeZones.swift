// Resolves a time zone for CEL: either a fixed offset (`+05:30`) or a zone name from the system's tz database. Each
// zone file is read once. This is the module's only I/O.
import API
import Synchronization

enum TimeZones {
    /// The maximum number of cached zones; there are about 600 names.
    private static let cacheSizeMax = 1000
    private static let cache = Mutex<[String: ZoneRules]>([:])

    /// The offset of a time zone at an instant, in seconds east of UTC.
    static func offset(_ name: String, at seconds: Int64) throws(CELFailure) -> Int64 {
        if name.isEmpty || name == "UTC" { return 0 }
        if name.utf8.contains(UInt8(ascii: ":")) { return try parseFixedOffset(name) }
        return try rules(name).offset(at: seconds)
    }

    /// Parses a fixed offset such as `-08:00` or `02:00`.
    private static func parseFixedOffset(_ text: String) throws(CELFailure) -> Int64 {
        let parts = text.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
        for part in parts where Int64(part) == nil {
            throw CELFailure("strconv.Atoi: parsing \"\(part)\": invalid syntax")
        }
        guard let hours = Int64(parts[0]), let minutes = Int64(parts[1]), max(hours.magnitude, minutes.magnitude) < 100
        else {
            throw CELFailure("unknown time zone \(text)")
        }
        return (hours * 60 + (text.hasPrefix("-") ? -minutes : minutes)) * 60
    }

    private static func rules(_ name: String) throws(CELFailure) -> ZoneRules {
        if let cached = cache.withLock({ $0[name] }) { return cached }
        if name.contains("..") || name.hasPrefix(bytes: "/") || name.hasPrefix("\\") {
            throw CELFailure("time: invalid location name")
        }
        guard let rules = ZoneFiles.zone(name) else { throw CELFailure("unknown time zone \(name)") }
        cache.withLock { if $0.count < cacheSizeMax { $0[name] = rules } }
        return rules
    }
}
