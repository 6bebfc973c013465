// A finished run: what the report shows.

package struct RunRecord: Sendable {
    /// The command that repeats the run.
    package var command: String
    /// The beginning, as text.
    package var date: String
    package var length: Moment
    /// Requests to the API.
    package var requests: Series
    package var strikes: [Strike]
    package var checks: [Check]
    /// The probes of the user's application.
    package var probes: [ProbeTrace] = []

    package init(
        command: String, date: String, length: Moment, requests: Series, strikes: [Strike], checks: [Check]
    ) {
        self.command = command
        self.date = date
        self.length = length
        self.requests = requests
        self.strikes = strikes
        self.checks = checks
    }

    package var passed: Int { checks.count(where: \.hasPassed) }
    package var failed: Int { checks.count - passed }

    /// For each fault: how long clients could not write, and how long a scaled deployment took.
    package var effects: [(fault: String, gaps: Spread, scaled: Spread)] {
        Dictionary(grouping: strikes, by: \.name).sorted { $0.key < $1.key }.map { name, strikes in
            (name, Spread(strikes.map(\.gap)), Spread(strikes.map(\.scaled)))
        }
    }
}
