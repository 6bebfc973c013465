// Images from a real registry: whose credentials open it, which pods may use what is on the node already, mirrors, and
// a network that is slow or breaks.
import API
import CRI
import Glibc
import Kubelet
import NodeHost
import NodeSetup
import Pods
import System
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: PrivateRegistry.isPossible, "needs root, containerd, runc and docker-registry"), .registry,
    .timeLimit(.minutes(5)))
struct RegistryTests {
    /// One kubelet beside the registry.
    private struct Node {
        let registry: PrivateRegistry
        let bench: KubeletBench

        func put(secret name: String, _ user: String, _ password: String, for host: String? = nil) {
            let entry: JSON = ["username": .string(user), "password": .string(password)]
            let servers: JSON = [
                "auths": .object(JSONObject(uniqueMembers: [.init(key: host ?? registry.host, value: entry)]))
            ]
            bench.client.put(
                .secrets,
                [
                    "metadata": ["name": .string(name), "namespace": "default", "uid": .string("uid-of-\(name)")],
                    "data": [".dockerconfigjson": .string(Base64.encode(servers.serialized()))]
                ])
        }

        func run(_ name: String, _ image: String, _ policy: String = "IfNotPresent", secrets: [String] = []) {
            bench.client.put(
                .pods,
                bench.pod(
                    name,
                    [
                        "hostNetwork": true, "terminationGracePeriodSeconds": 0,
                        "imagePullSecrets": .array(secrets.map { ["name": .string($0)] }),
                        "containers": [["name": "c", "image": .string(image), "imagePullPolicy": .string(policy)]]
                    ]))
        }

        func waits(_ name: String, _ reasons: String...) async throws {
            _ = try await bench.wait(name) { status in
                let reason = status["containerStatuses"]?[0]?["state", "waiting", "reason"]?.string
                return reason.map(reasons.contains) ?? false
            }
        }

        /// The events that `kubectl describe` shows below a pod.
        private func events(of pod: String) -> [String] {
            bench.client.all(.events).filter { $0["involvedObject", "name"]?.string == pod }.map {
                "\($0["reason"]?.string ?? ""): \($0["message"]?.string ?? "")"
            }
        }

        /// Events may be written after the status.
        func shows(_ pod: String, _ fits: (String) -> Bool) async throws {
            try await eventually("an event that fits, beside \(events(of: pod))") {
                events(of: pod).contains(where: fits)
            }
        }
    }

    private func with(
        _ name: String, _ change: (inout KubeletConfiguration) -> Void = { _ in }, _ body: (Node) async throws -> Void
    ) async throws {
        let registry = try #require(PrivateRegistry.current)
        let group = "/tern-registry-\(getpid())"
        let bench = try KubeletBench(name, socket: "unix://" + registry.socket, root: registry.root + "/" + name) {
            $0.cgroupRoot = group
            $0.sandboxImage = PauseImage.reference
            $0.programs = .ofThisMachine
            change(&$0)
        }
        let task = Task { try await bench.kubelet.run() }
        do { try await body(Node(registry: registry, bench: bench)) } catch { Issue.record(error) }
        try await bench.clean()
        bench.kubelet.stop()
        try await task.value
        #expect(try Cgroups().remove(group).isEmpty)
    }

    @Test func `the second pull secret opens the registry, and pods without it do not get the image`() async throws {
        try await with("secrets") { node in
            let image = try node.registry.push("team/app:1")
            node.put(secret: "wrong", PrivateRegistry.user, "wrong")
            node.put(secret: "right", PrivateRegistry.user, PrivateRegistry.password)
            node.put(secret: "copy", PrivateRegistry.user, PrivateRegistry.password)
            node.run("first", image, secrets: ["wrong", "absent", "right"])
            _ = try await node.bench.wait("first", running)
            try await node.shows("first") { $0 == "Pulling: Pulling image \"\(image)\"" }
            try await node.shows("first") { $0.hasPrefix("Pulled: Successfully pulled image \"\(image)\" in ") }
            try await node.shows("first") { $0 == "Started: Started container c" }
            node.run("stranger", image)
            try await node.waits("stranger", "ErrImagePull", "ImagePullBackOff")
            try await node.shows("stranger") {
                $0.hasPrefix("Failed: Failed to pull image \"\(image)\"") && $0.contains("401")
            }
            node.run("quiet", image, "Never")
            try await node.waits("quiet", "ErrImageNeverPull")
            for (pod, policy) in [("other", "IfNotPresent"), ("still", "Never"), ("again", "Always")] {
                node.run(pod, image, policy, secrets: ["copy"])
                _ = try await node.bench.wait(pod, running)
            }
            let present = "Container image \"\(image)\" already present on machine and can be accessed by the pod"
            try await node.shows("other") { $0 == "Pulled: \(present)" }
            try await node.shows("again") { $0 == "Pulling: Pulling image \"\(image)\"" }
        }
    }

