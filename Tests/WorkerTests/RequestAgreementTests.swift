// Scheduler and kubelet count the requests of a pod alike: else a kubelet would refuse pods after they were bound.
import API
import Pods
import Scheduler
import Testing

private struct Dice: RandomNumberGenerator {
    var state: UInt64
    mutating func next() -> UInt64 {
        state = state &* 6_364_136_223_846_793_005 &+ 1_442_695_040_888_963_407
        return state ^ (state >> 33)
    }
}

/// Any pod: init containers, sidecars, overhead, amounts of its own.
private struct AnyPod {
    private static let names = ["cpu", "memory", "ephemeral-storage", "hugepages-2Mi", "example.com/card"]
    private static let texts = ["0", "1", "2.5", "100m", "333m", "1500m", "64Mi", "1.5Gi", "3e2", "7M", "100u"]
    var dice: Dice

    mutating func flip() -> Bool { Bool.random(using: &dice) }

    mutating func amounts() -> JSON {
        var amounts: JSON = [:]
        for name in Self.names where flip() {
            amounts[name] = .string(Self.texts.randomElement(using: &dice) ?? "1")
        }
        return amounts
    }

    mutating func containers(_ prefix: String) -> JSON {
        .array(
            (0..<Int.random(in: 0...3, using: &dice)).map { number in
                var container: JSON = ["name": .string("\(prefix)\(number)"), "resources": ["requests": amounts()]]
                if flip() { container["resources", "limits"] = amounts() }
                if prefix == "i" && flip() { container["restartPolicy"] = "Always" }
                return container
            })
    }

    mutating func make() -> JSON {
        var spec: JSON = ["initContainers": containers("i"), "containers": containers("c")]
        if flip() { spec["overhead"] = amounts() }
        if flip() { spec["resources"] = ["requests": amounts(), "limits": amounts()] }
        return ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p", "namespace": "n"], "spec": spec]
    }

    /// The same pod with other amounts.
    mutating func resized(_ pod: JSON) -> JSON {
        var pod = pod
        for list in ["initContainers", "containers"] {
            pod["spec", list] = .array(
                (pod["spec", list]?.elements ?? []).map { container in
                    var container = container
                    container["resources", "requests"] = amounts()
                    return container
                })
        }
        return pod
    }
}

struct RequestAgreementTests {
    /// CPU in thousandths, memory, disk and huge pages in bytes.
    private func scheduled(_ pod: JSON) -> [Int64] {
        let requests = SchedulingPod(pod).requests
        return [
            requests.milliCPU, requests.memory, requests.ephemeralStorage, requests.extended["hugepages-2Mi"] ?? 0
        ]
    }

    private func admitted(_ pod: JSON) -> [Int64] {
        let requests = PodRequests(pod)
        return [
            requests.milliCPU, requests.memoryBytes, requests.storageBytes, requests.hugePages["hugepages-2Mi"] ?? 0
        ]
    }

    @Test func `scheduler and kubelet count every pod alike`() {
        let schema = SchemaTable()
        for seed in 1...500 as ClosedRange<UInt64> {
            var any = AnyPod(dice: Dice(state: seed))
            var pod = any.make()
            #expect(scheduled(pod) == admitted(pod), "seed \(seed): \(pod.text)")
            schema.applyDefaults(&pod, as: GroupVersionKind("", "v1", "Pod"))
            #expect(scheduled(pod) == admitted(pod), "seed \(seed), with defaults: \(pod.text)")
        }
    }

    @Test func `while a resize waits, the scheduler keeps free what the kubelet counts and what it may grant`() {
        for seed in 1...500 as ClosedRange<UInt64> {
            var any = AnyPod(dice: Dice(state: seed))
            let promised = any.make()
            var wanted = any.resized(promised)
            wanted["status"] = PodLife(pod: promised, hostIPs: [], now: 0).status(previous: [:], now: 0)
            let most = zip(admitted(promised), admitted(wanted)).map { max($0, $1) }
            #expect(scheduled(wanted) == most, "seed \(seed): \(wanted.text)")
        }
    }
}
