// New resources for running pods: promised when there is room, put in place without a restart, remembered.
import API
import CRI
import Pods
import Testing

private func pod(_ cpu: String, _ memory: String, policy: JSON = [], uid: String = "u1", generation: Int64 = 1) -> JSON
{
    let amounts: JSON = ["cpu": .string(cpu), "memory": .string(memory)]
    var pod = testPod([
        "restartPolicy": "OnFailure",
        "containers": [
            [
                "name": "c", "image": "img", "resources": ["requests": amounts, "limits": amounts],
                "resizePolicy": policy
            ]
        ]
    ])
    pod["metadata", "uid"] = .string(uid)
    pod["metadata", "generation"] = .int(generation)
    return pod
}

private func room(milliCPU: Int64) -> NodeAdmissionInfo {
    var room = NodeAdmissionInfo()
    room.allocatable.milliCPU = milliCPU
    room.allocatable.memoryBytes = 8 << 30
    room.allocatable.storageBytes = 8 << 30
    return room
}

/// Several pods on a node whose runtime obeys at once.
struct NodeStage {
    var pods: NodePods
    var now: Nanoseconds = .seconds(1000)
    var statuses: [String: JSON] = [:]
    var log: [String] = []
    /// Containers do not end until `endContainers`.
    var holdsKills = false
    private var held: [(PodAction, String)] = []

    init(milliCPU: Int64, allocations: [String: PodAllocation] = [:]) {
        pods = NodePods(hostIPs: ["10.0.0.1"], room: room(milliCPU: milliCPU), allocations: allocations)
        pods.observe([:], epochs: [:], now: now)
    }

    mutating func settle() {
        for _ in 0..<30 {
            let decision = pods.decide(now: now)
            for (pod, _, status) in decision.statuses {
                statuses[pod.uid] = status
                pods.statusWritten(pod.uid, status, now: now)
            }
            if decision.actions.isEmpty && decision.statuses.isEmpty { return }
            for (context, action) in decision.actions { obey(action, context.spec.uid) }
        }
    }

    mutating func obey(_ action: PodAction, _ uid: String) {
        let outcome: PodOutcome
        switch action {
        case .prepare: outcome = .prepared
        case .runSandbox:
            var sandbox = Sandbox()
            sandbox.id = "s-\(uid)"
            outcome = .sandboxStarted(sandbox, ips: ["10.244.0.2"])
        case .startContainer(let name, let attempt, let sandboxID):
            var status = ContainerStatus()
            (status.id, status.name, status.attempt, status.state) = (
                "\(name)-\(uid)-\(attempt)", name, attempt, .running
            )
            let life = pods.life(uid)
            status.resources = Resources.container(
                life?.spec.containers.first?.json ?? .null, life?.pod ?? .null, nodeMemoryBytes: 0)
            outcome = .containerStarted(name: name, ObservedContainer(status: status, sandboxID: sandboxID))
        case .killContainer where holdsKills:
            held.append((action, uid))
            return
        case .killContainer(let name, let id, _, _):
            var seen = pods.life(uid)?.containers.first { $0.spec.name == name }?.current
            seen?.status.state = .exited
            outcome = .containerKilled(name: name, id: id, seen)
        case .stopSandbox(let id): outcome = .sandboxStopped(id: id)
        case .resize(let updates):
            log.append("resize \(uid) \(updates.map(\.resources.cpuShares))")
            outcome = .resized([])
        case .event(_, let reason, _, _):
            log.append("\(reason) \(uid)")
            return
        default: return
        }
        for case .event(_, let reason, _, _) in pods.finished(uid, outcome, now: now) { log.append("\(reason) \(uid)") }
    }

    mutating func endContainers() {
        holdsKills = false
        for (action, uid) in held { obey(action, uid) }
        held = []
        settle()
    }

    func condition(_ uid: String, _ type: String) -> JSON? {
        statuses[uid]?["conditions"]?.elements.first { $0["type"]?.string == type }
    }
}

