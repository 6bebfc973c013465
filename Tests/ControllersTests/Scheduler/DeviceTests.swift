// Devices for pods: which ones the scheduler chooses for claims, and when it finds none.
import API
import Scheduler
import Testing

/// A scheduler with two nodes, and the driver `gpu.example` with devices on them.
struct DeviceBench {
    var core = SchedulerCore()
    private var revision: Int64 = 10
    private var chance = NoChance()

    init(classes: [String: String] = ["gpu": "device.driver == 'gpu.example'"]) {
        for name in ["w1", "w2"] { core.apply(node: SchedulingNode(node(name)), now: 0) }
        for (name, selector) in classes {
            let tree: JSON = [
                "metadata": ["name": .string(name)], "spec": ["selectors": [["cel": ["expression": .string(selector)]]]]
            ]
            core.apply(deviceClass: name, SchedulingDeviceClass(tree), now: 0)
        }
    }

    /// The node's own pool, or with `place` one that several nodes reach.
    mutating func offer(_ pool: String, _ devices: [JSON], place: JSON? = nil, more: JSON = [:]) {
        revision += 1
        var spec: JSON = [
            "driver": "gpu.example", "pool": ["name": .string(pool), "generation": 1, "resourceSliceCount": 1],
            "devices": .array(devices)
        ]
        for member in (place ?? ["nodeName": .string(pool)]).object ?? [:] { spec[member.key] = member.value }
        for member in more.object ?? [:] { spec[member.key] = member.value }
        let slice: JSON = [
            "metadata": [
                "name": .string("slice-\(pool)"), "uid": .string(pool), "resourceVersion": .string("\(revision)")
            ], "spec": spec
        ]
        core.apply(slice: "slice-\(pool)", DeviceSlice(slice), now: 0)
    }

    /// A claim with one request, or with the given `devices`.
    mutating func claim(_ name: String, _ request: JSON = [:], devices: JSON? = nil, status: JSON = [:]) {
        revision += 1
        var exactly: JSON = ["deviceClassName": "gpu", "allocationMode": "ExactCount", "count": 1]
        for member in request.object ?? [:] { exactly[member.key] = member.value }
        let requests: JSON = ["requests": [["name": "r", "exactly": exactly]]]
        let metadata: JSON = [
            "name": .string(name), "namespace": "default", "uid": .string("claim-\(name)"),
            "resourceVersion": .string("\(revision)")
        ]
        let claim: JSON = ["metadata": metadata, "spec": ["devices": devices ?? requests], "status": status]
        core.apply(deviceClaim: DeviceClaim(claim), now: 0)
    }

    /// The next decision after a pod with these claims came.
    mutating func decide(_ name: String, _ claims: String...) -> Attempt? {
        let entries = claims.map { ["name": .string($0), "resourceClaimName": .string($0)] as JSON }
        core.apply(pod: SchedulingPod(pod(name, spec: ["resourceClaims": .array(entries)])), now: 0)
        return core.next(now: 0, using: &chance)
    }

    /// The devices of each claim of the next decision; nil: the pod has no node.
    mutating func devices(_ name: String, _ claims: String...) -> [[String]]? {
        let entries = claims.map { ["name": .string($0), "resourceClaimName": .string($0)] as JSON }
        core.apply(pod: SchedulingPod(pod(name, spec: ["resourceClaims": .array(entries)])), now: 0)
        guard let attempt = core.next(now: 0, using: &chance), case .bind = attempt.decision else { return nil }
        return attempt.devices.map { claim in
            (claim.allocation?["devices", "results"]?.elements ?? []).map { $0["device"]?.string ?? "" }
        }
    }
}

private func device(_ name: String, _ attributes: JSON = [:], _ more: JSON = [:]) -> JSON {
    var device: JSON = ["name": .string(name), "attributes": attributes]
    for member in more.object ?? [:] { device[member.key] = member.value }
    return device
}

