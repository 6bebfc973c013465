// When the kubelet asks its runtime, and about which pods.
import CRI
import Kubelet
import Pods
import Protobuf
import Testing

@Suite struct PollPaceTests {
    /// Polls once a second, and returns the seconds at which the runtime was asked about these pods.
    private func asked(
        _ pace: inout PollPace, _ seconds: Range<Int64>, about wanted: PollPace.Scope = .all, exists: Bool = true
    ) -> [Int64] {
        seconds.filter { second in
            guard let scope = pace.beginPoll(now: .seconds(second)) else { return false }
            pace.recordAnswer(to: scope, began: .seconds(second)) { _ in exists }
            return scope == wanted
        }
    }

    private func quiet() -> PollPace {
        var pace = PollPace()
        pace.note(.subscribed, now: 0) { _ in nil }
        #expect(asked(&pace, 0..<35) == Array(0...10) + [20, 30])
        return pace
    }

    @Test func `a runtime without events is asked at every poll`() {
        var (never, ended) = (PollPace(), quiet())
        ended.note(.ended, now: .seconds(35)) { _ in nil }
        #expect(asked(&never, 35..<99) == Array(35..<99))
        #expect(asked(&ended, 35..<99) == Array(35..<99))
    }

    @Test func `a change of an unknown pod is followed by ten seconds of lists`() {
        var (unreadable, cleaned) = (quiet(), quiet())
        cleaned.noteChange(now: .seconds(35))
        unreadable.note(.unreadable, now: .seconds(35)) { _ in nil }
        #expect(asked(&cleaned, 35..<60) == Array(35...45) + [55])
        #expect(asked(&unreadable, 35..<60) == Array(35...45) + [55])
    }

    @Test(arguments: [true, false])
    func `an exit is followed by ten seconds of polls of its pod, unless that is gone`(exists: Bool) {
        var pace = quiet()
        pace.note(.exit(id: "a"), now: .seconds(35)) { _ in "web" }
        let seconds = asked(&pace, 36..<60, about: .pods(["web"]), exists: exists)
        #expect(seconds == (exists ? Array(36...45).filter { $0 != 40 } : [36]))
    }

    @Test func `an exit that no poll knows yet counts for the pods that have had an action`() {
        var (pace, idle) = (quiet(), quiet())
        pace.beginAction(of: "job")
        pace.end(.stopSandbox(id: "a"), of: "job", now: .seconds(35))
        pace.note(.exit(id: "new"), now: .seconds(35)) { _ in nil }
        idle.note(.exit(id: "foreign"), now: .seconds(35)) { _ in nil }
        #expect(asked(&pace, 36..<39, about: .pods(["job"])) == [36, 37, 38])
        #expect(idle.beginPoll(now: .seconds(36)) == nil)
    }

    @Test func `an action that ends during a poll gets another one`() {
        var pace = quiet()
        pace.beginAction(of: "web")
        #expect(pace.beginPoll(now: .seconds(35)) == .pods(["web"]))
        pace.end(.stopSandbox(id: "a"), of: "web", now: .seconds(35) + 1)
        pace.recordAnswer(to: .pods(["web"]), began: .seconds(35)) { _ in false }
        #expect(asked(&pace, 36..<40, about: .pods(["web"])) == [36])
    }

    @Test func `a probe is accompanied by polls only while it runs`() {
        var pace = quiet()
        pace.beginAction(of: "web")
        #expect(asked(&pace, 35..<38, about: .pods(["web"])) == [35, 36, 37])
        pace.end(.probe(name: "web", id: "a", kind: .liveness, ip: ""), of: "web", now: .seconds(38))
        #expect(pace.beginPoll(now: .seconds(38)) == nil)
    }

    @Test func `many pods are asked about in one list`() {
        var pace = quiet()
        for number in 0..<5 { pace.beginAction(of: "\(number)") }
        #expect(pace.beginPoll(now: .seconds(35)) == .all)
    }

    @Test func `a failed poll is never answered from memory`() {
        var pace = quiet()
        #expect(pace.beginPoll(now: .seconds(40)) == .all)
        #expect(pace.beginPoll(now: .seconds(39)) == .all)
    }

    @Test func `an event names its container, and the end of an exec is none`() {
        func notice(_ container: String, _ process: String) -> RuntimeEvents.Notice? {
            var envelope = ProtobufWriter()
            envelope.string(3, "/tasks/exit")
            envelope.message(4) { any in
                any.string(1, "containerd.events.TaskExit")
                any.message(2) {
                    $0.string(1, container)
                    $0.string(2, process)
                }
            }
            return RuntimeEvents.Notice(envelope: envelope.bytes)
        }
        #expect(notice("a", "a") == .exit(id: "a") && notice("a", "") == .exit(id: "a"))
        #expect(notice("a", "probe") == nil)
        #expect(notice("", "") == .unreadable && RuntimeEvents.Notice(envelope: [0x22, 0x7f]) == .unreadable)
    }
}