    @Test func `credentials of the node's file serve all of its pods`() async throws {
        try await with("file") { node in
            let image = try node.registry.push("file/app:1")
            let login = Base64.encode(Array("\(PrivateRegistry.user):\(PrivateRegistry.password)".utf8))
            let text = "{\"auths\": {\"\(node.registry.host)/file\": {\"auth\": \"\(login)\"}}}"
            try Files.write(text, to: node.bench.root + "/lib/config.json")
            node.run("own", image)
            _ = try await node.bench.wait("own", running)
            try Files.remove(node.bench.root + "/lib/config.json")
            node.run("later", image)
            _ = try await node.bench.wait("later", running)
        }
    }

    @Test func `credentials of the file that a flag names open the registry`() async throws {
        let file = try #require(PrivateRegistry.current).root + "/kept-logins.json"
        let named = { (configuration: inout KubeletConfiguration) in configuration.registryLoginFile = file }
        try await with("flag", named) { node in
            let login: JSON = ["username": .string(PrivateRegistry.user), "password": .string(PrivateRegistry.password)]
            let servers: JSON = ["auths": [node.registry.host: login]]
            try Files.write(servers.serialized(), to: file)
            node.run("kept", try node.registry.push("flag/app:1"))
            _ = try await node.bench.wait("kept", running)
        }
    }

    @Test func `a node pulls its spare images with its own credentials, unless the disk lacks room`() async throws {
        let quick = { (configuration: inout KubeletConfiguration) in
            (configuration.housekeepingEvery, configuration.statusUpdateEvery) = (.second / 10, .second)
            configuration.limits.imageGCLowPercent = 100
        }
        try await with("spare", quick) { node in
            let (huge, small) = (try node.registry.push("spare/huge:1"), try node.registry.push("spare/small:1"))
            let login: JSON = ["username": .string(PrivateRegistry.user), "password": .string(PrivateRegistry.password)]
            let servers: JSON = ["auths": [node.registry.host: login]]
            var own = try await eventualValue("the Node exists") { node.bench.client.all(.nodes).first }
            try Files.write(servers.serialized(), to: node.bench.root + "/lib/config.json")
            own["metadata", "annotations", SpareImages.annotation] = .string("\(huge)=\(1 << 50),\(small)=1000")
            try await eventually("the small image is there") {
                node.bench.client.put(.nodes, own)
                return try await node.bench.runtime.image(small) != nil
            }
            #expect(try await node.bench.runtime.image(huge) == nil)
            try Files.remove(node.bench.root + "/lib/config.json")
            node.run("moved", small)
            _ = try await node.bench.wait("moved", running)
        }
    }

    @Test func `a replacement starts from the digest of its workload, although the tag has moved`() async throws {
        let quick = { (configuration: inout KubeletConfiguration) in
            (configuration.housekeepingEvery, configuration.statusUpdateEvery) = (.second / 10, .second)
            configuration.limits.imageGCLowPercent = 100
        }
        try await with("digest", quick) { node in
            let tag: String = try node.registry.push("spare/moving:1")
            let login: JSON = ["username": .string(PrivateRegistry.user), "password": .string(PrivateRegistry.password)]
            let servers: JSON = ["auths": [node.registry.host: login]]
            var own = try await eventualValue("the Node exists") { node.bench.client.all(.nodes).first }
            try Files.write(servers.serialized(), to: node.bench.root + "/lib/config.json")
            func start(_ name: String, of owner: String) async throws -> String {
                let spec: JSON = [
                    "hostNetwork": true, "terminationGracePeriodSeconds": 0,
                    "containers": [["name": "c", "image": .string(tag), "imagePullPolicy": "IfNotPresent"]]
                ]
                var pod: JSON = node.bench.pod(name, spec)
                pod["metadata", "ownerReferences"] = [["kind": "ReplicaSet", "uid": .string(owner), "controller": true]]
                node.bench.client.put(.pods, pod)
                let status: JSON = try await node.bench.wait(name, running)
                return try #require(status["containerStatuses"]?[0]?["imageID"]?.string)
            }
            // This pull only finds out the digest.
            own["metadata", "annotations", SpareImages.annotation] = .string("\(tag)=1000")
            try await eventually("the first image is there") {
                node.bench.client.put(.nodes, own)
                return try await node.bench.runtime.image(tag)?.digests.isEmpty == false
            }
            let first = try #require(try await node.bench.runtime.image(tag))
            let pinned: String = try #require(first.digests.first)
            let digest: String = try #require(ImageReference(pinned)).digest
            try await node.bench.runtime.removeImage(first.id)
            _ = try node.registry.push("spare/moving:1", bytes: 64)

            own["metadata", "annotations", SpareImages.annotation] = .string("\(pinned)=1000")
            own["metadata", "annotations", "tern.local/spare-digests"] = .string("web/\(tag)@\(digest)")
            try await eventually("the spare image is there") {
                node.bench.client.put(.nodes, own)
                return try await node.bench.runtime.image(pinned) != nil
            }
            try await eventually("the Node lists the spare image under its tag") {
                let images: [JSON] = node.bench.client.all(.nodes).first?["status", "images"]?.elements ?? []
                return images.contains { $0["names"] == [.string(pinned), .string(tag)] }
            }
            #expect(try await start("replacement", of: "web") == pinned)
            #expect(try await start("stranger", of: "other") != pinned)
        }
    }

