// Single actions of the kubelet, on a runtime in memory and a real directory.
import API
import CRI
import Glibc
import Kubelet
import NodeHost
import PodStorage
import Pods
import Synchronization
import System
import TestSupport
import Testing

private func pod(_ container: JSON, volumes: JSON = []) -> JSON {
    var pod = testPod(["containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 30])
    pod["metadata", "labels"] = ["app": "web"]
    return pod
}

struct KubeletEffectTests {
    private func start(_ bench: ExecutorBench, _ pod: JSON) async -> PodOutcome {
        _ = await bench.executor.run(.prepare, bench.context(pod))
        return await bench.executor.run(
            .startContainer(name: "c", attempt: 0, sandboxID: "s"), bench.context(pod))
    }

    @Test(.timeLimit(.minutes(1)))
    func `a deletion does not interrupt a start that is under way`() async throws {
        try await ExecutorBench.with { bench in
            let (gate, open) = AsyncStream.makeStream(of: Void.self)
            bench.runtime.state.withLock { $0.startGate = gate }
            let wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"])
            let task = Task { await start(bench, wanted) }
            while !bench.runtime.log.contains("start id-c") { await Task.yield() }
            task.cancel()
            open.finish()
            let outcome = await task.value
            #expect(!bench.runtime.state.withLock { $0.wasStartCancelled })
            guard case .containerStarted(_, let seen) = outcome else {
                Issue.record("\(outcome)")
                return
            }
            #expect(seen.status.state == .running)
        }
    }

    @Test func `no container starts before its pod's network policies hold`() async throws {
        let asked = Mutex<[NetworkedPod]>([])
        let admit: @Sendable (NetworkedPod) async throws -> Void = { pod in
            let count = asked.withLock { asked in
                asked.append(pod)
                return asked.count
            }
            if count == 1 { throw RuntimeError(code: 2, message: "the kernel refused them") }
        }
        try await ExecutorBench.with(admitPod: admit) { bench in
            let wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"])
            guard case .containerFailed(_, let reason, let message, _) = await start(bench, wanted) else {
                Issue.record("the container started")
                return
            }
            #expect(reason == "CreateContainerError" && message.contains("the kernel refused them"))
            #expect(!bench.runtime.log.contains { $0.hasPrefix("create") })
            guard case .containerStarted = await start(bench, wanted) else {
                Issue.record("the container did not start")
                return
            }
            let own = NetworkedPod(
                uid: "u1", namespace: "default", name: "web", labels: ["app": "web"], addresses: ["10.244.1.5"])
            #expect(asked.withLock { $0 } == [own, own])
            var shared = wanted
            shared["spec", "hostNetwork"] = true
            _ = await start(bench, shared)
            #expect(asked.withLock { $0.count } == 2)
        }
    }

    @Test func `a container whose grace period is over still gets SIGTERM two seconds before SIGKILL`() async throws {
        try await ExecutorBench.with { bench in
            let context = bench.context(pod(["name": "c", "image": "img"]))
            let kill = PodAction.killContainer(name: "c", id: "x", graceSeconds: 0, reason: .podEnds)
            _ = await bench.executor.run(kill, context)
            #expect(bench.runtime.log == ["stop x 2"])
        }
    }

    @Test(arguments: [false, true])
    func `a resize tells the runtime the pod's amounts, and succeeds if it refuses them`(refuses: Bool) async throws {
        try await ExecutorBench.with { bench in
            var context = bench.context(pod(["name": "c", "image": "img", "resources": ["limits": ["memory": "1Mi"]]]))
            _ = await bench.executor.run(.prepare, context)
            context.sandbox = Sandbox()
            context.sandbox?.id = "s"
            if refuses { bench.runtime.state.withLock { $0.refused["resize"] = RuntimeError(code: 2, message: "no") } }
            #expect(await bench.executor.run(.resize([]), context) == .resized([]))
            #expect(bench.runtime.log.contains("resize s 1048576"))
        }
    }

    @Test func `a pod with a bandwidth annotation starts, with a warning unless the network has the plugin`()
        async throws
    {
        try await ExecutorBench.with { bench in
            for (plugin, key) in [("bandwidth", "ingress"), ("ptp", "egress")] {
                try Files.write(#"{"plugins": [{"type": "\#(plugin)"}]}"#, to: bench.root + "/network.conflist")
                var wanted = pod(["name": "c", "image": "img"])
                wanted["metadata", "annotations", "kubernetes.io/\(key)-bandwidth"] = "1M"
                _ = await bench.executor.run(.runSandbox(attempt: 0), bench.context(wanted))
                let sent = bench.runtime.state.withLock { $0.sandboxConfigs.last?.annotations }
                #expect(sent?["kubernetes.io/\(key)-bandwidth"] == "1M")
            }
            try await eventually("the pod is warned") { !bench.client.all(.events).isEmpty }
            let messages = bench.client.all(.events).compactMap { $0["message"]?.string }
            #expect(messages.count == 1 && messages.allSatisfy { $0.contains("egress-bandwidth has no effect") })
        }
    }

    @Test func `a container's ports are in its annotations`() async throws {
        try await ExecutorBench.with { bench in
            let ports: JSON = [["containerPort": 8080, "protocol": "TCP"]]
            let wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent", "ports": ports])
            _ = await start(bench, wanted)
            let text = bench.runtime.state.withLock { $0.configs["id-c"]?.annotations["io.kubernetes.container.ports"] }
            #expect(text == ports.text)
        }
    }

    @Test func `a hook has no time limit of its own`() async throws {
        try await ExecutorBench.with { bench in
            let hook: JSON = ["postStart": ["exec": ["command": ["warm-up"]]]]
            _ = await start(
                bench, pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent", "lifecycle": hook]))
            #expect(bench.runtime.state.withLock { $0.execSeconds } == [0])
            let seconds = HeardSeconds()
            let client = RuntimeClient { _, _, limit throws(RuntimeError) in
                seconds.note(limit)
                return []
            }
            _ = try await client.execSync("x", command: ["warm-up"], timeoutSeconds: 0)
            #expect(seconds.all.allSatisfy { $0 > 86_400 })
        }
    }

    @Test func `the log of a removed container goes with it, and others stay`() async throws {
        try await ExecutorBench.with { bench in
            let wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"])
            _ = await start(bench, wanted)
            let directory = bench.root + "/pods/default_web_u1/c"
            for name in ["0.log", "0.log.20260101-000000", "1.log"] { try Files.write("x", to: directory + "/" + name) }
            #expect(try Files.list(bench.root + "/containers") == ["web_default_c-id-c.log"])
            let outcome = await bench.executor.run(.removeContainer(name: "c", id: "id-c"), bench.context(wanted))
            #expect(outcome == .containerRemoved(name: "c", id: "id-c"))
            #expect(try Files.list(directory) == ["1.log"])
            #expect(try Files.list(bench.root + "/containers").isEmpty)
        }
    }

    @Test func `a record that the runtime keeps is told apart from one that is gone`() async throws {
        try await ExecutorBench.with { bench in
            let wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"])
            _ = await start(bench, wanted)
            bench.runtime.state.withLock { $0.refused["remove"] = RuntimeError(code: 2, message: "busy") }
            let remove = PodAction.removeContainer(name: "c", id: "id-c")
            #expect(await bench.executor.run(remove, bench.context(wanted)) == .removalFailed(id: "id-c"))
            var sandbox = Sandbox()
            sandbox.id = "s"
            sandbox.metadata.uid = "u1"
            sandbox.annotations = [PodLabels.node: "n"]
            bench.runtime.state.withLock { state in
                state.sandboxes = [sandbox]
                state.refused["removeSandbox"] = RuntimeError(code: 2, message: "busy")
            }
            #expect(await bench.executor.run(.cleanUp, bench.context(wanted)) == .cleanedPartly(message: "busy"))
            let kept = try bench.executor.records.uids()
            #expect(kept == ["u1"])
            bench.runtime.state.withLock { $0.refused = [:] }
            #expect(await bench.executor.run(.removeLeftoverSandboxes, bench.context(wanted)) == .cleaned)
            let left = try bench.executor.records.uids()
            #expect(left.isEmpty)
        }
    }

    @Test func `pods with the node's resolvers get real ones, also behind systemd-resolved`() async throws {
        try await ExecutorBench.with { bench in
            var wanted = pod(["name": "c", "image": "img"])
            wanted["spec", "dnsPolicy"] = "Default"
            try Files.write("nameserver 127.0.0.53\n", to: bench.root + "/resolv.conf")
            try Files.write("nameserver 10.0.0.2\n", to: bench.root + "/resolved.conf")
            _ = await bench.executor.run(.runSandbox(attempt: 0), bench.context(wanted))
            #expect(bench.runtime.state.withLock { $0.resolvers } == [["10.0.0.2"]])
        }
    }

    @Test func `a pod with strict groups is refused where the runtime adds the image's groups`() async throws {
        try await ExecutorBench.with { bench in
            var wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"])
            wanted["spec", "securityContext"] = ["supplementalGroupsPolicy": "Strict"]
            guard case .refused(let refusal) = await bench.executor.run(.prepare, bench.context(wanted)) else {
                Issue.record("the pod is prepared")
                return
            }
            #expect(refusal.reason == "SupplementalGroupsPolicyNotSupported")
            bench.runtime.state.withLock { $0.abilities.hasStrictGroups = true }
            _ = await start(bench, wanted)
            #expect(bench.runtime.state.withLock { $0.configs["id-c"]?.security.hasStrictGroups } == true)
        }
    }

    @Test func `a container does not start without its devices where the runtime cannot give them`() async throws {
        try await ExecutorBench.with { bench in
            let note: JSON = [
                "uid": "claim", "namespace": "default", "name": "gpu", "pods": ["u1"], "drivers": ["d"],
                "devices": ["d": [["requests": [], "names": ["d/gpu=0"]]]]
            ]
            try Files.makeDirectory(bench.root + "/lib/claims")
            try Files.write(note.text, to: bench.root + "/lib/claims/claim.json")
            try bench.executor.claims.restore()
            var wanted = pod([
                "name": "c", "image": "img", "imagePullPolicy": "IfNotPresent", "resources": ["claims": [["name": "g"]]]
            ])
            wanted["spec", "resourceClaims"] = [["name": "g", "resourceClaimName": "gpu"]]
            guard case .containerFailed(_, let reason, let message, _) = await start(bench, wanted) else {
                Issue.record("the container runs")
                return
            }
            #expect(reason == "CreateContainerConfigError")
            #expect(message.hasPrefix("containerd 1.6.20 cannot give the container its devices"))
            bench.runtime.state.withLock { $0.version = ("docker", "29.1.0") }
            guard case .containerFailed(_, _, let refusal, _) = await start(bench, wanted) else {
                Issue.record("the container runs")
                return
            }
            #expect(refusal == "docker 29.1.0 cannot give the container its devices (CDI)")
            bench.runtime.state.withLock { $0.version = ("containerd", "1.7.24") }
            _ = await start(bench, wanted)
            #expect(bench.runtime.state.withLock { $0.configs["id-c"]?.namedDevices } == ["d/gpu=0"])
        }
    }

    @Test func `a container's id begins with the name of the runtime`() async throws {
        try await ExecutorBench.with { bench in
            bench.runtime.state.withLock { $0.version = ("cri-o", "1.36.3") }
            let wanted = pod(["name": "c", "image": "img", "imagePullPolicy": "IfNotPresent"])
            guard case .containerStarted(_, let seen) = await start(bench, wanted) else {
                Issue.record("the container does not run")
                return
            }
            #expect(seen.status.fullID == "cri-o://id-c")
            #expect(bench.runtime.state.withLock { $0.configs["id-c"]?.imageName } == "img")
        }
    }

    @Test func `a pod that asks for a user namespace does not run in the node's`() async throws {
        try await ExecutorBench.with { bench in
            var wanted = pod(["name": "c", "image": "img"])
            wanted["spec", "hostUsers"] = false
            guard case .sandboxFailed = await bench.executor.run(.runSandbox(attempt: 0), bench.context(wanted)) else {
                Issue.record("the sandbox runs")
                return
            }
            #expect(bench.runtime.log.isEmpty)
        }
    }

    @Test func `directories of another kubelet below the same root stay`() async throws {
        try await ExecutorBench.with { bench in
            let theirs = bench.root + "/lib/pods/other/volumes"
            try Files.makeDirectory(theirs)
            _ = await bench.executor.run(.prepare, bench.context(pod(["name": "c", "image": "img"])))
            let own = try bench.executor.records.uids()
            #expect(own == ["u1"])
            #expect(Files.isDirectory(theirs))
        }
    }

    @Test func `a file operation that hangs ends its wait with an error`() async {
        let server = DeadServer()
        await #expect(throws: FileError("stat", "/dead", ETIMEDOUT)) {
            try await TimedFileOperation.run("stat", "/dead", seconds: 0) {
                while !server.isBack.load(ordering: .relaxed) { usleep(1000) }
            }
        }
        server.isBack.store(true, ordering: .relaxed)
    }
}

private final class DeadServer: Sendable { let isBack = Atomic<Bool>(false) }

private final class HeardSeconds: Sendable {
    private let heard = Mutex<[Int64]>([])
    func note(_ seconds: Int64) { heard.withLock { $0.append(seconds) } }
    var all: [Int64] { heard.withLock { $0 } }
}
