// Pauses before restarts and pulls end when the user changes the image.
import API
import CRI
import Pods
import Testing

struct KubeletBackOffTests {
    private func pod(image: String) -> JSON { testPod(["containers": [["name": "c", "image": .string(image)]]]) }

    @Test func `a new image of a crashing container starts at once`() {
        var stage = PodStage(pod(image: "bad"))
        stage.settle()
        for _ in 0..<3 {
            stage.exit("c", code: 1)
            stage.pass(seconds: 300)
        }
        stage.exit("c", code: 1)
        stage.settle()
        #expect(stage.container(0)["state", "waiting", "reason"] == "CrashLoopBackOff")
        _ = stage.takeLog()
        stage.life.update(pod(image: "good"), now: stage.now)
        stage.settle()
        #expect(stage.takeLog() == ["start c#4"])
    }

    @Test func `the previous log of a container in back-off is that of its last attempt`() throws {
        var stage = PodStage(pod(image: "bad"))
        stage.settle()
        for _ in 0..<3 {
            stage.exit("c", code: 1)
            stage.pass(seconds: 300)
        }
        stage.exit("c", code: 1)
        stage.settle()
        let life = try #require(stage.life.containers.first)
        #expect(stage.life.lastAttempt(of: life)?.attempt == 3)
    }

    @Test func `a grace period is limited to 68 years`() {
        let spec: JSON = ["containers": [["name": "c", "image": "i"]], "terminationGracePeriodSeconds": .int(.max)]
        #expect(PodSpec(testPod(spec)).graceSeconds == Int64(Int32.max))
    }

    @Test func `a new image is pulled at once after failed pulls of another`() {
        var stage = PodStage(pod(image: "typo"))
        stage.failures["c"] = ("ErrImagePull", "not found")
        stage.settle()
        for _ in 0..<4 { stage.pass(seconds: 300) }
        stage.failures = [:]
        _ = stage.takeLog()
        stage.life.update(pod(image: "good"), now: stage.now)
        stage.settle()
        #expect(stage.takeLog() == ["start c#0"])
    }
}
