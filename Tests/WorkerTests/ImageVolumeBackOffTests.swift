// The back-off after a failed pull names the image that failed, also when that is the image of a volume.
import API
import Pods
import Testing

struct ImageVolumeBackOffTests {
    @Test func `the back-off names the image whose pull failed last`() {
        var stage = PodStage(testPod(["containers": [["name": "c", "image": "img"]]]))
        stage.failures["c"] = ("ErrImagePull", "not found")
        stage.settle()
        let outcome = PodOutcome.imageVolumeFailed(name: "c", image: "data:1", reason: "ErrImagePull", message: "gone")
        _ = stage.life.finished(outcome, now: stage.now)
        stage.pass(seconds: 2)
        let message = stage.container(0)["state", "waiting", "message"]?.string
        #expect(message == "Back-off pulling image \"data:1\": ErrImagePull: gone")
        let volumeLog = stage.takeLog()
        #expect(volumeLog.contains("event BackOff: Back-off pulling image \"data:1\""))

        // The next start fails at the container's own image.
        stage.pass(seconds: 20)
        stage.pass(seconds: 2)
        let containerLog = stage.takeLog()
        #expect(containerLog.contains("event BackOff: Back-off pulling image \"img\""))
    }
}