private func text(_ decision: Decision?) -> String {
    switch decision {
    case .refuse(let message, _)?, .fail(let message)?: message
    default: ""
    }
}

@Suite struct DeviceTests {
    @Test func `a claim gets a device that matches class and request, and its pod the device's node`() throws {
        var bench = DeviceBench()
        bench.offer("w1", [device("small", ["memory": ["int": 8]])])
        bench.offer("w2", [device("big", ["memory": ["int": 80]])])
        let selector = "device.attributes['gpu.example'].memory >= 40"
        bench.claim("c", ["selectors": [["cel": ["expression": .string(selector)]]]])
        let decided = bench.decide("p", "c")
        let attempt = try #require(decided)
        #expect(attempt.decision == .bind(node: "w2"))
        let claimed = try #require(attempt.devices.first)
        #expect(claimed.key == "default/c")
        #expect(
            claimed.allocation?["devices", "results"] == [
                ["request": "r", "driver": "gpu.example", "pool": "w2", "device": "big"]
            ])
        #expect(
            claimed.allocation?["nodeSelector", "nodeSelectorTerms"] == [
                ["matchFields": [["key": "metadata.name", "operator": "In", "values": ["w2"]]]]
            ])
    }

    @Test func `a device in use is given to nobody else, and is free after its claim lost it`() {
        var bench = DeviceBench()
        bench.offer("w1", [device("a")])
        for name in ["c1", "c2"] { bench.claim(name) }
        #expect(bench.devices("p1", "c1") == [["a"]])
        let second = bench.decide("p2", "c2")
        let refusal = text(second?.decision)
        #expect(refusal.contains("0/2 nodes are available: 2 cannot allocate all claims."))
        let result: JSON = ["request": "r", "driver": "gpu.example", "pool": "w1", "device": "a"]
        bench.claim("c1", status: ["allocation": ["devices": ["results": [result]]]])
        var chance = NoChance()
        #expect(bench.core.next(now: 60_000, using: &chance) == nil)
        bench.claim("c1")
        #expect(bench.core.next(now: 60_000, using: &chance)?.decision == .bind(node: "w1"))
    }

    @Test func `a request for several devices, or for all, gets them from one node`() {
        var bench = DeviceBench()
        bench.offer("w1", [device("a")])
        bench.offer("w2", [device("b"), device("c"), device("d")])
        bench.claim("two", ["count": 2])
        #expect(bench.devices("p1", "two") == [["b", "c"]])
        bench.claim("all", ["allocationMode": "All"])
        // One of the devices of w2 is free, but not all are.
        #expect(bench.devices("p2", "all") == [["a"]])
    }

    @Test func `constraints bind the devices of several requests together`() {
        func devices(_ constraint: String) -> JSON {
            [
                "requests": .array(
                    ["x", "y"].map { ["name": .string($0), "exactly": ["deviceClassName": "gpu", "count": 1]] }),
                "constraints": [.object(["requests": ["x", "y"], constraint: "gpu.example/socket"])]
            ]
        }
        for (constraint, expected) in [("matchAttribute", ["a", "c"]), ("distinctAttribute", ["a", "b"])] {
            var bench = DeviceBench()
            bench.offer(
                "w1",
                [
                    device("a", ["socket": ["int": 0]]), device("b", ["socket": ["int": 1]]),
                    device("c", ["socket": ["int": 0]])
                ])
            bench.claim("c", devices: devices(constraint))
            #expect(bench.devices("p", "c") == [expected], "\(constraint)")
        }
    }

    @Test func `the first alternative that can be served counts, and nodes with better ones are preferred`() {
        var bench = DeviceBench(classes: ["big": "device.attributes['gpu.example'].size == 'big'", "any": "true"])
        bench.offer("w1", [device("s1", ["size": ["string": "small"]])])
        bench.offer("w2", [device("b1", ["size": ["string": "big"]]), device("s2", ["size": ["string": "small"]])])
        let list: JSON = [
            "requests": [
                [
                    "name": "r",
                    "firstAvailable": [
                        ["name": "best", "deviceClassName": "big", "count": 1],
                        ["name": "rest", "deviceClassName": "any", "count": 1]
                    ]
                ]
            ]
        ]
        bench.claim("c1", devices: list)
        bench.claim("c2", devices: list)
        #expect(bench.devices("p1", "c1") == [["b1"]])
        let second = bench.decide("p2", "c2")
        #expect(second?.devices.first?.allocation?["devices", "results"]?[0]?["request"] == "r/rest")
    }

    @Test func `admin access gets devices that others use, and leaves them free`() {
        var bench = DeviceBench()
        bench.offer("w1", [device("a")])
        bench.claim("normal")
        bench.claim("watcher", ["adminAccess": true, "allocationMode": "All", "count": .null])
        #expect(bench.devices("p1", "watcher") == [["a"]])
        #expect(bench.devices("p2", "normal") == [["a"]])
    }

    @Test func `a tainted device needs a toleration`() {
        var bench = DeviceBench()
        bench.offer("w1", [device("a", [:], ["taints": [["key": "broken", "effect": "NoSchedule"]]])])
        bench.claim("c1")
        bench.claim("c2", ["tolerations": [["key": "broken", "operator": "Exists"]]])
        #expect(bench.devices("p1", "c1") == nil)
        #expect(bench.devices("p2", "c2") == [["a"]])
    }

    @Test func `claims share a device as long as its capacity lasts`() {
        var bench = DeviceBench()
        let shared: JSON = [
            "allowMultipleAllocations": true,
            "capacity": [
                "memory": ["value": "10Gi", "requestPolicy": ["default": "1Gi", "validRange": ["min": "1Gi"]]]
            ]
        ]
        bench.offer("w1", [device("a", [:], shared)])
        for name in ["c1", "c2"] { bench.claim(name, ["capacity": ["requests": ["memory": "6Gi"]]]) }
        bench.claim("c3")
        let first = bench.decide("p1", "c1")?.devices.first?.allocation?["devices", "results"]?[0]
        #expect(first?["consumedCapacity"] == ["memory": "6Gi"])
        #expect(first?["shareID"]?.string?.count == 36)
        #expect(bench.devices("p2", "c2") == nil)
        #expect(bench.devices("p3", "c3") == [["a"]])
    }

    @Test func `parts of one card use up its counters together`() {
        var bench = DeviceBench()
        func part(_ name: String, _ memory: String) -> JSON {
            let use: JSON = ["counterSet": "card", "counters": ["memory": ["value": .string(memory)]]]
            return device(name, [:], ["consumesCounters": [use]])
        }
        bench.offer(
            "w1", [part("whole", "40Gi"), part("half1", "20Gi"), part("half2", "20Gi")],
            more: ["sharedCounters": [["name": "card", "counters": ["memory": ["value": "40Gi"]]]]])
        let selector = "device.driver == 'gpu.example'"
        for name in ["c1", "c2", "c3"] {
            bench.claim(name, ["selectors": [["cel": ["expression": .string(selector)]]]])
        }
        #expect(bench.devices("p1", "c1") == [["whole"]])
        #expect(bench.devices("p2", "c2") == nil)
    }

    @Test func `a shared claim binds its pods to nodes that reach its devices`() {
        var bench = DeviceBench()
        bench.offer("w2", [device("a")])
        let result: JSON = ["request": "r", "driver": "gpu.example", "pool": "w2", "device": "a"]
        let only: JSON = ["key": "metadata.name", "operator": "In", "values": ["w2"]]
        let allocation: JSON = [
            "devices": ["results": [result]], "nodeSelector": ["nodeSelectorTerms": [["matchFields": [only]]]]
        ]
        bench.claim("c", status: ["allocation": allocation, "reservedFor": [["resource": "pods", "uid": "other"]]])
        let attempt = bench.decide("p", "c")
        #expect(attempt?.decision == .bind(node: "w2"))
        #expect(attempt?.devices.map(\.key) == ["default/c"])
        #expect(attempt?.devices.first?.allocation == nil)
    }

    @Test func `a selector that fails on one node stops the pod on all`() {
        var bench = DeviceBench()
        bench.offer("w1", [device("a", ["healthy": ["bool": true]])])
        bench.offer("w2", [device("b")])
        bench.claim("c", ["selectors": [["cel": ["expression": "device.attributes['gpu.example'].healthy"]]]])
        let decision = bench.decide("p", "c")?.decision
        #expect(
            decision
                == .fail(
                    message: "running \"DynamicResources\" filter plugin: claim default/c: selector #0: CEL runtime "
                        + "error: no such key: healthy"))
    }

    @Test func `a pod waits for its claim, and for a missing class`() {
        var bench = DeviceBench(classes: [:])
        bench.offer("w1", [device("a")])
        #expect(text(bench.decide("p", "c")?.decision) == "0/2 nodes are available: resourceclaim default/c not found.")
        bench.claim("c")
        var chance = NoChance()
        let second = bench.core.next(now: 60_000, using: &chance)
        #expect(text(second?.decision) == "0/2 nodes are available: request r: device class gpu does not exist.")
        bench.core.apply(deviceClass: "gpu", SchedulingDeviceClass([:]), now: 60_000)
        #expect(bench.core.next(now: 120_000, using: &chance)?.decision == .bind(node: "w1"))
    }

    @Test func `a pool that is being replaced gives no devices, and the newest generation counts`() {
        var bench = DeviceBench()
        bench.offer("w1", [device("old")], more: ["pool": ["name": "w1", "generation": 2, "resourceSliceCount": 2]])
        bench.claim("c")
        #expect(bench.devices("p", "c") == nil)
        bench.offer("w1", [device("new")], more: ["pool": ["name": "w1", "generation": 3, "resourceSliceCount": 1]])
        var chance = NoChance()
        #expect(bench.core.next(now: 60_000, using: &chance)?.decision == .bind(node: "w1"))
    }

    @Test func `a search without a solution ends after a bounded number of steps`() {
        var bench = DeviceBench()
        let many = (0..<100).map { device("d\($0)", ["n": ["int": .int($0)]]) }
        bench.offer("w1", many)
        // Sixteen devices with the same value of an attribute that differs everywhere, after free choices.
        let requests = ["free", "same"].map { name -> JSON in
            ["name": .string(name), "exactly": ["deviceClassName": "gpu", "count": 12]]
        }
        let constraints: JSON = [["requests": ["same"], "matchAttribute": "gpu.example/n"]]
        bench.claim("c", devices: ["requests": .array(requests), "constraints": constraints])
        let refusal = text(bench.decide("p", "c")?.decision)
        #expect(refusal.contains("timed out trying to allocate devices"))
    }

    @Test func `a search over alternatives for all devices ends after a bounded number of steps`() {
        var bench = DeviceBench()
        bench.offer("w1", (0..<6).map { device("d\($0)", ["n": ["int": .int($0)]]) })
        func only(_ number: Int) -> JSON {
            [["cel": ["expression": .string("device.attributes['gpu.example'].n == \(number)")]]]
        }
        // Each device can be had in eight equal ways, and the last request not at all.
        var requests = (0..<6).map { number -> JSON in
            let ways = (0..<8).map { way -> JSON in
                [
                    "name": .string("way\(way)"), "deviceClassName": "gpu", "allocationMode": "All",
                    "selectors": only(number)
                ]
            }
            return ["name": .string("r\(number)"), "firstAvailable": .array(ways)]
        }
        requests.append(["name": "none", "exactly": ["deviceClassName": "gpu", "count": 1, "selectors": only(99)]])
        bench.claim("c", devices: ["requests": .array(requests)])
        let refusal = text(bench.decide("p", "c")?.decision)
        #expect(refusal.contains("timed out trying to allocate devices"))
    }

    @Test(arguments: [["w1", "w2"], ["w2", "w1"]])
    func `a node has time left although the search on another one takes too long`(nodes: [String]) {
        var bench = DeviceBench()
        bench.offer(nodes[0], (0..<24).map { device("d\($0)", ["n": ["int": 1]]) })
        bench.offer(nodes[1], (0..<100).map { device("d\($0)", ["n": ["int": .int($0)]]) })
        let requests = ["free", "same"].map { name -> JSON in
            ["name": .string(name), "exactly": ["deviceClassName": "gpu", "count": 12]]
        }
        let constraints: JSON = [["requests": ["same"], "matchAttribute": "gpu.example/n"]]
        bench.claim("c", devices: ["requests": .array(requests), "constraints": constraints])
        #expect(bench.decide("p", "c")?.decision == .bind(node: nodes[0]))
    }

    @Test func `a pod waits for devices that an earlier leader reserved and that are not ready yet`() {
        for (conditions, waits) in [([], []), (["Attached"], ["default/c"])] as [([JSON], [String])] {
            var bench = DeviceBench()
            bench.offer("w1", [device("a")])
            var result: JSON = ["request": "r", "driver": "gpu.example", "pool": "w1", "device": "a"]
            result["bindingConditions"] = .array(conditions)
            let users: JSON = [["resource": "pods", "name": "p", "uid": "uid-p"]]
            bench.claim("c", status: ["allocation": ["devices": ["results": [result]]], "reservedFor": users])
            let attempt = bench.decide("p", "c")
            #expect(attempt?.decision == .bind(node: "w1"))
            #expect(attempt?.devices.map(\.key) == waits)
        }
    }
}

