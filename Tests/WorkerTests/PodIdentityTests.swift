// Files that identify a pod and its partners: authorities of ClusterTrustBundles, certificates of the pod. And the
// signal and the swap that a container gets.
import API
import CRI
import NetPKI
import PodStorage
import Pods
import TestSupport
import Testing

private func bundle(_ name: String, _ text: String, signer: String = "", labels: [String: String] = [:]) -> JSON {
    [
        "metadata": ["name": .string(name), "labels": JSON(labels)],
        "spec": ["signerName": .string(signer), "trustBundle": .string(text)]
    ]
}

struct TrustBundleTests {
    @Test func `a projection shows each authority of the bundles that it selects once`() async throws {
        let client = MemoryClient()
        let texts = try (0..<3).map { try CertificateAuthority.make(commonName: "ca-\($0)").certificatePEM }
        client.put(.clusterTrustBundles, bundle("plain", "text before\n" + texts[0]))
        client.put(.clusterTrustBundles, bundle("s:1", texts[1], signer: "a.b/s", labels: ["alive": "yes"]))
        client.put(.clusterTrustBundles, bundle("s:2", texts[1] + texts[2], signer: "a.b/s"))
        let bundles = TrustBundles(client: client)
        defer { bundles.stop() }
        #expect(try await bundles.text(for: ["name": "plain"]) == texts[0])
        #expect(try await bundles.text(for: ["signerName": "a.b/s", "labelSelector": [:]]) == texts[1] + texts[2])
        let alive: JSON = ["signerName": "a.b/s", "labelSelector": ["matchLabels": ["alive": "yes"]]]
        #expect(try await bundles.text(for: alive) == texts[1])
        // Without a selector nothing is selected.
        #expect(try await bundles.text(for: ["signerName": "a.b/s", "optional": true]).isEmpty)
        for missing: JSON in [["signerName": "a.b/s"], ["name": "none"], [:]] {
            await #expect(throws: VolumeError.self) { try await bundles.text(for: missing) }
        }
    }
}

@Suite(.timeLimit(.minutes(3)))
struct PodCertificateSourceTests {
    private let source: JSON = ["signerName": "a.b/s", "keyType": "ECDSAP256", "credentialBundlePath": "all.pem"]

    private func client() -> MemoryClient {
        let client = MemoryClient()
        client.put(.nodes, ["metadata": ["name": "n1", "uid": "node"]])
        client.put(.serviceAccounts, ["metadata": ["name": "default", "namespace": "default", "uid": "account"]])
        return client
    }

    /// Answers the one request as a signer does.
    private func answer(_ client: MemoryClient, _ type: String, _ status: JSON = [:]) async throws -> JSON {
        var request = try await eventualValue("a request") { client.all(.podCertificateRequests).first }
        request["status"] = status
        request["status", "conditions"] = [["type": .string(type), "reason": "R", "message": "M"]]
        return client.put(.podCertificateRequests, request)
    }

    @Test func `a pod gets the certificate that its signer issues, and keeps it while it is valid`() async throws {
        let client = client()
        let pod = testPod(["nodeName": "n1"])
        let certificates = PodCertificates(client: client, nodeName: "n1") { _, reason, _ in
            Issue.record("\(reason)")
        }
        defer { certificates.stop() }
        let authority = try CertificateAuthority.make(commonName: "ca").certificatePEM
        let signer = Task {
            try await answer(
                client, "Issued",
                [
                    "certificateChain": .string("first\n" + authority), "notAfter": "2100-01-01T00:00:00Z",
                    "beginRefreshAt": "2099-01-01T00:00:00Z"
                ])
        }
        let first = try await certificates.credentials(source, at: 0, of: "v", for: pod)
        let request = try await signer.value
        #expect(first.chain == authority)
        #expect(first.key.hasPrefix("-----BEGIN PRIVATE KEY-----\n"))
        #expect(request["spec", "podUID"] == "u1")
        let proof = Base64.bytes(request["spec", "stubPKCS10Request"]?.string ?? "") ?? []
        #expect(try CertificateRequest(der: proof).commonName.isEmpty)
        #expect(try await certificates.credentials(source, at: 0, of: "v", for: pod) == first)
        #expect(client.all(.podCertificateRequests).count == 1)
    }

    @Test func `a denial is final, and the pod hears of it`() async throws {
        let client = client()
        let pod = testPod(["nodeName": "n1"])
        let (told, tell) = AsyncStream<String>.makeStream()
        let certificates = PodCertificates(client: client, nodeName: "n1") { _, reason, _ in tell.yield(reason) }
        defer { certificates.stop() }
        let signer = Task { try await answer(client, "Denied") }
        let refusal = VolumeError(#"PodCertificateRequest was permanently denied: reason="R" message="M""#)
        for _ in 0..<2 {
            await #expect(throws: refusal) {
                try await certificates.credentials(source, at: 0, of: "v", for: pod)
            }
        }
        _ = try await signer.value
        #expect(await told.first { _ in true } == "Denied")
    }
}

struct ContainerKernelSettingTests {
    private func config(_ container: JSON, _ node: NodeSettings = NodeSettings()) throws -> ContainerConfig {
        let pod = testPod(["os": ["name": "linux"], "containers": [container]])
        var image = Image()
        image.id = "i"
        return try ContainerSettings.container(
            PodSpec(pod).containers[0], pod,
            .init(attempt: 0, image: image, imageName: "i", environment: [], mounts: []), node)
    }

    @Test func `the stop signal has the number of the runtime's interface`() throws {
        for (name, number) in [
            ("SIGABRT", 1), ("SIGTERM", 23), ("SIGRTMIN+15", 50), ("SIGRTMAX-14", 51), ("SIGRTMAX", 65)
        ] {
            #expect(try config(["name": "c", "lifecycle": ["stopSignal": .string(name)]]).stopSignal == Int32(number))
            #expect(StopSignal.name(Int64(number)) == name)
        }
        #expect(try config(["name": "c"]).stopSignal == 0)
        #expect(StopSignal.name(0) == nil && StopSignal.name(66) == nil)
    }

    @Test func `a container without huge pages gets none, and its swap follows its memory`() throws {
        var node = NodeSettings()
        (node.memoryBytes, node.hugePages) = (4 << 30, ["hugepages-2Mi": 64 << 20])
        let burstable: JSON = ["requests": ["memory": "1Gi"], "limits": ["memory": "2Gi"]]
        let plain = try config(["name": "c", "resources": burstable], node)
        #expect(plain.resources.hugePages == ["2MB": 0])
        #expect(plain.resources.files.isEmpty)
        node.swapBytes = 1 << 30
        #expect(try config(["name": "c", "resources": burstable], node).resources.files == ["memory.swap.max": "0"])
        node.swapBehavior = .limitedSwap
        let limited = try config(["name": "c", "resources": burstable], node)
        #expect(limited.resources.files == ["memory.swap.max": String(256 << 20)])
        #expect(try config(["name": "c"], node).resources.files == ["memory.swap.max": "0"])
    }
}
