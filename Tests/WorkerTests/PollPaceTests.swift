// When the kubelet asks its runtime for the containers.
import CRI
import Kubelet
import Pods
import Testing

@Suite struct PollPaceTests {
    /// Polls once a second, and returns the seconds at which the runtime was asked.
    private func asked(_ pace: inout PollPace, _ seconds: Range<Int64>) -> [Int64] {
        seconds.filter { second in
            guard pace.mustAsk(now: .seconds(second)) else { return false }
            pace.recordAnswer(toPollOf: .seconds(second))
            return true
        }
    }

    private func quiet() -> PollPace {
        var pace = PollPace()
        pace.note(.subscribed, now: 0)
        #expect(asked(&pace, 0..<35) == Array(0...10) + [20, 30])
        return pace
    }

    @Test func `a runtime without events is asked at every poll`() {
        var (never, ended) = (PollPace(), quiet())
        ended.note(.ended, now: .seconds(35))
        #expect(asked(&never, 35..<99) == Array(35..<99))
        #expect(asked(&ended, 35..<99) == Array(35..<99))
    }

    @Test func `an exit or an action is followed by ten seconds of polls`() {
        var (exited, acted, cleaned) = (quiet(), quiet(), quiet())
        cleaned.noteChange(now: .seconds(35))
        #expect(asked(&cleaned, 35..<60) == Array(35...45) + [55])
        exited.note(.event, now: .seconds(35))
        acted.beginAction()
        acted.end(.stopSandbox(id: "a"), now: .seconds(35))
        #expect(asked(&exited, 35..<60) == Array(35...45) + [55])
        #expect(asked(&acted, 35..<60) == Array(35...45) + [55])
    }

    @Test func `a probe is accompanied by polls only while it runs`() {
        var pace = quiet()
        pace.beginAction()
        #expect(asked(&pace, 35..<38) == [35, 36, 37])
        pace.end(.probe(name: "web", id: "a", kind: .liveness, ip: ""), now: .seconds(38))
        #expect(asked(&pace, 38..<50) == [47])
    }

    @Test func `a failed poll is never answered from memory`() {
        var pace = quiet()
        pace.recordAnswer(toPollOf: nil)
        #expect(pace.mustAsk(now: .seconds(35)))
    }
}
