// Static pods among the node's pods, and their mirrors: a runtime that obeys at once, and an API that only remembers.
import API
import CRI
import Kubelet
import Logging
import Pods
import Testing

private struct StaticStage {
    var pods: NodePods
    var now: Nanoseconds = .seconds(1000)
    /// The API's pods by `namespace/name`.
    var objects: [String: JSON] = [:]
    var log: [String] = []
    /// The runtime does not answer to a pod's removal.
    var holdsCleaning = false
    var refusesMirrors = false
    private var serial = 0

    init() {
        pods = NodePods(hostIPs: ["10.0.0.1"], awaiting: [.file])
        pods.observe([:], epochs: [:], now: now)
    }

    mutating func set(_ manifests: [JSON]) {
        pods.setStaticPods(manifests, from: .file, now: now)
        settle()
    }

    mutating func list(_ more: [JSON] = []) {
        pods.sync(Array(objects.values) + more, now: now)
        settle()
    }

    mutating func takeLog() -> [String] {
        defer { log = [] }
        return log
    }

    mutating func settle() {
        for _ in 0..<60 {
            let decision = pods.decide(now: now)
            for (pod, _, status) in decision.statuses {
                objects["\(pod.namespace)/\(pod.name)"]?["status"] = status
                pods.statusWritten(pod.uid, status, now: now)
            }
            for (name, step) in decision.mirrors { pods.mirrorWritten(name, write(name, step), now: now) }
            for (context, action) in decision.actions { perform(action, context.spec) }
            let isQuiet = decision.actions.isEmpty && decision.statuses.isEmpty && decision.mirrors.isEmpty
            if isQuiet && decision.forgotten.isEmpty { return }
        }
        Issue.record("the pods do not settle: \(log.suffix(10))")
    }

    private mutating func write(_ name: String, _ step: MirrorStep) -> MirrorOutcome {
        if refusesMirrors { return .failed(isRefused: true) }
        switch step {
        case .create(var mirror):
            serial += 1
            mirror["metadata", "uid"] = .string("m\(serial)")
            mirror["status"] = ["phase": "Pending"]
            objects[name] = mirror
            log.append("create m\(serial)")
            return .written(mirror)
        case .delete(_, _, let uid):
            objects[name] = nil
            log.append("delete \(uid)")
            return .gone
        }
    }

    private mutating func perform(_ action: PodAction, _ spec: PodSpec) {
        let outcome: PodOutcome
        switch action {
        case .prepare: outcome = .prepared
        case .runSandbox:
            var sandbox = Sandbox()
            (sandbox.id, sandbox.isReady) = ("s-\(spec.uid)", true)
            outcome = .sandboxStarted(sandbox, ips: ["10.244.0.2"])
        case .startContainer(let name, let attempt, let sandboxID):
            log.append("start \(spec.containers.first?.image ?? "")")
            outcome = .containerStarted(
                name: name, ObservedContainer(status: status(name, attempt, .running), sandboxID: sandboxID))
        case .killContainer(let name, let id, _, _):
            log.append("end \(spec.containers.first?.image ?? "")")
            outcome = .containerKilled(
                name: name, id: id, ObservedContainer(status: status(name, 0, .exited), sandboxID: "s-\(spec.uid)"))
        case .stopSandbox(let id): outcome = .sandboxStopped(id: id)
        case .cleanUp:
            log.append("clean up")
            if holdsCleaning { return }
            outcome = .cleaned
        case .refreshVolumes: outcome = .refreshed
        case .probe(let name, let id, let kind, _):
            outcome = .probed(name: name, id: id, kind: kind, isSuccess: true, message: "")
        default: return
        }
        _ = pods.finished(spec.uid, outcome, now: now)
    }

    private func status(_ name: String, _ attempt: UInt32, _ state: ContainerState) -> ContainerStatus {
        var status = ContainerStatus()
        (status.id, status.name, status.attempt, status.state) = ("\(name)-\(attempt)", name, attempt, state)
        return status
    }
}

