// Extreme numbers in users' objects must neither trap nor wrap around.
import API
import Controllers
import Testing

@Suite struct ExtremeNumberTests {
    @Test func `a terminating pod with the largest completion index does not stop its job`() {
        var stage = JobStage(["completionMode": "Indexed", "podReplacementPolicy": "Failed"])
        var stray = pod("stray", labels: ["job": "j"], status: ["phase": "Running"], owner: stage.job)
        stray["metadata", "annotations"] = ["batch.kubernetes.io/job-completion-index": "9223372036854775807"]
        stray["metadata", "deletionTimestamp"] = .string(Timestamp.seconds(epoch))
        stage.pods["stray"] = stray
        stage.job["spec", "completions"] = 3
        stage.job["spec", "parallelism"] = 2
        let changes = JobPlan.changes(stage.job, pods: stage.views, now: epoch)
        #expect(changes.created(.pods).count == 1)
    }

    @Test func `a job with the largest deadline does not fail at once`() {
        let stage = JobStage(["activeDeadlineSeconds": .int(Int64.max)])
        #expect(JobPlan.changes(stage.job, pods: [], now: epoch).created(.pods).count == 1)
    }

    @Test func `the largest percentage of surge lets a deployment create its pod`() {
        let deployment: JSON = [
            "apiVersion": "apps/v1", "kind": "Deployment",
            "metadata": ["name": "web", "namespace": "default", "uid": "d1", "generation": 1],
            "spec": [
                "replicas": 1, "selector": ["matchLabels": ["app": "web"]],
                "template": ["metadata": ["labels": ["app": "web"]]],
                "strategy": ["type": "RollingUpdate", "rollingUpdate": ["maxSurge": "9223372036854775807%"]]
            ]
        ]
        let sets = DeploymentPlan.changes(deployment, sets: [], pods: [:], now: epoch).created(.replicaSets)
        #expect(sets.first?["spec", "replicas"]?.int == 1)
    }

    @Test func `the largest scaling policy allows any size`() {
        for type in ["Pods", "Percent"] {
            let policy: JSON = ["type": .string(type), "value": .int(Int64.max), "periodSeconds": 60]
            let autoscaler: JSON = [
                "metadata": ["name": "h", "namespace": "default"],
                "spec": ["minReplicas": 1, "maxReplicas": 1000, "behavior": ["scaleUp": ["policies": [policy]]]]
            ]
            let target = ScaleTarget(resource: .deployments, name: "web", replicas: 200, selector: "app=web")
            let proposal = ReplicaProposal(replicas: 900, amount: 1)
            let metric = MetricOutcome(.success(proposal), status: [:], title: "cpu", reason: "Failed")
            var plan = AutoscalerPlan(autoscaler, now: epoch)
            var history = ScalingHistory()
            let rescale = plan.decide(target, .success([metric]), &history)
            #expect(rescale?.replicas == 900)
        }
    }

    @Test func `a negative number of uses of a token counts as none`() {
        func encoded(_ text: String) -> JSON { .string(Base64.encode(Array(text.utf8))) }
        let secret: JSON = ["data": ["tern-uses": encoded("-9223372036854775808"), "tern-used-by": encoded("a")]]
        #expect(TokenLimits(secret).text == "0 of 0 uses left")
    }
}
