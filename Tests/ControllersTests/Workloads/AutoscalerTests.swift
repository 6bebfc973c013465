import API
import Controllers
import Testing

private func autoscaler(_ spec: JSON = [:]) -> JSON {
    var all: JSON = ["minReplicas": 1, "maxReplicas": 10]
    for member in spec.object ?? [:] { all[member.key] = member.value }
    return [
        "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler",
        "metadata": ["name": "h", "namespace": "default", "uid": "h"], "spec": all
    ]
}

private func target(_ replicas: Int64) -> ScaleTarget {
    ScaleTarget(resource: .deployments, name: "web", replicas: replicas, selector: "app=web")
}

private func metric(_ replicas: Int64) -> MetricOutcome {
    MetricOutcome(
        .success(ReplicaProposal(replicas: replicas, percent: 90, amount: 90)), status: ["type": "Resource"],
        title: "cpu resource", reason: "FailedGetResourceMetric")
}

private func condition(_ changes: [Change], _ type: String) -> JSON? {
    changes.updated(.horizontalPodAutoscalers, "status")?["status", "conditions"]?.elements
        .first { $0["type"]?.string == type }
}

/// The size that the changes give the target.
private func size(_ changes: [Change]) -> Int64? {
    for case .patch(.deployments, _, "scale", _, let patch) in changes { return patch["spec", "replicas"]?.int }
    return nil
}

extension AutoscalerPlan {
    /// The whole look, with a write of the new size that succeeds.
    fileprivate mutating func changes(
        _ target: ScaleTarget, _ metrics: [MetricOutcome], _ pace: inout ScalingHistory, at now: Int64 = epoch
    ) -> [Change] {
        guard let rescale = decide(target, .success(metrics), &pace) else { return finish(nil) }
        pace.recordScale(from: target.replicas, to: rescale.replicas, now: now)
        return scale(rescale) + finish(rescale)
    }
}

@Suite struct AutoscalerTests {
    private func scale(
        _ spec: JSON = [:], from current: Int64, wanted: Int64, _ pace: inout ScalingHistory, at now: Int64
    )
        -> [Change]
    {
        var plan = AutoscalerPlan(autoscaler(spec), now: now)
        return plan.changes(target(current), [metric(wanted)], &pace, at: now)
    }

    @Test func `a target grows at most to double its size at a time, and shrinks only after five quiet minutes`() {
        var pace = ScalingHistory()
        #expect(size(scale(from: 3, wanted: 9, &pace, at: epoch)) == 6)
        #expect(size(scale(from: 6, wanted: 9, &pace, at: epoch + 15 * second)) == 9)
        let early = scale(from: 9, wanted: 2, &pace, at: epoch + 60 * second)
        #expect(size(early) == nil)
        #expect(condition(early, "AbleToScale")?["reason"] == "ScaleDownStabilized")
        let late = scale(from: 9, wanted: 2, &pace, at: epoch + 400 * second)
        #expect(size(late) == 2)
        #expect(late.summaries.last == "event SuccessfulRescale: New size: 2; reason: All metrics below target")
    }

    @Test func `policies limit the change in each period`() {
        let behavior: JSON = [
            "scaleUp": ["policies": [["type": "Pods", "value": 2, "periodSeconds": 60]], "selectPolicy": "Max"],
            "scaleDown": [
                "stabilizationWindowSeconds": 0, "selectPolicy": "Min",
                "policies": [
                    ["type": "Percent", "value": 50, "periodSeconds": 60],
                    ["type": "Pods", "value": 1, "periodSeconds": 60]
                ]
            ]
        ]
        var pace = ScalingHistory()
        #expect(size(scale(["behavior": behavior], from: 2, wanted: 9, &pace, at: epoch)) == 4)
        let held = scale(["behavior": behavior], from: 4, wanted: 9, &pace, at: epoch + 15 * second)
        #expect(size(held) == nil)
        #expect(condition(held, "ScalingLimited")?["reason"] == "ScaleUpLimit")
        #expect(size(scale(["behavior": behavior], from: 4, wanted: 9, &pace, at: epoch + 61 * second)) == 6)
        #expect(size(scale(["behavior": behavior], from: 6, wanted: 1, &pace, at: epoch + 200 * second)) == 5)
    }