    @Test func `a credential plugin opens the registry`() async throws {
        let root = try #require(PrivateRegistry.current).root
        let settings = """
            apiVersion: kubelet.config.k8s.io/v1
            kind: CredentialProviderConfig
            providers:
            - {name: logins, apiVersion: credentialprovider.kubelet.k8s.io/v1, matchImages: ["127.0.0.1:*"],
               defaultCacheDuration: "0"}
            """.replacing("127.0.0.1:*", with: try #require(PrivateRegistry.current).host)
        let plugins = try CredentialPluginSettings.read(settings)
        try await with(
            "plugin",
            {
                $0.credentialPlugins = plugins
                $0.credentialPluginDirectory = root
            }
        ) { node in
            let answer = """
                {"kind": "CredentialProviderResponse", "apiVersion": "credentialprovider.kubelet.k8s.io/v1",
                 "cacheKeyType": "Registry", "auth": {"\(node.registry.host)":
                 {"username": "\(PrivateRegistry.user)", "password": "\(PrivateRegistry.password)"}}}
                """
            try Files.write("#!/bin/sh\ncat <<'END'\n\(answer)\nEND\n", to: root + "/logins", mode: 0o755)
            node.run("plugged", try node.registry.push("plugin/app:1"))
            _ = try await node.bench.wait("plugged", running)
        }
    }

    @Test func `a mirror serves images of a registry that is out of reach`() async throws {
        try await with("mirror") { node in
            _ = try node.registry.push("mirrored/app:1")
            let hosts = try RegistryHosts(["registry.invalid": ["mirrors": [.string("http://\(node.registry.host)")]]])
            #expect(try hosts.install(in: node.registry.root + "/certs.d") == [])
            node.put(secret: "far", PrivateRegistry.user, PrivateRegistry.password, for: "registry.invalid")
            node.run("mirrored", "registry.invalid/mirrored/app:1", secrets: ["far"])
            _ = try await node.bench.wait("mirrored", running)
        }
    }

    @Test func `a slow pull holds up no other one, and a pull that breaks off is tried again`() async throws {
        try await with("network") { node in
            let size = 2 << 20
            let relay = try FaultyRelay(to: node.registry.port, .slow(size / 4))
            defer { relay.stop() }
            for (i, name) in ["slow/app:1", "broken/app:1"].enumerated() {
                _ = try node.registry.push(name, bytes: size + i)
            }
            let quick = try node.registry.push("quick/app:1")
            let place = "127.0.0.1:\(relay.port)"
            node.put(secret: "near", PrivateRegistry.user, PrivateRegistry.password)
            node.put(secret: "far", PrivateRegistry.user, PrivateRegistry.password, for: place)
            node.run("slow", place + "/slow/app:1", secrets: ["far"])
            node.run("quick", quick, secrets: ["near"])
            _ = try await node.bench.wait("quick", running)
            #expect(node.bench.client.object(.pods, "default", "slow")?["status", "phase"] == "Pending")
            _ = try await node.bench.wait("slow", running)
            relay.set(.breaks(connections: 3, afterBytes: size / 2))
            node.run("broken", place + "/broken/app:1", secrets: ["far"])
            _ = try await node.bench.wait("broken", running)
            #expect(relay.cutConnections > 0)
        }
    }
}
