// The requests of a pod, and its QoS class: the rules that API server, scheduler and kubelet share.
import API
import Testing

struct PodResourceTests {
    private func container(_ requests: JSON, _ limits: JSON = [:], _ more: JSON = [:]) -> JSON {
        var container: JSON = ["name": "c", "resources": ["requests": requests, "limits": limits]]
        for member in more.object ?? [:] { container[member.key] = member.value }
        return container
    }

    @Test func `an init container needs its amount beside the sidecars before it only`() {
        let spec: JSON = [
            "initContainers": [
                container(["cpu": "500m"], [:], ["restartPolicy": "Always"]), container(["cpu": "3"]),
                container(["cpu": "1"], [:], ["restartPolicy": "Always"])
            ],
            "containers": [container(["cpu": "1", "memory": "1Gi"])]
        ]
        #expect(PodResources.containerTotals(spec, "requests").milliCPU == 3500)
        #expect(PodResources.effectiveAmounts(spec, "requests").memoryBytes == 1 << 30)
    }

    @Test func `amounts are rounded up once, after they have been added up`() {
        let spec: JSON = ["containers": [container(["memory": "1500m"]), container(["memory": "1500m"])]]
        #expect(PodResources.effectiveAmounts(spec, "requests").memoryBytes == 3)
    }

    @Test func `the pod's own amounts stand for its containers', and overhead comes on top`() {
        var spec: JSON = [
            "containers": [container(["cpu": "1", "ephemeral-storage": "1"], ["cpu": "2", "memory": "0"])],
            "resources": ["requests": ["cpu": "4", "ephemeral-storage": "9"]],
            "overhead": ["cpu": "250m", "memory": "64Mi"]
        ]
        let requests = PodResources.effectiveAmounts(spec, "requests")
        #expect(requests.milliCPU == 4250 && requests.memoryBytes == 64 << 20 && requests.storageBytes == 1)
        #expect(PodResources.effectiveAmounts(spec, "requests", withOverhead: false).milliCPU == 4000)
        // Overhead alone makes no limit.
        #expect(
            PodResources.effectiveAmounts(spec, "limits").byName.mapValues(\.text) == ["cpu": "2250m", "memory": "0"])
        spec["resources"] = .none
        #expect(PodResources.effectiveAmounts(spec, "requests").milliCPU == 1250)
    }

    @Test(arguments: [
        // Columns: asked by the spec, promised by the node, in place, the condition's reason, the sum.
        ("1", "1", "1", "", 1000), ("2", "1", "1", "Deferred", 2000), ("1", "2", "2", "", 2000),
        ("1", "1", "2", "", 2000), ("8", "1", "1", "Infeasible", 1000)
    ])
    func `a pod holds the most of what it asks for, was promised and has, unless the node can never grant it`(
        _ wanted: String, _ promised: String, _ inPlace: String, _ reason: String, _ milliCPU: Int64
    ) {
        var pod: JSON = [
            "spec": ["containers": [container(["cpu": .string(wanted)])]],
            "status": [
                "allocatedResources": ["cpu": .string(promised)],
                "resources": ["requests": ["cpu": .string(inPlace)]]
            ]
        ]
        if !reason.isEmpty {
            pod["status", "conditions"] = [["type": "PodResizePending", "status": "True", "reason": .string(reason)]]
        }
        #expect(PodResources.occupiedAmounts(pod).milliCPU == milliCPU)
        pod["status"] = .none
        #expect(PodResources.occupiedAmounts(pod).cpu == Quantity(wanted))
    }

    private static let whole: JSON = ["cpu": "1", "memory": "1Gi"]

    /// Requests and limits of each container, and the class.
    private static let classes: [(containers: JSON, name: String)] = [
        ([[whole, whole]], "Guaranteed"), ([[[:], [:]]], "BestEffort"), ([[["cpu": "0"], [:]]], "BestEffort"),
        ([[whole, whole], [[:], [:]]], "Burstable"), ([[["cpu": "1"], whole]], "Burstable"),
        // A request of 0 is none, and does not match its limit.
        ([[["cpu": "0", "memory": "1Gi"], whole]], "Burstable"),
        ([[["cpu": "1000m", "memory": "1024Mi"], whole]], "Guaranteed"),
        ([[[:], ["example.com/card": "1"]]], "BestEffort")
    ]

    @Test(arguments: classes)
    func `the class follows from requests and limits`(_ containers: JSON, _ name: String) {
        let all = containers.elements.map { container($0[0] ?? .null, $0[1] ?? .null) }
        let spec: JSON = ["containers": .array(all)]
        #expect(QualityOfService.of(spec).rawValue == name)
        #expect(QualityOfService.of(pod: ["spec": spec, "status": ["qosClass": "Burstable"]]) == .burstable)
    }

    @Test func `amounts of the pod itself decide alone about its class`() {
        var spec: JSON = ["containers": [container([:])], "resources": ["requests": Self.whole, "limits": Self.whole]]
        #expect(QualityOfService.of(spec) == .guaranteed)
        spec["resources"] = ["requests": Self.whole]
        #expect(QualityOfService.of(spec) == .burstable)
    }
}