    @Test func `limits hold without metrics, and a target of zero is left alone`() {
        var pace = ScalingHistory()
        var plan = AutoscalerPlan(autoscaler(["minReplicas": 3]), now: epoch)
        #expect(!plan.needsMetrics(target(1)))
        #expect(size(plan.changes(target(1), [], &pace)) == 3)
        plan = AutoscalerPlan(autoscaler(), now: epoch)
        let off = plan.changes(target(0), [], &pace)
        #expect(size(off) == nil)
        #expect(condition(off, "ScalingActive")?["reason"] == "ScalingDisabled")
    }

    @Test func `a metric that cannot be read is a condition, and nothing is scaled down`() {
        var pace = ScalingHistory()
        let failure = MetricOutcome(
            .failure(ReplicaCalculator.Failure(message: "not served")), status: ["type": ""], title: "",
            reason: "FailedGetResourceMetric")
        var plan = AutoscalerPlan(autoscaler(), now: epoch)
        let changes = plan.changes(target(4), [failure, metric(2)], &pace)
        #expect(size(changes) == nil)
        #expect(condition(changes, "ScalingActive")?["status"] == "False")
        #expect(
            condition(changes, "ScalingActive")?["message"]
                == "the HPA was unable to compute the replica count: not served")
        plan = AutoscalerPlan(autoscaler(), now: epoch)
        #expect(size(plan.changes(target(4), [failure, metric(6)], &pace)) == 6)
    }

    @Test func `a refused write of the size is told, and the size stays as it was`() {
        var pace = ScalingHistory()
        var plan = AutoscalerPlan(autoscaler(), now: epoch)
        let rescale = plan.decide(target(4), .success([metric(6)]), &pace)
        #expect(rescale == Rescale(replicas: 6, reason: "cpu resource above target"))
        let changes = plan.finish(rescale, refusal: Status.badRequest("no"))
        #expect(condition(changes, "AbleToScale")?["reason"] == "FailedUpdateScale")
        #expect(
            changes.summaries.last
                == "event FailedRescale: New size: 6; reason: cpu resource above target; error: no")
        #expect(changes.updated(.horizontalPodAutoscalers, "status")?["status", "lastScaleTime"] == nil)
    }

    @Test func `pods that two autoscalers select are not scaled by either`() throws {
        let others = ["default/other": try LabelSelector("app=web"), "default/far": try LabelSelector("app=far")]
        let fault = #expect(throws: SelectorError.self) {
            try PodSelection.check([pod("a")], of: "default/h", target(2), others: others)
        }
        let text = "pods by selector app=web are controlled by multiple HPAs: [default/h default/other]"
        #expect(fault?.message == text)
        var pace = ScalingHistory()
        var plan = AutoscalerPlan(autoscaler(), now: epoch)
        #expect(plan.decide(target(2), .failure(try #require(fault)), &pace) == nil)
        #expect(condition(plan.finish(nil), "ScalingActive")?["reason"] == "AmbiguousSelector")
        let unnamed = ScaleTarget(resource: .deployments, name: "web", replicas: 1, selector: "")
        let missing = #expect(throws: SelectorError.self) { try PodSelection.selector(of: unnamed) }
        #expect(missing?.event == "SelectorRequired")
    }
}

@Suite struct ReplicaCalculatorTests {
    private func pods(_ count: Int, ready: Int? = nil) -> [JSON] {
        (0..<count).map { i in
            var status = readyStatus("10.0.0.1", since: epoch - 1000 * second, ready: i < ready ?? count)
            status["startTime"] = .string(Timestamp.seconds(epoch - 1000 * second))
            return pod("p\(i)", cpu: "100m", status: status)
        }
    }