@Suite struct StorageRoomTests {
    private func decide(_ capacities: [JSON], tells: Bool = true) -> Decision {
        var snapshot = Snapshot()
        for name in ["w1", "w2"] { snapshot.set(SchedulingNode(node(name))) }
        snapshot.storage.classes["fast"] = SchedulingStorageClass([
            "provisioner": "disks.example", "volumeBindingMode": "WaitForFirstConsumer"
        ])
        snapshot.storage.claims["default/c"] = SchedulingClaim([
            "spec": ["storageClassName": "fast", "resources": ["requests": ["storage": "10Gi"]]]
        ])
        snapshot.storage.driverReportsCapacity["disks.example"] = tells
        for (i, room) in capacities.enumerated() {
            snapshot.storage.capacities["r\(i)"] = SchedulingStorageCapacity(room)
        }
        let volume: JSON = ["name": "v", "persistentVolumeClaim": ["claimName": "c"]]
        var chance = NoChance()
        return Decider.decide(SchedulingPod(pod("p", spec: ["volumes": [volume]])), snapshot, using: &chance)
    }

    private func room(_ node: String, _ capacity: JSON) -> JSON {
        var room = capacity
        room["storageClassName"] = "fast"
        room["nodeTopology"] = ["matchLabels": ["kubernetes.io/hostname": .string(node)]]
        return room
    }

    @Test func `a pod goes where its driver has room for the new volume`() {
        #expect(decide([room("w1", ["capacity": "5Gi"]), room("w2", ["capacity": "20Gi"])]) == .bind(node: "w2"))
        #expect(
            decide([room("w1", ["capacity": "10Gi"]), room("w2", ["capacity": "20Gi", "maximumVolumeSize": "8Gi"])])
                == .bind(node: "w1"))
    }

    @Test func `without room anywhere the pod is refused; a driver that does not tell is not asked`() {
        #expect(text(decide([room("w1", ["capacity": "5Gi"])])).contains("2 node(s) did not have enough free storage"))
        guard case .bind = decide([], tells: false) else {
            Issue.record("the driver has no CSIStorageCapacities to look at")
            return
        }
    }
}
