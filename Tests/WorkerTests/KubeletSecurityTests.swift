// The rights of a container and its share of the node: user, profiles, CPU, memory, credentials. Pure.
import API
import CRI
import Kubelet
import NodeHost
import Pods
import Synchronization
import System
import TestSupport
import Testing

struct KubeletSecurityTests {
    private func config(
        _ container: JSON, _ shared: JSON = [:], image: Image = Image(), on node: NodeSettings = NodeSettings()
    ) throws -> ContainerConfig {
        var own = container
        own["name"] = "c"
        let pod = testPod(["containers": [own], "securityContext": shared])
        let inputs = ContainerSettings.Inputs(attempt: 0, image: image, imageName: "i", environment: [], mounts: [])
        return try ContainerSettings.container(PodSpec(pod).containers[0], pod, inputs, node)
    }

    @Test func `with the node's default, containers that name no seccomp profile get the runtime's`() throws {
        var node = NodeSettings()
        #expect(try config([:], on: node).security.seccomp == SecurityProfile(.unconfined))
        node.hasSeccompDefault = true
        #expect(try config([:], on: node).security.seccomp == SecurityProfile(.runtimeDefault))
        let open: JSON = ["seccompProfile": ["type": "Unconfined"]]
        #expect(try config([:], open, on: node).security.seccomp == SecurityProfile(.unconfined))
        #expect(try config(["securityContext": open], on: node).security.seccomp == SecurityProfile(.unconfined))
        let privileged: JSON = ["securityContext": ["privileged": true]]
        #expect(try config(privileged, on: node).security.seccomp == SecurityProfile(.unconfined))
    }

    @Test func `containers do not see interrupts, nor how often processors were slowed down`() throws {
        var node = NodeSettings()
        node.throttlingPaths = ["/sys/devices/system/cpu/cpu0/thermal_throttle"]
        let masked = try config([:], on: node).security.maskedPaths
        #expect(masked.contains("/proc/interrupts") && masked.contains(node.throttlingPaths[0]))
        #expect(try config(["securityContext": ["privileged": true]], on: node).security.maskedPaths.isEmpty)
    }

    @Test(arguments: [true, false])
    func `a pod's group has the limit of processes, in both versions of cgroups`(_ isVersion2: Bool) async throws {
        try await inScratch { mount in
            if isVersion2 { try Files.write("pids", to: mount + "/cgroup.controllers") }
            let file = isVersion2 ? "\(mount)/kubepods/pod1/pids.max" : "\(mount)/pids/kubepods/pod1/pids.max"
            try Files.makeDirectory(Files.parent(of: file))
            try Files.write("max", to: file)
            var resources = ContainerResources()
            _ = try Cgroups(mount: mount).setLimits("/kubepods/pod1", resources)
            #expect(try Files.text(file) == "max")
            resources.processesMax = 8192
            _ = try Cgroups(mount: mount).setLimits("/kubepods/pod1", resources)
            #expect(try Files.text(file) == "8192")
        }
    }

    @Test func `a group without a user leaves the image's own user`() throws {
        var image = Image()
        image.username = "postgres"
        let security = try config([:], ["runAsGroup": 70], image: image).security
        #expect(security.runAsUser == nil)
        #expect(security.runAsUsername == "postgres")
        #expect(security.runAsGroup == 70)
        #expect(try config([:], ["runAsGroup": 70]).security.runAsUser == 0)
        #expect(try config([:], ["runAsUser": 5], image: image).security.runAsUsername.isEmpty)
    }

    @Test func `AppArmor and SELinux settings reach the runtime, the container's before the pod's`() throws {
        let shared: JSON = [
            "appArmorProfile": ["type": "RuntimeDefault"], "seLinuxOptions": ["level": "s0:c1,c2", "type": "t"]
        ]
        let own: JSON = ["securityContext": ["appArmorProfile": ["type": "Localhost", "localhostProfile": "p"]]]
        let security = try config(own, shared).security
        #expect(security.appArmor == SecurityProfile(.localhost, localhost: "p"))
        #expect(security.seLinux?.level == "s0:c1,c2")
        #expect(try config([:], shared).security.appArmor == SecurityProfile(.runtimeDefault))
        #expect(try config([:]).security.appArmor == nil)
    }

