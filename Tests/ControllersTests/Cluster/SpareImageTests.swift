// The leader names a spare node for a workload, and the replacement of a lost replica goes to the node with its image.
import API
import APIServer
import Controllers
import Testing

@Suite(.timeLimit(.minutes(3))) struct SpareImageTests {
    private static let image = "docker.io/library/web:1"

    @Test func `one other node is named for the image, and takes the replica after a confirmed loss`() async throws {
        let cluster = try await LoopsCluster(graceMilliseconds: 8000)
        do { try await play(in: cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    @Test func `a spare image has a replica's digest, which stays while no replica is ready`() async throws {
        let cluster = try await LoopsCluster(graceMilliseconds: 8000)
        do { try await playDigest(in: cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    private func playDigest(in cluster: LoopsCluster) async throws {
        for name in ["w1", "w2"] {
            try await cluster.join(name)
            try await setStatus(
                ["declaredFeatures": [.string(WorkerTrait.keepsSpareImages.rawValue)]], of: name, cluster)
        }
        var web: JSON = ["apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "web"]]
        web["spec"] = [
            "selector": ["matchLabels": ["app": "web"]], "template": ["metadata": ["labels": ["app": "web"]]]
        ]
        web["spec", "template", "spec", "containers"] = [
            ["name": "c", "image": "web:1"], ["name": "d", "image": "archive:1"]
        ]
        _ = try await cluster.make(.deployments, web)
        let pod: JSON = try await cluster.wait("a ready replica") {
            try await cluster.pods().first { pod in
                (pod["status", "conditions"]?.elements ?? []).contains {
                    $0["type"] == "Ready" && $0["status"] == "True"
                }
            }
        }
        let digest: String = "sha256:" + String(repeating: "a", count: 64)
        let statuses: JSON = [
            ["name": "c", "image": "web:1", "imageID": .string("docker.io/library/web@\(digest)")],
            ["name": "d", "image": "archive:1", "imageID": .string(digest)]
        ]
        _ = try await cluster.client.patch(
            .pods, namespace: "default", name: pod.name, subresource: "status", type: .merge,
            ["status": ["containerStatuses": statuses]])
        let (spare, sizes) = try await cluster.wait("a spare node") { try await named(cluster).first }
        #expect(sizes == ["docker.io/library/web@\(digest)": 0])
        func digests() async throws -> String? {
            try await cluster.client.get(.nodes, namespace: nil, name: spare).annotations["tern.local/spare-digests"]
        }
        let owner: String = try #require(pod.controllerReference?["uid"]?.string)
        #expect(try await digests() == "\(owner)/\(Self.image)@\(digest)")

        // The replacement stays pending.
        for name in ["w1", "w2"] {
            _ = try await cluster.client.patch(
                .nodes, namespace: nil, name: name, subresource: nil, type: .merge, ["spec": ["unschedulable": true]])
        }
        try await cluster.client.delete(.pods, namespace: "default", name: pod.name, DeleteOptions())
        try await cluster.until("no node is named") { try await named(cluster).isEmpty }
        #expect(try await digests() == "\(owner)/\(Self.image)@\(digest)")
        try await cluster.client.delete(.deployments, namespace: "default", name: "web", DeleteOptions())
        try await cluster.until("the digest is gone") { try await digests() == nil }
    }

    private func setStatus(_ status: JSON, of node: String, _ cluster: LoopsCluster) async throws {
        _ = try await cluster.client.patch(
            .nodes, namespace: nil, name: node, subresource: "status", type: .merge, ["status": status])
    }

    private func named(_ cluster: LoopsCluster) async throws -> [String: [String: Int64]] {
        let nodes = try await cluster.client.list(.nodes, namespace: nil, ListOptions()).items
        return Dictionary(uniqueKeysWithValues: nodes.map { ($0.name, SpareImages(of: $0).sizes) })
            .filter { !$0.value.isEmpty }
    }

    private func play(in cluster: LoopsCluster) async throws {
        let (names, images): ([String], JSON) = (
            (1...6).map { "w\($0)" }, ["images": [["names": [.string(Self.image)], "sizeBytes": 700]]]
        )
        let traits: JSON = .array(WorkerTrait.allCases.map(\.rawValue).sorted().map { .string($0) })
        for name in names {
            try await cluster.join(name)
            try await setStatus(["declaredFeatures": traits], of: name, cluster)
        }
        var web: JSON = ["apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": "web"]]
        web["spec"] = [
            "selector": ["matchLabels": ["app": "web"]], "template": ["metadata": ["labels": ["app": "web"]]]
        ]
        web["spec", "template", "spec", "containers"] = [
            ["name": "c", "image": "web:1"], ["name": "d", "image": "local:1", "imagePullPolicy": "Never"]
        ]
        _ = try await cluster.make(.deployments, web)
        let home = try await cluster.wait("a home") { try await cluster.pods().first?["spec", "nodeName"]?.string }
        try await setStatus(images, of: home, cluster)
        let (spare, sizes) = try await cluster.wait("a spare node") { try await named(cluster).first }
        #expect(spare != home && sizes == [Self.image: 700])
        #expect(try await named(cluster).count == 1)

        let both: JSON = ["images": [["names": [.string(Self.image)]], ["names": ["docker.io/library/local:1"]]]]
        try await setStatus(both, of: spare, cluster)
        cluster.kill(home)
        let next = try await cluster.wait("a replacement") { () async throws -> String? in
            for name in names where name != home { cluster.controllers.hear([home: 4000], from: name) }
            return try await cluster.pods().compactMap { $0["spec", "nodeName"]?.string }.first { $0 != home }
        }
        #expect(next == spare)
        #expect(try await cluster.pods().allSatisfy { !$0.isBeingDeleted })

        try await cluster.client.delete(.deployments, namespace: "default", name: "web", DeleteOptions())
        try await cluster.until("no node is named") { try await named(cluster).isEmpty }
    }
}