    private func usage(_ amounts: [Int64]) -> [String: PodUsage] {
        Dictionary(
            amounts.enumerated().map { ("p\($0)", PodUsage(amount: $1, time: epoch, windowMilliseconds: 30_000)) },
            uniquingKeysWith: { $1 })
    }

    private func wanted(_ pods: [JSON], _ amounts: [Int64], target: Int64 = 50) throws -> Int64 {
        try ReplicaCalculator(pods: pods, current: Int64(pods.count), now: epoch)
            .utilization(usage(amounts), "cpu", container: "", target: target).replicas
    }

    @Test func `the ratio of use and target gives the size, small deviations change nothing`() throws {
        #expect(try wanted(pods(2), [100, 100]) == 4)
        #expect(try wanted(pods(4), [10, 10, 10, 10]) == 1)
        #expect(try wanted(pods(2), [52, 52]) == 2)
    }

    @Test func `a pod without a measurement never reverses the direction of scaling`() throws {
        #expect(try wanted(pods(3), [90, 90]) == 4)
        #expect(try wanted(pods(3), [20, 20]) == 3)
    }

    @Test func `pods that ask for nothing, or are not there, are a clear failure`() {
        var bare = pods(1)
        bare[0]["spec", "containers"] = [["name": "c"]]
        let missing = #expect(throws: ReplicaCalculator.Failure.self) { try wanted(bare, [10]) }
        #expect(missing?.message == "missing request for cpu in container c of Pod p0")
        let none = #expect(throws: ReplicaCalculator.Failure.self) { try wanted([], []) }
        #expect(none?.message == "no pods returned by selector while calculating replica count")
    }

    @Test func `an average amount is a target too`() throws {
        let proposal = try ReplicaCalculator(pods: pods(2), current: 2, now: epoch)
            .average(usage([300, 100]), "memory", target: 100)
        #expect(proposal == ReplicaProposal(replicas: 4, amount: 200))
    }
    @Test func `a starting pod does not count as idle when there is too much to do`() throws {
        var all = pods(3)
        // Ready for less than the measured period, within the first five minutes.
        all[2]["status", "startTime"] = .string(Timestamp.seconds(epoch - 40 * second))
        all[2]["status", "conditions"] = readyStatus("10.0.0.1", since: epoch - 10 * second)["conditions"]
        // Two pods at 200 % of the target would be four; with the third at zero the ratio is 1.33.
        #expect(try wanted(all, [100, 100, 100]) == 4)
        // Less to do: the starting pod is left out.
        #expect(try wanted(all, [10, 10, 100]) == 1)
        let first = #expect(throws: ReplicaCalculator.Failure.self) { try wanted([all[2]], []) }
        #expect(first?.message == "did not receive metrics for targeted pods (pods might be unready)")
    }

    @Test func `figures of whole services are shared by the ready pods, or by all that exist`() throws {
        let calculator = ReplicaCalculator(pods: pods(4, ready: 3), current: 4, now: epoch)
        #expect(try calculator.total(2000, target: 1000) == ReplicaProposal(replicas: 6, amount: 2000))
        #expect(try calculator.total(1050, target: 1000) == ReplicaProposal(replicas: 4, amount: 1050))
        #expect(calculator.share(of: 10_001, running: 4, target: 1000) == ReplicaProposal(replicas: 11, amount: 2501))
        #expect(calculator.share(of: 4100, running: 4, target: 1000) == ReplicaProposal(replicas: 4, amount: 1025))
    }

    @Test func `extreme figures give extreme sizes, no trap`() throws {
        let calculator = ReplicaCalculator(pods: pods(2), current: 2, now: epoch)
        #expect(try calculator.total(.max, target: 1).replicas == Int64(Int32.max))
        #expect(try calculator.total(.min, target: 1).replicas == 0)
        #expect(calculator.share(of: .max, running: 0, target: 1).replicas == Int64(Int32.max))
        #expect(try calculator.average(usage([.max, .max]), "", target: 1).replicas == Int64(Int32.max))
        #expect(try wanted(pods(2), [.max, .max], target: 1) > 2)
        #expect(try wanted(pods(3), [1, 1], target: .max) == 1)
    }
}
