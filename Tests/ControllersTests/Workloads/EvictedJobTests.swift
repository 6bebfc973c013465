import API
import Controllers
import Testing

struct EvictedJobTests {
    @Test func `a job whose pods are deleted as they appear waits longer each time, and lives`() {
        var stage = JobStage([:])
        var starts: [Int64] = []
        while stage.now < epoch + 100 * second {
            stage.round()
            for pod in stage.running where !pod.isBeingDeleted {
                starts.append(stage.now / second)
                stage.pods[pod.name]?["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(stage.now))
            }
        }
        #expect(zip(starts.dropFirst(), starts).map { $0 - $1 } == [10, 20, 40])
        #expect(stage.count("failed") == 4 && stage.condition("FailureTarget") == nil)
    }
}
