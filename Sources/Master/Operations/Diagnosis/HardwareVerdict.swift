// Says what a measured disk or link means for a cluster. The limits are those of docs/reference/performance.md. No I/O.

package enum HardwareVerdict {
    package static func disk(syncSeconds: Double) -> String {
        let meaning: String =
            switch syncSeconds {
            case ..<0.02: "fast"
            case ..<3:
                "it works, but each write to the API takes about \(PodTraceTable.time(2 * syncSeconds))"
            default: "too slow for a master, writes will time out"
            }
        return "The disk syncs in \(PodTraceTable.time(syncSeconds)): \(meaning)."
    }

    /// `seconds` is the round trip.
    package static func link(to master: String, seconds: Double, from role: ServiceFlags.Role) -> String {
        let meaning: String =
            switch (role, seconds) {
            case (_, ..<0.02): "near"
            case (.master, ..<0.4): "it works, but each write to the API takes up to twice that"
            case (.master, _): "far for a master; set --election-timeout \(Int(seconds * 5000)) on all masters"
            case (.worker, ..<2): "it works, but pods start later"
            case (.worker, _): "too far, this node may count as lost"
            }
        return "\(master) is \(PodTraceTable.time(seconds)) away: \(meaning)."
    }
}