    @Test func `the pod's limit holds its largest init container and every sidecar`() {
        func container(_ memory: String, isSidecar: Bool = false) -> JSON {
            let amounts: JSON = ["memory": .string(memory), "cpu": "100m"]
            var json: JSON = ["name": .string(memory), "resources": ["limits": amounts, "requests": amounts]]
            if isSidecar { json["restartPolicy"] = "Always" }
            return json
        }
        let large = testPod(["initContainers": [container("1Gi")], "containers": [container("256Mi")]])
        #expect(Resources.pod(large).memoryLimitBytes == 1 << 30)
        #expect(Resources.pod(large).cpuShares == 102)
        let beside = testPod([
            "initContainers": [container("128Mi", isSidecar: true), container("300Mi")],
            "containers": [container("256Mi")]
        ])
        #expect(Resources.pod(beside).memoryLimitBytes == 428 << 20)
        #expect(Resources.pod(beside).cpuShares == 204)
        var open = beside
        open["spec", "initContainers"] = [["name": "free"]]
        #expect(Resources.pod(open).memoryLimitBytes == 0)
    }

    @Test func `the kernel kills containers with small requests first, and no sidecar before its pod`() {
        func score(_ spec: JSON, _ container: JSON) -> Int64 {
            Resources.oomScore(container, testPod(spec), nodeMemoryBytes: 1000 << 20)
        }
        let half: JSON = ["name": "a", "resources": ["requests": ["memory": "500Mi"]]]
        let small: JSON = ["name": "s", "restartPolicy": "Always", "resources": ["requests": ["memory": "1Mi"]]]
        let spec: JSON = ["containers": [half], "initContainers": [small]]
        #expect(score(spec, half) == 500)
        #expect(score(spec, small) == 500)
        #expect(score(["containers": [["name": "b"]]], ["name": "b"]) == 1000)
        #expect(score(["containers": [half], "priorityClassName": "system-node-critical"], half) == -997)
        // Critical for the cluster, not for this node.
        #expect(score(["containers": [half], "priority": 2_000_000_000], half) == 500)
        // The pod's own request, less that of its containers, counts for each of them.
        let whole: JSON = ["requests": ["memory": "900Mi"]]
        #expect(score(["containers": [half, ["name": "b"]], "resources": whole], ["name": "b"]) == 800)
        let huge: JSON = ["name": "h", "resources": ["requests": ["memory": "8Ei"]]]
        #expect(Resources.oomScore(huge, testPod(["containers": [huge]]), nodeMemoryBytes: 0) == 3)
    }

    @Test func `pods get the real resolvers where the machine has only a stub of its own`() {
        #expect(DNSSettings(resolvConf: "nameserver 127.0.0.53\noptions edns0\n").isLocalStub)
        #expect(!DNSSettings(resolvConf: "nameserver 10.0.0.2\nnameserver 127.0.0.53\n").isLocalStub)
        #expect(!DNSSettings(resolvConf: "").isLocalStub)
        let several = DNSSettings(resolvConf: "options ndots:2 edns0\noptions rotate ndots:3\n")
        #expect(several.options == ["edns0", "rotate", "ndots:3"])
    }
}

struct RegistryKeyringTests {
    private func keyring(_ servers: JSON...) -> RegistryKeyring {
        var keyring = RegistryKeyring()
        for server in servers { keyring.add(secret: [".dockerconfigjson": (["auths": server] as JSON).serialized()]) }
        return keyring
    }
    private func names(_ keyring: RegistryKeyring, _ image: String) -> [String] {
        keyring.credentials(for: image).map(\.username)
    }

