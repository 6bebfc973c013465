import API
import Controllers
import Testing

@Suite struct JobTests {
    @Test func `a job runs as many pods side by side as it may, until enough succeeded`() {
        var stage = JobStage(["completions": 5, "parallelism": 2])
        stage.round()
        #expect(stage.running.count == 2)
        #expect(stage.count("active") == 2)
        #expect(stage.running[0].finalizers == [JobPlan.finalizer])
        for _ in 0..<5 {
            if let next = stage.running.first { stage.end(next.name) }
            stage.round()
            #expect(stage.running.count <= 2)
        }
        stage.round()
        #expect(stage.count("succeeded") == 5)
        #expect(stage.condition("Complete")?["reason"] == "CompletionsReached")
        #expect(stage.condition("SuccessCriteriaMet")?["status"] == "True")
        #expect(stage.status["completionTime"] != nil)
        #expect(stage.pods.values.allSatisfy { $0.finalizers.isEmpty })
        #expect(stage.events == ["Completed: Job completed"])
        #expect(JobPlan.changes(stage.job, pods: stage.views, now: stage.now).isEmpty)
    }

    @Test func `a job completes although its leader's clock is behind the one that started it`() {
        var stage = JobStage(["completions": 1])
        stage.round()
        let start = stage.status["startTime"]
        stage.now -= 3600 * second
        if let pod = stage.running.first { stage.end(pod.name) }
        for _ in 0..<3 { stage.round() }
        #expect(stage.condition("Complete")?["status"] == "True")
        #expect(start != nil && stage.status["completionTime"] == start)
    }

    @Test func `a controller that dies after any write counts every pod once`() {
        for writes in 0..<24 {
            var stage = JobStage(["completions": 4, "parallelism": 2, "backoffLimit": 9])
            var endings = 0
            var deaths = 0
            for _ in 0..<60 where stage.condition("Complete") == nil {
                // Each leader lives for a few writes, the next one finds what it left.
                stage.writesLeft = deaths < 6 ? writes : nil
                while stage.round() {
                    guard let next = stage.running.first, stage.condition("Complete") == nil else { break }
                    endings += 1
                    stage.end(next.name, code: endings % 3 == 0 ? 1 : 0)
                    stage.now += 700 * second
                }
                deaths += 1
            }
            let failures = endings / 3
            #expect(stage.condition("Complete") != nil, "\(writes) writes")
            #expect(stage.count("succeeded") == Int64(endings - failures), "\(writes) writes")
            #expect(stage.count("failed") == Int64(failures), "\(writes) writes")
        }
    }

    @Test func `pods that a dead controller left uncounted are confirmed by the API server`() {
        let status: JSON = ["uncountedTerminatedPods": ["succeeded": ["uid-1"]]]
        let stage = JobStage([:], status: status)
        #expect(JobPlan.needsConfirmation(stage.job, pods: []))
        #expect(!JobPlan.needsConfirmation(JobStage([:]).job, pods: []))
    }

