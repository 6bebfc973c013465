import NIOCore
import NetBalancer
import Testing

struct ProbePatienceTests {
    private func patience(_ rounds: [[Int64]]) -> TimeAmount {
        var patience = AdaptiveProbeTimeout(shortest: .milliseconds(300), longest: .seconds(3))
        for round in rounds { patience.recordResponseTimes(round.map(TimeAmount.milliseconds)) }
        return patience.limit
    }

    @Test func `probes of fast backends have the shortest limit`() {
        #expect(patience([]) == .milliseconds(300))
        #expect(patience([[1, 2, 3], [2, 2, 40]]) == .milliseconds(300))
    }

    @Test func `when all backends answer slowly, their probes may take longer, up to a bound`() {
        #expect(patience([[90, 100, 110]]) == .seconds(1))
        #expect(patience([[290, 290], [250]]) == .milliseconds(2900))
        #expect(patience([[900]]) == .seconds(3))
    }

    @Test func `one slow round or a round without an answer changes nothing`() {
        #expect(patience([[2], [250], [2], []]) == .milliseconds(300))
    }

    @Test func `a prober that wakes up late itself gives more time, unless it was late only once`() {
        var patience = AdaptiveProbeTimeout(shortest: .milliseconds(300), longest: .seconds(3))
        patience.recordResponseTimes([.milliseconds(2)])
        patience.record(delay: .seconds(2))
        #expect(patience.limit == .milliseconds(300))
        patience.record(delay: .milliseconds(60))
        #expect(patience.limit == .milliseconds(620))
        for _ in 0..<AdaptiveProbeTimeout.roundsMax { patience.record(delay: .milliseconds(0)) }
        #expect(patience.limit == .milliseconds(300))
    }

    @Test func `only the last rounds count`() {
        let slow = Array(repeating: [Int64(200)], count: 100)
        #expect(patience(slow) == .seconds(2))
        #expect(patience(slow + Array(repeating: [1], count: AdaptiveProbeTimeout.roundsMax)) == .milliseconds(300))
    }
}
