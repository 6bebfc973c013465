import Controllers
import Testing

@Suite struct KeyTimersTests {
    @Test func `timers of deleted objects do not pile up, and the others stay`() {
        let month: Int64 = 30 * 86_400_000
        var timers = KeyTimers()
        let won: [Bool] = [month + 1, month, month + 2].map { timers.set("kept", due: $0) }
        #expect(won == [true, true, false])
        var ended: [String] = []
        for second in Int64(0)..<3600 {
            _ = timers.set("job\(second)", due: month)
            if timers.beginSweep(now: second * 1000) { ended += timers.sweep(existing: ["kept"]) }
        }
        let left: Int = (0..<3600).count { timers.has("job\($0)", due: month) }
        #expect(left <= 64 && left + ended.count == 3600)
        #expect(timers.has("kept", due: month))
    }
}