    @Test func `pods are named in the status only while the API server still has their finalizers`() {
        var stage = JobStage(["completions": 2, "parallelism": 2])
        stage.round()
        for pod in stage.running { stage.end(pod.name) }
        let changes = JobPlan.changes(stage.job, pods: stage.views, now: stage.now)
        #expect(
            changes.summaries.prefix(3) == [
                "many [require held pods j-1, require held pods j-2]", "update jobs j/status",
                "many [patch pods j-1, patch pods j-2]"
            ])
    }

    @Test func `after a failure the next pod waits, longer each time`() {
        var stage = JobStage(["backoffLimit": 9])
        for pause: Int64 in [10, 20, 40] {
            stage.round()
            stage.end(stage.running[0].name, code: 1)
            stage.round()
            #expect(stage.running.isEmpty)
            let rest = JobPlan.changes(stage.job, pods: stage.views, now: stage.now)
            #expect(rest.summaries == ["again \((pause - 1) * 1000)"])
            stage.now += (pause - 1) * second
        }
        #expect(stage.count("failed") == 3)
    }

    @Test func `a node whose clock is an hour ahead does not delay the next pod by an hour`() {
        var stage = JobStage(["backoffLimit": 9])
        stage.round()
        stage.now += 3600 * second
        stage.end(stage.running[0].name, code: 1)
        stage.now -= 3600 * second
        stage.round()
        #expect(stage.running.isEmpty)
        stage.now += 10 * second
        stage.round()
        #expect(stage.running.count == 1)
    }

    @Test func `a job fails at its limit and takes its running pods along`() {
        var stage = JobStage(["completions": 3, "parallelism": 3, "backoffLimit": 0])
        stage.round()
        stage.end(stage.running[0].name, code: 1)
        stage.round()
        #expect(stage.condition("FailureTarget")?["reason"] == "BackoffLimitExceeded")
        stage.round()
        #expect(stage.condition("Failed")?["message"] == "Job has reached the specified backoff limit")
        #expect(stage.count("failed") == 3)
        #expect(stage.count("active") == 0)
        #expect(stage.running.isEmpty)
        #expect(stage.events == ["BackoffLimitExceeded: Job has reached the specified backoff limit"])
    }

    @Test func `a deadline ends a job, a suspended one has none`() {
        var stage = JobStage(["activeDeadlineSeconds": 5])
        stage.round()
        #expect(JobPlan.changes(stage.job, pods: stage.views, now: stage.now).summaries == ["again 5000"])
        stage.job["spec", "suspend"] = true
        stage.now += 60 * second
        stage.round()
        #expect(stage.condition("Suspended")?["status"] == "True")
        #expect(stage.status["startTime"] == nil)
        #expect(stage.running.isEmpty)
        #expect(stage.count("failed") == 0)
        stage.job["spec", "suspend"] = false
        stage.round()
        #expect(stage.condition("Suspended")?["status"] == "False")
        #expect(stage.running.count == 1)
        stage.now += 6 * second
        stage.round()
        stage.round()
        #expect(stage.condition("Failed")?["reason"] == "DeadlineExceeded")
        #expect(stage.events.prefix(2) == ["Suspended: Job suspended", "Resumed: Job resumed"])
    }

    @Test(arguments: [(Int64(0), "succeeded"), (1, "failed")])
    func `a surplus pod that was not deleted is counted once`(code: Int64, counter: String) {
        var stage = JobStage(["completions": 2])
        stage.round()
        stage.job["spec", "suspend"] = true
        stage.writesLeft = 1
        let hasSurvived = stage.round()
        #expect(!hasSurvived)
        #expect(stage.running.map(\.finalizers) == [[]])
        stage.writesLeft = nil
        stage.end("j-1", code: code)
        for _ in 0..<4 { stage.round() }
        #expect(stage.count(counter) == 1)
        #expect(stage.pods["j-1"]?.finalizers == [])
        #expect(stage.pods["j-1"]?.annotations.isEmpty == true)
    }

    @Test func `a pod that is still surplus gets only its deletion again`() {
        var stage = JobStage(["completions": 2])
        stage.round()
        stage.job["spec", "suspend"] = true
        stage.writesLeft = 1
        stage.round()
        stage.writesLeft = 1
        stage.round()
        #expect(stage.pods.isEmpty)
    }

    @Test func `a pod failure policy ignores disruptions and fails the job for a fatal code`() {
        let rules: JSON = [
            ["action": "Ignore", "onPodConditions": [["type": "DisruptionTarget", "status": "True"]]],
            ["action": "FailJob", "onExitCodes": ["operator": "In", "values": [42]]]
        ]
        var stage = JobStage(["backoffLimit": 0, "podFailurePolicy": ["rules": rules]])
        stage.round()
        stage.end(stage.running[0].name, code: 137)
        stage.pods["j-1"]?["status", "conditions"] = [["type": "DisruptionTarget", "status": "True"]]
        stage.round()
        stage.now += 60 * second
        stage.round()
        #expect(stage.count("failed") == 0)
        #expect(stage.running.map(\.name) == ["j-2"])
        stage.end("j-2", code: 42)
        stage.round()
        stage.round()
        let message = "Container c for pod default/j-2 failed with exit code 42 matching FailJob rule at index 1"
        #expect(stage.condition("Failed")?["reason"] == "PodFailurePolicy")
        #expect(stage.condition("Failed")?["message"]?.string == message)
        #expect(stage.count("failed") == 1)
    }

    @Test func `an ending pod is replaced at once, or only when it has ended`() {
        for (policy, count) in [("TerminatingOrFailed", 1), ("Failed", 0)] {
            var stage = JobStage(["podReplacementPolicy": .string(policy)])
            stage.round()
            stage.pods["j-1"]?["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(stage.now))
            stage.now += 60 * second
            stage.round()
            #expect(stage.pods.values.count { !$0.isBeingDeleted } == count, "\(policy)")
        }
    }

    @Test func `a job without a number of completions ends when one pod succeeded and none runs`() {
        var stage = JobStage(["completions": .null, "parallelism": 2])
        stage.round()
        stage.end("j-1")
        stage.round()
        #expect(stage.condition("Complete") == nil)
        #expect(stage.running.map(\.name) == ["j-2"])
        stage.end("j-2", code: 1)
        stage.round()
        #expect(stage.condition("Complete")?["status"] == "True")
    }

    @Test func `a job of another controller is left alone`() {
        let stage = JobStage(["managedBy": "example.com/queue"])
        #expect(JobPlan.changes(stage.job, pods: [], now: epoch).isEmpty)
    }

    @Test func `a finished job goes when its time is over`() {
        let ended: JSON = [
            "type": "Complete", "status": "True", "lastTransitionTime": .string(Timestamp.seconds(epoch))
        ]
        let stage = JobStage(["ttlSecondsAfterFinished": 60], status: ["conditions": [ended]])
        #expect(FinishedJobPlan.changes(stage.job, now: epoch + 10 * second).summaries == ["again 50000"])
        guard case .delete(.jobs, _, let options)? = FinishedJobPlan.changes(stage.job, now: epoch + 60 * second).first
        else {
            Issue.record("the job stays")
            return
        }
        #expect(options == DeleteOptions(propagationPolicy: "Foreground", uid: "job-uid", resourceVersion: "3"))
    }
}

