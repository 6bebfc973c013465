// How often a node that the API does not take is reported again.
import Kubelet
import Pods
import Testing

struct ReportPaceTests {
    @Test func `a refused report is repeated less and less often, one without an answer soon`() {
        var pace = StatusRetryDelay()
        for _ in 0..<20 { pace.record(.refused) }
        #expect(pace.delay == StatusRetryDelay.maxAfterRefusal)
        pace.record(.written)
        for _ in 0..<5 { pace.record(.missed) }
        #expect(pace.delay < .second / 2)
        for _ in 0..<100 { pace.record(.missed) }
        #expect(pace.delay == StatusRetryDelay.maxAfterMiss)
    }
}
