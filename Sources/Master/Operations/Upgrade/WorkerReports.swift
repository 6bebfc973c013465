// Tells from repeated readings whether a restarted worker reports to the masters. No I/O.

package struct WorkerReports: Sendable {
    /// The first time may be the former process's, and the second a report that was still on its way.
    private static let timesMin: Int = 3
    /// The different times of each kind of report. They come from different clocks.
    private var times: [Int: Set<Double>] = [:]

    package init() {}

    /// Takes the times of the last renewal and the last heartbeat, in this order. An unknown time is left out.
    package mutating func add(_ reading: [Double]) {
        for (kind, time) in reading.enumerated() { times[kind, default: []].insert(time) }
    }

    package var areFromNewProcess: Bool { times.values.contains { $0.count >= Self.timesMin } }
}
