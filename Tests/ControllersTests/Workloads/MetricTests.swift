// Metrics of all types: from an entry of the spec and the figures to a size and an entry of the status.
import API
import Controllers
import Testing

@Suite struct MetricTests {
    private func judge(_ entry: JSON, _ measured: Measurement, running: Int64 = 2) throws -> MetricOutcome {
        let pods = (0..<2).map { pod("p\($0)", memory: "100Mi", status: readyStatus("10.0.0.1")) }
        let target = ScaleTarget(
            resource: .deployments, name: "web", replicas: 2, running: running, selector: "app=web")
        return MetricEvaluator(target, pods: pods, behavior: nil, now: epoch)
            .outcome(try #require(MetricSource(entry)), .success(measured))
    }

    private func usage(_ amount: Int64) -> Measurement {
        let one = PodUsage(amount: amount, time: epoch, windowMilliseconds: 10_000)
        return .pods(["p0": one, "p1": one])
    }

    @Test func `a resource is judged by requests or by an amount`() throws {
        let mebi: Int64 = 1 << 20
        let percent = try judge(
            [
                "type": "Resource",
                "resource": ["name": "memory", "target": ["type": "Utilization", "averageUtilization": 50]]
            ], usage(100 * mebi * 1000))
        #expect(try percent.proposal.get().replicas == 4)
        #expect(percent.title == "memory resource utilization (percentage of request)")
        #expect(
            percent.status == [
                "type": "Resource",
                "resource": ["current": ["averageUtilization": 100, "averageValue": "100Mi"], "name": "memory"]
            ])
        let amount = try judge(
            [
                "type": "ContainerResource",
                "containerResource": [
                    "name": "memory", "container": "c", "target": ["type": "AverageValue", "averageValue": "50Mi"]
                ]
            ], usage(75 * mebi * 1000))
        #expect(try amount.proposal.get().replicas == 3)
        #expect(amount.status["containerResource", "current"] == ["averageValue": "75Mi"])
        #expect(amount.title == "memory resource")
    }

    @Test func `figures of adapters are judged as a whole or for each pod`() throws {
        let metric: JSON = ["name": "queue", "selector": ["matchLabels": ["q": "a"]]]
        let pods = try judge(
            ["type": "Pods", "pods": ["metric": metric, "target": ["type": "AverageValue", "averageValue": "10"]]],
            usage(15_000))
        #expect(try pods.proposal.get().replicas == 3 && pods.title == "pods metric queue")
        #expect(pods.status["pods"] == ["current": ["averageValue": "15"], "metric": metric])
        let object = try judge(
            [
                "type": "Object",
                "object": [
                    "metric": metric, "describedObject": ["kind": "Service", "name": "s", "apiVersion": "v1"],
                    "target": ["type": "Value", "value": "100m"]
                ]
            ], .total(300))
        #expect(try object.proposal.get().replicas == 6 && object.title == "Service metric queue")
        #expect(object.status["object", "current"] == ["value": "300m"])
        let external = try judge(
            [
                "type": "External",
                "external": ["metric": metric, "target": ["type": "AverageValue", "averageValue": "30"]]
            ], .total(100_000))
        #expect(try external.proposal.get() == ReplicaProposal(replicas: 4, amount: 50_000))
        #expect(
            external.title
                == "external metric queue(&LabelSelector{MatchLabels:map[string]string{q: a,},"
                + "MatchExpressions:[]LabelSelectorRequirement{},})")
    }

    @Test func `a metric without figures has an empty status and says why`() throws {
        let target = ScaleTarget(resource: .deployments, name: "web", replicas: 2, selector: "app=web")
        let entry: JSON = [
            "type": "Resource", "resource": ["name": "cpu", "target": ["type": "Utilization", "averageUtilization": 50]]
        ]
        let outcome = MetricEvaluator(target, pods: [], behavior: nil, now: epoch)
            .outcome(try #require(MetricSource(entry)), .failure(ReplicaCalculator.Failure(message: "no answer")))
        #expect(outcome.status == ["type": ""] && outcome.reason == "FailedGetResourceMetric")
        let failure = #expect(throws: ReplicaCalculator.Failure.self) { try outcome.proposal.get() }
        #expect(failure?.message == "failed to get cpu utilization: no answer")
    }
}
