// The kubelet's setting `crashLoopBackOff.maxContainerRestartPeriod`.
import API
import Pods
import Testing

struct RestartDelayTests {
    @Test(arguments: [(3, [3, 3, 3]), (25, [10, 20, 25])] as [(Int64, [Int64])])
    func `a crash loop waits no longer than the node's limit`(limit: Int64, waits: [Int64]) {
        var stage = PodStage(testPod(["containers": [["name": "c", "image": "img"]]]))
        stage.life.restartDelayMax = .seconds(limit)
        stage.settle()
        stage.exit("c", code: 1)
        stage.settle()
        for (number, wait) in waits.enumerated() {
            stage.exit("c", code: 1)
            stage.pass(seconds: wait - 1)
            #expect(!stage.takeLog().contains("start c#\(number + 2)"))
            stage.pass(seconds: 1)
            #expect(stage.takeLog().contains("start c#\(number + 2)"))
        }
    }
}