private func web(_ image: String = "img") throws -> JSON {
    try staticPod(webManifest.replacing("image: img", with: "image: \(image)"))
}

struct MirrorPodTests {
    @Test func `a static pod runs without the API, which gets a mirror with its status later`() throws {
        var stage = StaticStage()
        let pod = try web()
        stage.set([pod])
        #expect(stage.takeLog() == ["start img"])
        stage.list()
        #expect(stage.takeLog() == ["create m1"])
        let mirror = try #require(stage.objects["default/web-n1"])
        #expect(mirror.annotations["kubernetes.io/config.mirror"] == pod.uid)
        #expect(mirror["status", "phase"] == "Running")
        #expect(mirror["status", "podIP"] == "10.244.0.2")
        #expect(mirror["status", "qosClass"] == "BestEffort")
    }

    @Test func `a deleted mirror is made anew, and the pod goes on`() throws {
        var stage = StaticStage()
        stage.set([try web()])
        stage.list()
        let before = stage.objects["default/web-n1"]?["status"]
        _ = stage.takeLog()
        stage.now += .seconds(60)
        var deleted = try #require(stage.objects["default/web-n1"])
        deleted["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z"
        stage.pods.upsert(deleted, now: stage.now)
        stage.settle()
        #expect(stage.takeLog() == ["delete m1", "create m2"])
        #expect(stage.objects["default/web-n1"]?["status"] == before)
        // Without a grace period the API forgets it at once.
        stage.objects = [:]
        stage.pods.remove(uid: "m2")
        stage.settle()
        #expect(stage.takeLog() == ["create m3"])
    }

    @Test func `a mirror that the node controller set to unready is reported ready again`() throws {
        func ready(_ pod: JSON) -> JSON? {
            pod["status", "conditions"]?.elements.first { $0["type"] == "Ready" }?["status"]
        }
        var stage = StaticStage()
        stage.set([try web()])
        stage.list()
        var mirror = try #require(stage.objects["default/web-n1"])
        #expect(ready(mirror) == "True")
        mirror["status", "conditions"] = [["type": "Ready", "status": "False"]]
        mirror["metadata", "resourceVersion"] = "9"
        stage.objects["default/web-n1"] = mirror
        stage.pods.upsert(mirror, now: stage.now)
        stage.settle()
        #expect(stage.objects["default/web-n1"].flatMap(ready) == "True")
    }

    @Test func `a changed manifest replaces the pod after its end, a removed one ends it`() throws {
        var stage = StaticStage()
        stage.list()
        stage.set([try web()])
        #expect(stage.takeLog() == ["create m1", "start img"])
        stage.set([try web("other")])
        #expect(stage.takeLog() == ["end img", "clean up", "delete m1", "create m2", "start other"])
        #expect(stage.pods.count == 1)
        stage.set([])
        #expect(stage.takeLog() == ["end other", "clean up", "delete m2"])
        #expect(stage.objects.isEmpty)
        #expect(stage.pods.count == 0)
    }

    @Test func `a pod that returns with the same content waits until its predecessor is removed`() throws {
        var stage = StaticStage()
        let pod = try web()
        stage.list()
        stage.set([pod])
        stage.holdsCleaning = true
        stage.set([])
        _ = stage.takeLog()
        let epochs = stage.pods.epochs
        stage.set([pod])
        #expect(stage.takeLog() == [])
        _ = stage.pods.finished(pod.uid, .cleaned, now: stage.now)
        stage.holdsCleaning = false
        stage.settle()
        #expect(stage.takeLog().contains("start img"))
        // A look at the runtime that began during the earlier life says nothing about the new one.
        stage.pods.observe([:], epochs: epochs, now: stage.now)
        stage.settle()
        #expect(stage.takeLog() == [])
    }

    @Test func `a pod waits while its leftovers of an earlier time are removed`() throws {
        var stage = StaticStage()
        let pod = try web()
        #expect(stage.pods.holdBack([pod.uid]) == nil)
        stage.set([])
        stage.list()
        #expect(stage.pods.holdBack([pod.uid, "x"]) == [pod.uid, "x"])
        stage.set([pod])
        #expect(stage.takeLog() == [])
        stage.pods.endHoldBack([pod.uid, "x"])
        stage.settle()
        #expect(stage.takeLog().contains("start img"))
        #expect(stage.pods.holdBack([pod.uid]) == [])
    }

    @Test func `a kubelet that starts again ends static pods without a manifest, also without the API`() throws {
        var seen = ObservedPod()
        var sandbox = Sandbox()
        (sandbox.id, sandbox.isReady) = ("s", true)
        sandbox.metadata.name = "old-n1"
        seen.sandboxes = [sandbox]
        var stage = StaticStage()
        var ofAPI = seen
        seen.sandboxes[0].annotations["kubernetes.io/config.source"] = "file"
        ofAPI.sandboxes[0].id = "t"
        stage.pods.observe(["old": seen, "other": ofAPI], epochs: [:], now: stage.now)
        stage.settle()
        #expect(stage.pods.uids == [])
        stage.pods.setStaticPods([], from: .file, now: stage.now)
        #expect(stage.pods.uids == ["old"])
        stage.settle()
        #expect(stage.takeLog() == ["clean up"])
    }

    @Test func `a mirror without a pod goes once the manifests are known, a refused one is not repeated at once`()
        throws
    {
        var stage = StaticStage()
        var mirror = try web()
        mirror["metadata", "uid"] = "m"
        mirror["metadata", "annotations", "kubernetes.io/config.mirror"] = "gone"
        stage.objects["default/web-n1"] = mirror
        stage.list()
        #expect(stage.takeLog() == [])
        stage.set([])
        #expect(stage.takeLog() == ["delete m"])
        stage.refusesMirrors = true
        stage.set([try web()])
        stage.refusesMirrors = false
        stage.settle()
        #expect(stage.takeLog() == ["start img"])
        stage.now += .seconds(1)
        stage.settle()
        #expect(stage.takeLog() == ["create m1"])
    }

    @Test func `an annotation makes no pod of the API a static one`() {
        var stage = StaticStage()
        var pod = testPod(["containers": [["name": "c", "image": "img"]]])
        pod["metadata", "annotations"] = ["kubernetes.io/config.source": "file"]
        stage.list([pod])
        #expect(stage.pods.life("u1")?.spec.isCritical == false)
    }

    @Test(.timeLimit(.minutes(1)))
    func `the mirror in the API belongs to the node, and an ordinary pod of its name stays`() async throws {
        try await ExecutorBench.with { bench in
            bench.client.put(.nodes, ["metadata": ["name": "n", "uid": "node-uid"]])
            bench.client.put(.pods, ["metadata": ["name": "other-n", "namespace": "default", "uid": "own"]])
            let loop = KubeletLoop(
                executor: bench.executor, relistEvery: .second / 100, logger: Logger(label: "test"))
            let running = Task { await loop.run() }
            loop.submit(.all([]))
            let plain = "apiVersion: v1\nkind: Pod\nspec: {containers: [{name: c, image: i}]}\nmetadata: "
            let pods = try ["{name: web}", "{name: other}"].map { try staticPod(plain + $0, node: "n") }
            loop.submit(.manifests(pods, .file))
            while bench.client.object(.pods, "default", "web-n") == nil { await Task.yield() }
            let owner = bench.client.object(.pods, "default", "web-n")?.ownerReferences.first
            #expect(
                owner == [
                    "apiVersion": "v1", "kind": "Node", "name": "n", "uid": "node-uid", "controller": true
                ])
            #expect(bench.client.object(.pods, "default", "other-n")?.uid == "own")
            loop.stop()
            await running.value
        }
    }
}