struct KubeletResizeTests {
    @Test func `a resize changes the running container and shows in its status`() {
        var stage = PodStage(pod("100m", "64Mi"))
        stage.settle()
        #expect(stage.container(0)["resources", "limits", "cpu"] == "100m")
        #expect(stage.container(0)["allocatedResources", "memory"] == "64Mi")
        stage.life.update(pod("200m", "128Mi", generation: 2), now: stage.now)
        #expect(stage.life.wantsResize)
        #expect(stage.container(0)["resources", "limits", "cpu"] == "100m")
        _ = stage.life.grantResize()
        #expect(stage.condition("PodResizeInProgress") == "True")
        _ = stage.takeLog()
        stage.settle()
        let log = stage.takeLog()
        #expect(log.first == "resize [c 204/134217728]")
        #expect(
            log.contains { $0.hasPrefix("event ResizeCompleted: Pod resize completed: {\"containers\":[{\"name\"") })
        #expect(stage.condition("PodResizeInProgress").isEmpty)
        #expect(stage.container(0)["resources", "limits", "cpu"] == "200m")
        #expect(stage.container(0)["resources", "requests", "memory"] == "128Mi")
        #expect(stage.container(0)["restartCount"] == 0)
        #expect(stage.status["observedGeneration"] == 2)
    }

    @Test func `a policy that wants a restart gets one, and the pod runs on meanwhile`() {
        let policy: JSON = [["resourceName": "memory", "restartPolicy": "RestartContainer"]]
        var stage = PodStage(pod("100m", "64Mi", policy: policy))
        stage.settle()
        stage.life.update(pod("100m", "128Mi", policy: policy, generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        _ = stage.takeLog()
        stage.settle()
        let log = stage.takeLog()
        #expect(log.contains("kill c grace 30 resized"))
        #expect(log.contains("start c#1"))
        #expect(stage.status["phase"] == "Running")
        #expect(stage.condition("PodResizeInProgress").isEmpty)
    }

    @Test func `a resize that the runtime refuses is reported and tried again`() {
        var stage = PodStage(pod("100m", "64Mi"))
        stage.settle()
        stage.resizeRefusal = "cannot decrease memory limits"
        stage.life.update(pod("100m", "32Mi", generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        stage.settle()
        let condition = stage.status["conditions"]?.elements.first { $0["type"] == "PodResizeInProgress" }
        #expect(condition?["reason"] == "Error")
        #expect(condition?["message"] == "cannot decrease memory limits")
        stage.resizeRefusal = nil
        stage.pass(seconds: 5)
        #expect(stage.condition("PodResizeInProgress").isEmpty)
    }

    @Test func `amounts of the pod itself are promised and changed like those of its containers`() {
        func wanted(_ cpu: JSON, generation: Int64) -> JSON {
            var pod = testPod(["containers": [["name": "c", "image": "img"]], "resources": ["requests": ["cpu": cpu]]])
            pod["metadata", "generation"] = .int(generation)
            return pod
        }
        var stage = PodStage(wanted("100m", generation: 1))
        stage.settle()
        #expect(stage.status["allocatedResources", "cpu"] == "100m")
        stage.life.update(wanted("200m", generation: 2), now: stage.now)
        #expect(stage.life.wantsResize)
        #expect(stage.status["allocatedResources", "cpu"] == "100m")
        _ = stage.life.grantResize()
        _ = stage.takeLog()
        stage.settle()
        // The pod's own group follows.
        #expect(stage.takeLog().first == "resize []")
        #expect(stage.status["resources", "requests", "cpu"] == "200m")
        #expect(stage.condition("PodResizeInProgress").isEmpty)
    }

    /// A container without amounts in a pod that has some.
    private func whole(_ memory: String, policy: JSON = [], generation: Int64) -> JSON {
        let amounts: JSON = ["memory": .string(memory)]
        var pod = testPod([
            "containers": [["name": "c", "image": "img", "resizePolicy": policy]],
            "resources": ["requests": amounts, "limits": amounts]
        ])
        pod["metadata", "generation"] = .int(generation)
        return pod
    }

    @Test func `a container without a limit has the one of its pod, also after a resize`() {
        var stage = PodStage(whole("64Mi", generation: 1))
        stage.settle()
        #expect(stage.containers[0].status.resources?.memoryLimitBytes == 64 << 20)
        #expect(stage.container(0)["resources"] == [:])
        stage.life.update(whole("128Mi", generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        _ = stage.takeLog()
        stage.settle()
        #expect(stage.takeLog().first == "resize [c 2/134217728]")
    }

    @Test func `a restart for a new limit of the pod follows the pod's group, and no back-off delays it`() {
        let policy: JSON = [["resourceName": "memory", "restartPolicy": "RestartContainer"]]
        var stage = PodStage(whole("64Mi", policy: policy, generation: 1))
        stage.settle()
        for attempt in 1...3 {
            let generation = Int64(attempt + 1)
            stage.life.update(whole("\(64 + attempt)Mi", policy: policy, generation: generation), now: stage.now)
            _ = stage.life.grantResize()
            _ = stage.takeLog()
            stage.settle()
            let log = stage.takeLog().filter { !$0.hasPrefix("event") }
            #expect(log == ["kill c grace 30 resized", "resize []", "start c#\(attempt)"])
            #expect(stage.condition("PodResizeInProgress").isEmpty)
        }
    }

    @Test func `a container that outlives the kill for its new resources is killed again`() {
        let policy: JSON = [["resourceName": "memory", "restartPolicy": "RestartContainer"]]
        var stage = PodStage(pod("100m", "64Mi", policy: policy))
        stage.settle()
        stage.life.update(pod("100m", "128Mi", policy: policy, generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        // The runtime does not answer.
        for case .killContainer(let name, let id, _, _) in stage.life.decide(now: stage.now).actions {
            _ = stage.life.finished(.containerKilled(name: name, id: id, stage.containers[0]), now: stage.now)
        }
        _ = stage.takeLog()
        stage.pass(seconds: 5)
        let log = stage.takeLog().filter { !$0.hasPrefix("event") }
        #expect(log == ["kill c grace 30 resized", "resize []", "start c#1"])
        #expect(stage.condition("PodResizeInProgress").isEmpty)
    }

    @Test func `resources that are promised while others are put in place follow them`() {
        func wanted(_ cpu: JSON, generation: Int64) -> JSON {
            var pod = testPod(["containers": [["name": "c", "image": "img"]], "resources": ["requests": ["cpu": cpu]]])
            pod["metadata", "generation"] = .int(generation)
            return pod
        }
        var stage = PodStage(wanted("100m", generation: 1))
        stage.settle()
        stage.life.update(wanted("200m", generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        _ = stage.life.decide(now: stage.now)
        stage.life.update(wanted("300m", generation: 3), now: stage.now)
        _ = stage.life.grantResize()
        _ = stage.life.finished(.resized([]), now: stage.now)
        #expect(stage.status["resources", "requests", "cpu"] == "100m")
        _ = stage.takeLog()
        stage.settle()
        #expect(stage.takeLog().first == "resize []")
        #expect(stage.status["resources", "requests", "cpu"] == "300m")
    }

    @Test func `a running init container gets its new resources`() {
        func wanted(_ memory: String, generation: Int64) -> JSON {
            let amounts: JSON = ["requests": ["memory": .string(memory)], "limits": ["memory": .string(memory)]]
            var pod = testPod([
                "initContainers": [["name": "i", "image": "img", "resources": amounts]],
                "containers": [["name": "c", "image": "img"]]
            ])
            pod["metadata", "generation"] = .int(generation)
            return pod
        }
        var stage = PodStage(wanted("64Mi", generation: 1))
        stage.settle()
        stage.life.update(wanted("128Mi", generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        _ = stage.takeLog()
        stage.settle()
        #expect(stage.takeLog().first == "resize [i 2/134217728]")
        #expect(stage.condition("PodResizeInProgress").isEmpty)
    }

    @Test func `amounts that the kernel cannot tell apart show as the spec has them`() {
        var stage = PodStage(pod("2m", "64Mi"))
        stage.settle()
        stage.life.update(pod("1m", "64Mi", generation: 2), now: stage.now)
        _ = stage.life.grantResize()
        stage.settle()
        #expect(stage.container(0)["resources", "requests", "cpu"] == "1m")
        #expect(stage.container(0)["resources", "limits", "cpu"] == "1m")
    }

    @Test func `a resize without room waits until another pod leaves`() {
        var stage = NodeStage(milliCPU: 1000)
        stage.pods.sync([pod("400m", "64Mi", uid: "a"), pod("400m", "64Mi", uid: "b")], now: stage.now)
        stage.settle()
        stage.pods.upsert(pod("900m", "64Mi", uid: "a", generation: 2), now: stage.now)
        stage.settle()
        let pending = stage.condition("a", "PodResizePending")
        #expect(pending?["reason"] == "Deferred")
        #expect(
            pending?["message"]
                == "Node didn't have enough resource: cpu, requested: 900, used: 400, capacity: 1000")
        #expect(stage.log.contains("ResizeDeferred a"))
        stage.pods.upsert(pod("300m", "64Mi", uid: "b", generation: 2), now: stage.now)
        stage.settle()
        #expect(stage.condition("a", "PodResizePending")?["message"]?.string?.contains("used: 300,") == true)
        stage.pods.remove(uid: "b")
        stage.settle()
        #expect(stage.condition("a", "PodResizePending") == nil)
        #expect(stage.log.contains("resize a [921]"))
    }

    @Test func `no quota holds back a container with processors of its own`() {
        var stage = PodStage(pod("2", "64Mi"))
        stage.life.hasExclusiveCPUs = true
        stage.settle()
        // An earlier kubelet set one.
        #expect(stage.takeLog().contains("resize [c 2048/67108864]"))
        #expect(stage.containers[0].status.resources?.cpuQuota == -1)
        stage.containers[0].status.resources?.cpuQuota = 0
        stage.observe()
        stage.pass(seconds: 1)
        #expect(stage.takeLog().isEmpty)
        #expect(stage.container(0)["resources", "limits", "cpu"] == "2")
    }

    @Test func `resources that a container has for itself, and memory with swap, do not change`() {
        func answer(
            _ change: (inout NodeAdmissionInfo) -> Void, _ cpu: String, _ memory: String, isSwapping: Bool = false
        ) -> JSON? {
            var node = room(milliCPU: 4000)
            change(&node)
            func wanted(_ cpu: String, _ memory: String, generation: Int64) -> JSON {
                var pod = pod(cpu, memory, generation: generation)
                let amounts: JSON = [
                    "requests": ["cpu": .string(cpu), "memory": .string(memory)], "limits": ["memory": "1Gi"]
                ]
                if isSwapping { pod["spec", "containers"] = [["name": "c", "image": "img", "resources": amounts]] }
                return pod
            }
            var stage = NodeStage(milliCPU: 4000)
            stage.pods = NodePods(hostIPs: ["10.0.0.1"], room: node, allocations: [:])
            stage.pods.observe([:], epochs: [:], now: stage.now)
            stage.pods.sync([wanted("1", "64Mi", generation: 1)], now: stage.now)
            stage.settle()
            stage.pods.upsert(wanted(cpu, memory, generation: 2), now: stage.now)
            stage.settle()
            return stage.condition("u1", "PodResizePending")?["message"]
        }
        let owner = "Resize is infeasible for Guaranteed Pods alongside "
        #expect(
            answer({ $0.hasExclusiveCPUs = true }, "2", "64Mi")
                == .string(owner + #"CPU Manager policy "static""#))
        #expect(answer({ $0.hasExclusiveCPUs = true }, "1", "65Mi") == nil)
        #expect(
            answer({ $0.hasExclusiveMemory = true }, "1", "65Mi") == .string(owner + #"Memory Manager policy "Static""#)
        )
        #expect(answer({ $0.hasExclusiveMemory = true }, "2", "64Mi") == nil)
        func swaps(_ room: inout NodeAdmissionInfo) {
            (room.settings.swapBytes, room.settings.swapBehavior) = (1 << 30, .limitedSwap)
            room.settings.memoryBytes = 8 << 30
        }
        #expect(
            answer(swaps, "1", "65Mi", isSwapping: true) == "In-place resize of containers with swap is not supported.")
        #expect(answer(swaps, "1", "65Mi") == nil)
        #expect(answer(swaps, "2", "64Mi", isSwapping: true) == nil)
    }

    @Test func `promised resources outlive the kubelet`() throws {
        let before = PodAllocation(pod("400m", "64Mi"))
        let remembered = try #require(PodAllocation(json: before.json))
        #expect(remembered == before)
        // While the kubelet was away the spec changed, and there is no room for it.
        var stage = NodeStage(milliCPU: 500, allocations: ["u1": remembered])
        var newer = pod("900m", "64Mi", generation: 2)
        newer["status"] = ["startTime": "2026-01-01T00:00:00Z", "phase": "Running"]
        stage.pods.sync([newer], now: stage.now)
        stage.settle()
        #expect(stage.condition("u1", "PodResizePending")?["reason"] == "Deferred")
        let status = stage.statuses["u1"]?["containerStatuses"]?[0]
        #expect(status?["allocatedResources", "cpu"] == "400m")
    }
}

struct KubeletAdmissionTests {
    private func refused(_ change: (inout JSON) -> Void) -> (reason: String?, phase: String?, message: String?) {
        var stage = NodeStage(milliCPU: 1000)
        var wanted = pod("100m", "64Mi")
        change(&wanted)
        stage.pods.sync([wanted], now: stage.now)
        stage.settle()
        let status = stage.statuses["u1"]
        return (status?["reason"]?.string, status?["phase"]?.string, status?["message"]?.string)
    }

    @Test func `a rejected pod has only the conditions of other writers`() {
        var stage = NodeStage(milliCPU: 1000)
        var wanted = pod("1100m", "64Mi")
        let foreign: JSON = ["type": "example.com/a", "status": "True"]
        wanted["status", "conditions"] = [["type": "PodScheduled", "status": "True"], foreign]
        stage.pods.sync([wanted], now: stage.now)
        stage.settle()
        #expect(stage.statuses["u1"]?["conditions"] == [foreign])
    }

    @Test func `a pod that is too large for the node fails at once`() {
        let found = refused { $0 = pod("1100m", "64Mi") }
        #expect(found.reason == "OutOfcpu")
        #expect(found.phase == "Failed")
        #expect(
            found.message
                == "Pod was rejected: Node didn't have enough resource: cpu, requested: 1100, used: 0, capacity: 1000")
    }

    @Test(
        arguments: [
            (first: ["hostPort": 80], second: ["hostPort": 80], fits: false),
            (first: ["hostPort": 80], second: ["hostPort": 80, "protocol": "UDP"], fits: true),
            (first: ["hostPort": 80, "hostIP": "10.0.0.1"], second: ["hostPort": 80], fits: false),
            (first: ["hostPort": 80], second: ["hostPort": 80, "hostIP": "10.0.0.1"], fits: false),
            (first: ["hostPort": 80, "hostIP": "10.0.0.1"], second: ["hostPort": 80, "hostIP": "10.0.0.2"], fits: true),
            (first: ["hostPort": 80], second: ["containerPort": 80], fits: true)
        ] as [(first: JSON, second: JSON, fits: Bool)])
    func `two pods do not get the same port of the node`(_ one: (first: JSON, second: JSON, fits: Bool)) {
        var stage = NodeStage(milliCPU: 1000)
        var first = pod("100m", "64Mi")
        first["spec", "containers"] = [["name": "a", "image": "x", "ports": [one.first]]]
        stage.pods.sync([first], now: stage.now)
        stage.settle()
        var second = first
        second["metadata", "uid"] = "u2"
        second["metadata", "name"] = "other"
        second["spec", "containers"] = [["name": "a", "image": "x", "ports": [one.second]]]
        stage.pods.sync([first, second], now: stage.now)
        stage.settle()
        #expect(stage.statuses["u1"]?["phase"] == "Running")
        #expect(stage.statuses["u2"]?["phase"] == (one.fits ? "Running" : "Failed"))
        #expect(stage.statuses["u2"]?["reason"] == (one.fits ? nil : "NodePorts"))
    }

    @Test func `unsafe kernel parameters are refused, safe ones are not`() {
        let unsafe = refused {
            $0["spec", "securityContext"] = ["sysctls": [["name": "kernel.msgmax", "value": "1"]]]
        }
        #expect(unsafe.reason == "SysctlForbidden")
        #expect(unsafe.message == "Pod was rejected: forbidden sysctl: \"kernel.msgmax\" not allowlisted")
        let safe = refused {
            $0["spec", "securityContext"] = ["sysctls": [["name": "net/ipv4/tcp_syncookies", "value": "1"]]]
        }
        #expect(safe.phase == "Running")
        let ofHost = refused {
            $0["spec", "hostNetwork"] = true
            $0["spec", "securityContext"] = ["sysctls": [["name": "net.ipv4.tcp_syncookies", "value": "1"]]]
        }
        #expect(ofHost.reason == "SysctlForbidden")
    }

    @Test func `a pod for another system, and one that needs AppArmor where there is none, fail`() {
        #expect(refused { $0["spec", "os"] = ["name": "windows"] }.reason == "PodOSNotSupported")
        let profile: JSON = ["appArmorProfile": ["type": "RuntimeDefault"]]
        #expect(refused { $0["spec", "securityContext"] = profile }.reason == "AppArmor")
    }

    @Test func `under memory pressure only pods without requests are refused`() {
        var stage = NodeStage(milliCPU: 1000)
        stage.pods.pressures = ["MemoryPressure"]
        var free = pod("100m", "64Mi", uid: "free")
        free["spec", "containers"] = [["name": "c", "image": "img"]]
        stage.pods.sync([free, pod("100m", "64Mi", uid: "asks")], now: stage.now)
        stage.settle()
        #expect(stage.statuses["free"]?["reason"] == "Evicted")
        #expect(stage.statuses["asks"]?["phase"] == "Running")
    }
}
