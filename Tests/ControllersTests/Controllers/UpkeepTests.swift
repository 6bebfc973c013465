// The plans of the small controllers: tainted devices, zone hints, unused tokens, and the choice of controllers.
import API
import Controllers
import Testing

struct UpkeepTests {
    private func eviction(_ tolerations: JSON = [], effect: JSON = "NoExecute", newer: Bool = false) -> [String] {
        let result: JSON = ["driver": "d", "pool": "p", "device": "gpu", "tolerations": tolerations]
        let claim: JSON = [
            "status": ["allocation": ["devices": ["results": [result]]], "reservedFor": [["uid": "uid-a"]]]
        ]
        let taint: JSON = ["key": "hot", "effect": effect, "timeAdded": .string(Timestamp.seconds(epoch))]
        var slices: [JSON] = [["spec": ["devices": [["name": "gpu", "taints": [taint]]]]]]
        if newer { slices.append(["spec": ["pool": ["generation": 1], "devices": [["name": "gpu"]]]]) }
        let pods = ["a", "unreserved"].map { PodView(pod($0, on: "w1")) }
        let changes = DeviceEvictionPlan.changes(claim, pods: pods, now: epoch + 10 * second) {
            $0 == "d/p" ? slices.map(TaintedDevices.init) : []
        }
        return changes.compactMap(\.last?.summary)
    }

    @Test func `a device's NoExecute taint evicts its pods when their toleration ends`() {
        #expect(eviction() == ["delete pods a"])
        #expect(eviction(effect: "NoSchedule") == [] && eviction(newer: true) == [])
        var toleration: JSON = ["key": "hot", "operator": "Exists", "effect": "NoExecute"]
        #expect(eviction([toleration]) == [])
        toleration["tolerationSeconds"] = 30
        #expect(eviction([toleration]) == ["again 20000"])
        toleration["tolerationSeconds"] = -1
        #expect(eviction([toleration]) == ["delete pods a"])
    }

    @Test(arguments: [
        ("ab", "ab", "ab"), ("ab", "aaaa", "bbaa"), ("aab", "abb", "aab"), ("ab", "aab", ""), ("aa", "aa", "")
    ])
    func `zones get endpoints by their CPUs, or none if one would be overloaded`(
        nodes: String, pods: String, wanted: String
    ) {
        let hints = ZoneHints(
            nodes.map { NodeView(node("n", labels: ["topology.kubernetes.io/zone": .string("\($0)")])) })
        #expect(hints.assign(pods.map { "\($0)" })?.joined() ?? "" == wanted)
    }

    @Test func `a Service that a finalizer holds keeps its endpoints, and gets no new slice`() {
        var service: JSON = ["metadata": ["name": "web"], "spec": ["selector": ["app": "web"], "ports": [["port": 80]]]]
        let pods = [PodView(pod("a", on: "w1", status: readyStatus("10.0.0.1")))]
        func plan(_ made: [Change]) -> [Change] {
            EndpointSlicePlan.changes(
                service, pods: pods, slices: made.created(.endpointSlices), zones: [:], now: epoch)
                + EndpointsPlan.changes(service, pods: pods, existing: made.created(.endpoints).first, now: epoch)
        }
        let made = plan([])
        service["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        #expect(made.count == 2 && plan(made) == [] && plan([]) == [])
    }

    @Test func `a generated token that is unused becomes invalid, and is deleted a period later`() {
        func change(_ labels: JSON = [:], listed: JSON = "t", created: JSON = "2020-01-01T00:00:00Z") -> String? {
            let secret: JSON = ["metadata": ["name": "t", "creationTimestamp": created, "labels": labels]]
            let account: JSON = ["secrets": [["name": listed]]]
            return UnusedTokenPlan.change(secret, account: account, period: 365 * 86_400 * second, now: epoch)?.summary
        }
        let (used, invalid) = ("kubernetes.io/legacy-token-last-used", "kubernetes.io/legacy-token-invalid-since")
        #expect(change() == "update secrets t" && change([used: "2021-01-01"]) == "update secrets t")
        #expect(change([invalid: "2022-01-01"]) == "delete secrets t")
        let kept = [
            change(listed: "other"), change(created: "2025-01-01T00:00:00Z"), change([used: "2025-01-01"]),
            change([used: "1 May"]), change([invalid: "2025-01-01"])
        ]
        #expect(kept.allSatisfy { $0 == nil })
    }

    @Test func `controllers are chosen by either of their names, and the first mention decides`() throws {
        #expect(try ControllerChoice(["*", "-cronjob", "cronjob-controller"]).disabledLoops == ["cronjob-controller"])
        let kubeadm = try ControllerChoice(["*", "bootstrapsigner", "tokencleaner"])
        #expect(kubeadm.disabledLoops.isEmpty && kubeadm.missing.isEmpty)
        let only = try ControllerChoice(["deployment"]).disabledLoops
        #expect(only.contains("job-controller") && !only.contains("deployment-controller"))
        for word in ["-cron", "-", "--job", "-csrsigning"] {
            #expect(throws: ControllerChoice.Problem.self) { try ControllerChoice(["*", word]) }
        }
    }
}
