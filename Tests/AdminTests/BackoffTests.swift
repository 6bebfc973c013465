// The pauses that follow failures in a row.
import Polling
import Testing

struct BackoffTests {
    @Test func `the pause doubles up to its limit, and begins again after a reset`() {
        var backoff = Backoff<Duration>(from: .milliseconds(200), upTo: .seconds(1))
        #expect((1...5).map { _ in backoff.next() } == [200, 400, 800, 1000, 1000].map { .milliseconds($0) })
        backoff.reset()
        #expect(backoff.next() == .milliseconds(200))
    }

    @Test func `no count of failures overflows the pause or leaves its limits`() {
        let backoff = Backoff<Int64>(from: 3, upTo: .max)
        #expect([-1, 0, 1, 2, 3, .max].map { backoff.pause(after: $0) } == [3, 3, 3, 6, 12, .max])
    }

    @Test func `a limit below the first pause wins`() {
        #expect(Backoff<Int64>(from: 200, upTo: 50).pause(after: 1) == 50)
    }
}
