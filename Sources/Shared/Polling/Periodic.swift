// The one loop of a task that repeats for as long as a master or worker runs. It sleeps on the `Beat`, and it ends
// only when its task is cancelled: a failed round is reported, and the next one tries again.

/// Runs a round at once, and then once in each period. The rounds run on the caller's actor.
///
///     await Periodic(every: .seconds(2)).run {
///         try await refresh()
///     } onNewFailure: {
///         logger.warning("failed to refresh the list: \($0)")
///     }
package struct Periodic: Sendable {
    private let period: Duration
    private let pausesFirst: Bool

    /// With `pausesFirst`, the first round waits for a period too.
    package init(every period: Duration, pausesFirst: Bool = false) {
        self.period = period
        self.pausesFirst = pausesFirst
    }

    /// Repeats a round that cannot fail, until the task is cancelled.
    package func run(isolation: isolated (any Actor)? = #isolation, _ round: () async -> Void) async {
        if pausesFirst { do { try await Beat.sleep(atMost: period) } catch { return } }
        while !Task.isCancelled {
            await round()
            do { try await Beat.sleep(atMost: period) } catch { return }
        }
    }

    /// Repeats a round until the task is cancelled. `report` gets a failure once, until its text changes or a round
    /// succeeds. It does not get the failure of a round that was cancelled.
    package func run(
        isolation: isolated (any Actor)? = #isolation, _ round: () async throws -> Void,
        onNewFailure report: (any Error) -> Void
    ) async {
        var failure = LastingFailure()
        await run {
            do {
                try await round()
                failure.end()
            } catch {
                if !Task.isCancelled, failure.isNew(error) { report(error) }
            }
        }
    }
}
