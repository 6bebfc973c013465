// The attempts of one probe of the user's application over a whole run, for the chart. Its size is bounded. No I/O.

package struct ProbeTrace: Sendable {
    private static let outagesMax: Int = 2000

    /// The URL or the command.
    package let name: String
    private(set) var attempts: Series = Series()
    /// Each runs from a failed attempt to the next one that passed. Beyond `outagesMax`, the last one grows.
    package private(set) var outages: [Range<Moment>] = []
    private var isFailing: Bool = false

    package init(name: String) { self.name = name }

    /// Attempts follow each other.
    package mutating func add(began: Moment, ended: Moment, hasPassed: Bool) {
        attempts.add(hasPassed ? .acknowledged : .refused, began: began, ended: ended)
        defer { isFailing = !hasPassed }
        guard isFailing || !hasPassed else { return }
        let extends = isFailing || outages.count == Self.outagesMax
        let start: Moment = extends ? outages.removeLast().lowerBound : began
        outages.append(start..<max(start, hasPassed ? began : ended))
    }
}
