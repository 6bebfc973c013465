// Which failures make a drill ask again.
import API
import Drill
import Polling
import Testing

struct RepetitionTests {
    @Test(arguments: [(503, 2), (504, 2), (429, 2), (403, 1), (404, 1)])
    func `a missed answer is asked for again, and a refusal is not`(code: Int, attempts: Int) async {
        var count = 0
        var failure: (any Error)?
        do {
            try await Wait.forAnswer(within: .seconds(3600)) {
                count += 1
                if count == 1 { throw Status.failure("Test", "the first attempt fails", code: code) }
            }
        } catch { failure = error }
        #expect(count == attempts && (failure == nil) == (attempts == 2))
    }

    @Test func `without any answer, the last error ends the wait`() async {
        await #expect(throws: DrillError.self) {
            try await Wait.forAnswer(within: .zero) { throw DrillError("no answer") }
        }
    }
}
