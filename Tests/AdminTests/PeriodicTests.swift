// Which rounds a periodic loop runs, and which of their failures it reports.
import Polling
import Testing

struct PeriodicTests {
    private struct Failure: Error, CustomStringConvertible {
        let description: String
    }

    /// Runs one round for each text, which fails with it unless it is nil. The last round cancels the task.
    private static func reports(of rounds: [String?]) async -> [String] {
        await Task {
            var left = rounds
            var reports: [String] = []
            await Periodic(every: .milliseconds(1)).run {
                let text = left.removeFirst()
                if left.isEmpty { withUnsafeCurrentTask { $0?.cancel() } }
                if let text { throw Failure(description: text) }
            } onNewFailure: {
                reports.append("\($0)")
            }
            return reports
        }.value
    }

    @Test func `a failure is reported once, and again after it has changed or ended`() async {
        #expect(await Self.reports(of: ["a", "a", "b", "b", nil, "b", "a", nil]) == ["a", "b", "b", "a"])
    }

    @Test func `the failure of a cancelled round is not reported`() async {
        #expect(await Self.reports(of: ["a", "b"]) == ["a"])
    }

    @Test func `a loop that pauses first runs no round within its first period`() async {
        let loop = Task {
            var rounds = 0
            await Periodic(every: .seconds(3600), pausesFirst: true).run { rounds += 1 }
            return rounds
        }
        #expect(await Self.reports(of: [nil, nil, nil]).isEmpty)
        loop.cancel()
        #expect(await loop.value == 0)
    }

    @Test func `only the first success ends a failure`() {
        var failure = LastingFailure()
        #expect([failure.end(), failure.isNew("a"), failure.end(), failure.end()] == [false, true, true, false])
    }
}