    @Test func `credentials carry no server address and are read from auth`() {
        let found = keyring(["r.example": ["auth": "dXNlcjpwYTpzcw=="]]).credentials(for: "r.example/a:1")
        #expect(found.count == 1)
        #expect(found.first?.username == "user")
        #expect(found.first?.password == "pa:ss")
        #expect(found.first?.serverAddress.isEmpty == true)
    }

    @Test func `the longest path comes first, and other paths get nothing`() {
        let ring = keyring(
            ["r.example": ["username": "all", "password": "x"]],
            ["r.example/team": ["username": "team", "password": "x"]],
            ["r.example/other": ["username": "other", "password": "x"]])
        #expect(names(ring, "r.example/team/app:1") == ["team", "all"])
        #expect(names(ring, "r.example/app") == ["all"])
        #expect(names(ring, "r.example:5000/app").isEmpty)
    }

    @Test func `a star stands for one part of a host's name`() {
        let ring = keyring(["*.r.example": ["username": "star", "password": "x"]])
        #expect(names(ring, "eu.r.example/a") == ["star"])
        #expect(names(ring, "r.example/a").isEmpty)
        #expect(names(ring, "a.eu.r.example/a").isEmpty)
    }

    @Test(arguments: ["nginx", "library/nginx:1", "docker.io/library/nginx", "index.docker.io/a/b"])
    func `an image without a host belongs to Docker Hub`(image: String) {
        let ring = keyring(["https://index.docker.io/v1/": ["username": "hub", "password": "x"]])
        #expect(names(ring, image) == ["hub"])
        #expect(names(ring, "r.example/nginx").isEmpty)
    }

    @Test func `a missing pull secret gives an event, even if no image is pulled`() async throws {
        try await ExecutorBench.with { bench in
            let pod: JSON = testPod(["imagePullSecrets": [["name": "absent"], ["name": ""]]])
            _ = await bench.executor.run(.runSandbox(attempt: 0), bench.context(pod))
            try await eventually("the event names the secret") {
                bench.client.all(.events).contains { $0["message"]?.string?.contains("secrets (absent);") == true }
            }
        }
    }

    @Test func `a local seccomp profile needs a name`() async throws {
        try await ExecutorBench.with { bench in
            let context: JSON = ["seccompProfile": ["type": "Localhost", "localhostProfile": ""]]
            let pod: JSON = testPod(["securityContext": context, "containers": [["name": "c", "image": "img"]]])
            let action: PodAction = .startContainer(name: "c", attempt: 0, sandboxID: "s")
            let outcome: PodOutcome = await bench.executor.run(action, bench.context(pod))
            let message: String = "localhostProfile must be set if seccompProfile type is Localhost."
            #expect(outcome == .containerFailed(name: "c", reason: "CreateContainerConfigError", message: message, nil))
        }
    }

    @Test func `every secret of a pod is tried until one opens the registry`() async throws {
        try await ExecutorBench.with { bench in
            for name in ["first", "second"] {
                let servers: JSON = ["auths": ["r.example": ["username": .string(name), "password": "x"]]]
                bench.client.put(
                    .secrets,
                    [
                        "metadata": ["name": .string(name), "namespace": "default"],
                        "data": [".dockerconfigjson": .string(Base64.encode(servers.serialized()))]
                    ])
            }
            bench.runtime.state.withLock { $0.refused["pull"] = RuntimeError(code: 2, message: "401") }
            let pod = testPod([
                "imagePullSecrets": [["name": "first"], ["name": "absent"], ["name": "second"]],
                "containers": [["name": "c", "image": "r.example/a:1", "imagePullPolicy": "Always"]]
            ])
            _ = await bench.executor.run(.startContainer(name: "c", attempt: 0, sandboxID: "s"), bench.context(pod))
            #expect(bench.runtime.state.withLock { $0.pulledWith.map { $0?.username } } == ["first", "second"])
        }
    }
}
