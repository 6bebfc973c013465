// The moments at which a master's periodic tasks wake.
import MasterSetup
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

    @Test func `a loop with short rounds keeps its period`() {
        var start: Duration = .zero
        for _ in 0..<1000 { start = Beat.last(within: .seconds(2), after: start + .milliseconds(30)) }
        #expect(start == .seconds(2000))
    }
}