@Suite struct IndexedJobTests {
    private func stage(_ spec: JSON) -> JobStage {
        var all: JSON = ["completionMode": "Indexed", "completions": 4, "parallelism": 4]
        for member in spec.object ?? [:] { all[member.key] = member.value }
        return JobStage(all)
    }

    private func pod(_ stage: JobStage, _ index: Int) -> String {
        stage.running.first { $0.labels["batch.kubernetes.io/job-completion-index"] == "\(index)" }?.name ?? ""
    }

    @Test func `each index has its pod, which knows it`() throws {
        var stage = stage(["completions": 12, "parallelism": 3])
        stage.round()
        let pod = try #require(stage.running.last)
        #expect(pod["metadata", "generateName"] == "j-2-")
        #expect(pod["spec", "hostname"] == "j-2")
        #expect(pod.annotations["batch.kubernetes.io/job-completion-index"] == "2")
        #expect(pod["spec", "containers"]?[0]?["env"]?[0]?["name"] == "JOB_COMPLETION_INDEX")
        for index in [0, 2] { stage.end(self.pod(stage, index)) }
        stage.round()
        #expect(stage.status["completedIndexes"] == "0,2")
        #expect(Set(stage.running.compactMap { $0["spec", "hostname"]?.string }) == ["j-1", "j-3", "j-4"])
    }

    @Test func `each index fails at its own limit, the others go on`() {
        var stage = stage(["backoffLimitPerIndex": 1, "backoffLimit": 2_147_483_647])
        stage.round()
        stage.end(pod(stage, 1), code: 1)
        stage.round()
        // The failed pod waits for its successor, which takes over the count.
        #expect(stage.pods.values.first { $0["status", "phase"] == "Failed" }?.finalizers == [JobPlan.finalizer])
        stage.now += 60 * second
        stage.round()
        let retried = stage.pods[pod(stage, 1)]
        #expect(retried?.annotations["batch.kubernetes.io/job-index-failure-count"] == "1")
        stage.end(pod(stage, 1), code: 1)
        for index in [0, 2, 3] { stage.end(pod(stage, index)) }
        for _ in 0..<3 { stage.round() }
        #expect(stage.status["failedIndexes"] == "1")
        #expect(stage.status["completedIndexes"] == "0,2,3")
        #expect(stage.condition("Failed")?["reason"] == "FailedIndexes")
        #expect(stage.count("failed") == 2)
    }

    @Test func `a success policy ends a job early`() {
        var stage = stage(["successPolicy": ["rules": [["succeededIndexes": "1-3", "succeededCount": 2]]]])
        stage.round()
        stage.end(pod(stage, 0))
        stage.round()
        #expect(stage.condition("SuccessCriteriaMet") == nil)
        for index in [1, 3] { stage.end(pod(stage, index)) }
        stage.round()
        stage.round()
        #expect(stage.condition("Complete")?["reason"] == "SuccessPolicy")
        #expect(stage.condition("Complete")?["message"] == "Matched rules at index 0")
        #expect(stage.count("failed") == 0)
        #expect(stage.running.isEmpty)
    }

    @Test func `a pod whose index is taken or beyond the end goes`() {
        var stage = stage([:])
        stage.round()
        var double = stage.pods[pod(stage, 2)] ?? [:]
        double["metadata", "name"] = "double"
        double["metadata", "uid"] = "double"
        stage.pods["double"] = double
        stage.round()
        #expect(stage.running.count == 4)
        stage.job["spec", "completions"] = 2
        stage.job["spec", "parallelism"] = 2
        stage.round()
        #expect(stage.running.compactMap { $0["spec", "hostname"]?.string } == ["j-0", "j-1"])
        #expect(stage.count("failed") == 0)
    }
}
