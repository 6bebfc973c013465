// The monitor tells a stall from a wait, and forgets old failures.
import API
import Testing

struct LoopMonitorTests {
    private let monitor = LoopMonitor()
    private let item = LoopMonitor.Item(loop: "a", key: "b/c")

    @Test func `waiting for a request is no stall, and computing is one`() {
        let verdicts = monitor.run(item) {
            LoopMonitor.beginRequest()
            for _ in 0..<5 { monitor.tick() }
            let waiting = monitor.stalled(forMoreThan: 2)
            LoopMonitor.endRequest()
            for _ in 0..<3 { monitor.tick() }
            return [waiting, monitor.stalled(forMoreThan: 2)]
        }
        #expect(verdicts == [nil, item])
        #expect(monitor.stalled(forMoreThan: 2) == nil)
    }

    @Test func `failures are bounded in number and in time`() {
        for number in 0..<500 { monitor.report(LoopMonitor.Item(loop: "a", key: "\(number)"), failure: "no") }
        #expect(monitor.troubles.count == 100)
        for _ in 0...60 { monitor.tick() }
        #expect(monitor.troubles.isEmpty)
    }
}
