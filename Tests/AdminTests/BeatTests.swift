// The moments at which periodic tasks wake.
import Polling
import Testing

@Suite struct BeatTests {
    @Test(arguments: [500, 1000, 2000, 5000])
    func `a pause ends on a beat and within its period`(period: Int) {
        let beats: [Duration] = (0...20).map { .milliseconds(500 * $0) }
        for milliseconds in 0...1500 {
            let now: Duration = .milliseconds(milliseconds)
            let end: Duration = Beat.last(within: .milliseconds(period), after: now)
            #expect(beats.contains(end) && end > now && end <= now + .milliseconds(period))
        }
    }

    @Test func `a period without a beat is slept whole`() {
        #expect(Beat.last(within: .milliseconds(10), after: .milliseconds(700)) == .milliseconds(710))
        #expect(Beat.last(within: .milliseconds(10), after: .milliseconds(500)) == .milliseconds(510))
    }

    @Test func `a loop with short rounds keeps its period`() {
        var start: Duration = .zero
        for _ in 0..<1000 { start = Beat.last(within: .seconds(2), after: start + .milliseconds(30)) }
        #expect(start == .seconds(2000))
    }
}
