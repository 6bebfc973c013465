// The whole way of a claim: found or made volume, pod, end. On a real API server with hollow nodes.
import API
import APIServer
import Access
import Controllers
import Foundation
import LocalVolumes
import Synchronization
import Testing

private func claim(_ name: String, _ size: String = "1Gi", storageClass: String? = nil, selector: JSON? = nil) -> JSON {
    var spec: JSON = ["accessModes": ["ReadWriteOnce"], "resources": ["requests": ["storage": .string(size)]]]
    if let storageClass { spec["storageClassName"] = .string(storageClass) }
    if let selector { spec["selector"] = ["matchLabels": selector] }
    return [
        "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": ["name": .string(name)], "spec": spec
    ]
}

private func volume(_ name: String, _ size: String, labels: JSON = [:], policy: String = "Retain") -> JSON {
    [
        "apiVersion": "v1", "kind": "PersistentVolume", "metadata": ["name": .string(name), "labels": labels],
        "spec": [
            "capacity": ["storage": .string(size)], "accessModes": ["ReadWriteOnce"],
            "persistentVolumeReclaimPolicy": .string(policy), "hostPath": ["path": "/data"]
        ]
    ]
}

private func user(_ name: String, of claim: String) -> JSON {
    [
        "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)],
        "spec": [
            "containers": [["name": "c", "image": "web:1"]], "terminationGracePeriodSeconds": 1,
            "volumes": [["name": "data", "persistentVolumeClaim": ["claimName": .string(claim)]]]
        ]
    ]
}

@Suite(.serialized, .timeLimit(.minutes(3)))
struct ClaimTests {
    private func withCluster(_ body: (LoopsCluster) async throws -> Void) async throws {
        let cluster = try await LoopsCluster()
        do {
            try await cluster.join("w1")
            try await cluster.join("w2")
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    private func bound(_ cluster: LoopsCluster, _ name: String) async throws -> JSON {
        try await cluster.wait("claim \(name) bound") {
            let found = try await cluster.client.get(.persistentVolumeClaims, namespace: "default", name: name)
            return found["status", "phase"] == "Bound" ? found : JSON?.none
        }
    }

    @Test func `a claim and a volume that name each other are bound, also with different classes`() async throws {
        try await withCluster { cluster in
            var kept = volume("kept", "2Gi")
            kept["spec", "claimRef"] = [
                "apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": "default", "name": "c"
            ]
            _ = try await cluster.client.create(.persistentVolumes, namespace: nil, kept)
            var wanted = claim("c", storageClass: "other")
            wanted["spec", "volumeName"] = "kept"
            _ = try await cluster.make(.persistentVolumeClaims, wanted)
            #expect(try await bound(cluster, "c")["status", "capacity", "storage"] == "2Gi")
        }
    }

    @Test func `a reserved volume is bound whatever its class, and one that is too small is passed over`() async throws
    {
        try await withCluster { cluster in
            for (name, size) in [("large", "2Gi"), ("small", "1Mi")] {
                var reserved = volume(name, size)
                reserved["spec", "claimRef"] = ["namespace": "default", "name": .string(name)]
                _ = try await cluster.client.create(.persistentVolumes, namespace: nil, reserved)
            }
            _ = try await cluster.client.create(.persistentVolumes, namespace: nil, volume("free", "1Gi"))
            _ = try await cluster.make(.persistentVolumeClaims, claim("large", storageClass: "other"))
            _ = try await cluster.make(.persistentVolumeClaims, claim("small", storageClass: ""))
            #expect(try await bound(cluster, "large")["spec", "volumeName"] == "large")
            #expect(try await bound(cluster, "small")["spec", "volumeName"] == "free")
        }
    }

    @Test func `a claim takes the smallest volume that suits it, and leaves it Released`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            for one in [volume("large", "10Gi"), volume("small", "2Gi"), volume("tiny", "1Mi")] {
                _ = try await client.create(.persistentVolumes, namespace: nil, one)
            }
            _ = try await cluster.make(.persistentVolumeClaims, claim("c", storageClass: ""))
            let found = try await bound(cluster, "c")
            #expect(found["spec", "volumeName"] == "small")
            #expect(found["status", "capacity", "storage"] == "2Gi")
            _ = try await cluster.make(
                .persistentVolumeClaims, claim("picky", storageClass: "", selector: ["disk": "fast"]))
            _ = try await client.create(
                .persistentVolumes, namespace: nil, volume("ssd", "1Gi", labels: ["disk": "fast"]))
            #expect(try await bound(cluster, "picky")["spec", "volumeName"] == "ssd")
            try await client.delete(.persistentVolumeClaims, namespace: "default", name: "c", DeleteOptions())
            try await cluster.until("volume released") {
                try await client.get(.persistentVolumes, namespace: nil, name: "small")["status", "phase"] == "Released"
            }
        }
    }

    @Test func `a volume is made on the node of the first pod, is held while the pod lives, and goes with its claim`()
        async throws
    {
        try await withCluster { cluster in
            let client = cluster.client
            try await Bootstrap(client: client).ensureDefaultStorageClass()
            _ = try await cluster.make(.persistentVolumeClaims, claim("data"))
            _ = try await cluster.make(.pods, user("p", of: "data"))
            let found = try await bound(cluster, "data")
            let pod = try await cluster.wait("pod placed") {
                let pod = try await client.get(.pods, namespace: "default", name: "p")
                return pod["spec", "nodeName"] == nil ? JSON?.none : pod
            }
            let node = pod["spec", "nodeName"]?.string ?? ""
            let name = found["spec", "volumeName"]?.string ?? ""
            let made = try await client.get(.persistentVolumes, namespace: nil, name: name)
            #expect(made.annotations[LocalStorage.node] == node)
            // A second pod follows the data.
            _ = try await cluster.make(.pods, user("q", of: "data"))
            try await cluster.until("second pod placed") {
                try await client.get(.pods, namespace: "default", name: "q")["spec", "nodeName"]?.string == node
            }
            try await client.delete(.persistentVolumeClaims, namespace: "default", name: "data", DeleteOptions())
            let held = try await client.get(.persistentVolumeClaims, namespace: "default", name: "data")
            #expect(held.isBeingDeleted)
            for name in ["p", "q"] { try await client.delete(.pods, namespace: "default", name: name, DeleteOptions()) }
            // The node is told to remove the directory; here the test is the kubelet.
            try await cluster.until("removal asked") {
                LocalStorage.removals(try await client.get(.nodes, namespace: nil, name: node)) == [name]
            }
            _ = try await client.patch(
                .nodes, namespace: nil, name: node, subresource: nil, type: .merge,
                ["metadata": ["annotations": [LocalStorage.removalList: .null]]])
            try await cluster.until("volume gone") {
                try await client.list(.persistentVolumes, namespace: nil, ListOptions()).items.isEmpty
            }
        }
    }

    @Test(arguments: [true, false])
    func `a new volume may start empty until its worker reports, and is lost with its Node`(reports: Bool) async throws
    {
        try await withCluster { cluster in
            let client = cluster.client
            for node in ["w1", "w2"] where reports {
                _ = try await client.patch(
                    .nodes, namespace: nil, name: node, subresource: "status", type: .merge,
                    ["status": ["declaredFeatures": [.string(VolumePresence.workerFeature)]]])
            }
            try await Bootstrap(client: client).ensureDefaultStorageClass()
            _ = try await cluster.make(.persistentVolumeClaims, claim("data"))
            _ = try await cluster.make(.pods, user("p", of: "data"))
            let found = try await bound(cluster, "data")
            let volume = { try await client.get(.persistentVolumes, namespace: nil, name: "pvc-\(found.uid)") }
            #expect(EmptyStart.isAllowed(try await volume(), found) == reports)
            _ = try await client.patch(
                .persistentVolumeClaims, namespace: "default", name: "data", subresource: "status", type: .merge,
                try #require(VolumePresence.patch(of: found, cause: nil, now: 1000)))
            try await cluster.until("permission withdrawn") {
                try await volume().annotations[EmptyStart.annotation] == nil
            }
            let node = try #require(try await volume().annotations[LocalStorage.node])
            try await client.delete(.nodes, namespace: nil, name: node, DeleteOptions())
            try await cluster.until("loss reported") {
                VolumePresence(of: try await bound(cluster, "data")).cause == .nodeGone
            }
            _ = try await client.create(
                .nodes, namespace: nil, ["apiVersion": "v1", "kind": "Node", "metadata": ["name": .string(node)]])
            try await cluster.until("loss ended") { VolumePresence(of: try await bound(cluster, "data")).cause == nil }
        }
    }

    @Test func `a waiting claim without a class gets a later default class, and a claim with an empty class does not`()
        async throws
    {
        try await withCluster { cluster in
            let client = cluster.client
            _ = try await cluster.make(.persistentVolumeClaims, claim("static", "5Gi", storageClass: ""))
            _ = try await cluster.make(.persistentVolumeClaims, claim("early"))
            _ = try await cluster.make(.pods, user("p", of: "early"))
            try await cluster.until("the claim waits") {
                try await client.list(.events, namespace: "default", ListOptions()).items.contains {
                    $0["reason"] == "FailedBinding" && $0["involvedObject", "name"] == "early"
                }
            }
            try await Bootstrap(client: client).ensureDefaultStorageClass()
            #expect(try await bound(cluster, "early")["spec", "storageClassName"] == "local")
            _ = try await client.create(.persistentVolumes, namespace: nil, volume("plain", "5Gi"))
            #expect(try await bound(cluster, "static")["spec", "storageClassName"] == "")
        }
    }

    @Test func `a pod's ephemeral volume gets a claim that goes with the pod`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            try await Bootstrap(client: client).ensureDefaultStorageClass()
            var pod = user("e", of: "none")
            let template: JSON = ["spec": claim("x")["spec"] ?? [:]]
            pod["spec", "volumes"] = [["name": "scratch", "ephemeral": ["volumeClaimTemplate": template]]]
            _ = try await cluster.make(.pods, pod)
            #expect(try await bound(cluster, "e-scratch").controllerReference?["name"] == "e")
            try await client.delete(.pods, namespace: "default", name: "e", DeleteOptions())
            try await cluster.until("claim gone") {
                try await client.list(.persistentVolumeClaims, namespace: "default", ListOptions()).items.isEmpty
            }
        }
    }

    @Test func `a pending pod whose ephemeral claim is deleted gets a new one`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            var pod = user("e", of: "none")
            let template: JSON = ["spec": claim("x", storageClass: "")["spec"] ?? [:]]
            pod["spec", "volumes"] = [["name": "scratch", "ephemeral": ["volumeClaimTemplate": template]]]
            _ = try await cluster.make(.pods, pod)
            let first: JSON = try await cluster.wait("the first claim") {
                try await client.get(.persistentVolumeClaims, namespace: "default", name: "e-scratch")
            }
            try await client.delete(.persistentVolumeClaims, namespace: "default", name: "e-scratch", DeleteOptions())
            try await cluster.until("the second claim") {
                try await client.get(.persistentVolumeClaims, namespace: "default", name: "e-scratch").uid != first.uid
            }
        }
    }

    @Test func `a deleted VolumeAttributesClass goes when its last claim is gone`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            let fast: JSON = [
                "apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttributesClass",
                "metadata": ["name": "fast"],
                "driverName": "disk.example", "parameters": ["iops": "100"]
            ]
            _ = try await client.create(.volumeAttributesClasses, namespace: nil, fast)
            var last = claim("last", storageClass: "")
            last["spec", "volumeAttributesClassName"] = "fast"
            _ = try await cluster.make(.persistentVolumeClaims, last)
            try await client.delete(.volumeAttributesClasses, namespace: nil, name: "fast", DeleteOptions())
            try await client.delete(.persistentVolumeClaims, namespace: "default", name: "last", DeleteOptions())
            try await cluster.until("class gone") {
                try await client.list(.volumeAttributesClasses, namespace: nil, ListOptions()).items.isEmpty
            }
        }
    }

    @Test func `a FlowSchema reports whether its priority level exists`() async throws {
        try await withCluster { cluster in
            func dangling(_ name: String, _ status: JSON) async throws {
                try await cluster.until("condition of \(name)") {
                    let found = try await cluster.client.get(.flowSchemas, namespace: nil, name: name)
                    let condition = found["status", "conditions"]?.elements.first { $0["type"] == "Dangling" }
                    return condition?["status"] == status
                }
            }
            try await dangling("global-default", "False")
            let lost: JSON = [
                "apiVersion": "flowcontrol.apiserver.k8s.io/v1", "kind": "FlowSchema", "metadata": ["name": "lost"],
                "spec": ["priorityLevelConfiguration": ["name": "gone"]]
            ]
            _ = try await cluster.client.create(.flowSchemas, namespace: nil, lost)
            try await dangling("lost", "True")
        }
    }

    @Test func `a quota counts existing, new and deleted objects`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            _ = try await cluster.make(
                .configMaps, ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "a"]])
            let hard: JSON = ["count/configmaps": "10", "pods": "5", "requests.cpu": "1"]
            _ = try await cluster.make(
                .resourceQuotas,
                ["apiVersion": "v1", "kind": "ResourceQuota", "metadata": ["name": "q"], "spec": ["hard": hard]])
            func used(_ name: String, _ amount: JSON) async throws {
                try await cluster.until("\(name) = \(amount)") {
                    try await client.get(.resourceQuotas, namespace: "default", name: "q")["status", "used", name]
                        == amount
                }
            }
            // The published CA is a config map too.
            try await used("count/configmaps", "2")
            var pod = user("p", of: "none")
            pod["spec", "volumes"] = nil
            pod["spec", "containers"] = [
                ["name": "c", "image": "web:1", "resources": ["requests": ["cpu": "300m"]]]
            ]
            _ = try await cluster.make(.pods, pod)
            try await used("requests.cpu", "300m")
            try await client.delete(.pods, namespace: "default", name: "p", DeleteOptions())
            try await used("pods", "0")
            try await client.delete(.configMaps, namespace: "default", name: "a", DeleteOptions())
            try await used("count/configmaps", "1")
        }
    }

    @Test func `a new quota counts an object that is created during its first count`() async throws {
        try await withCluster { cluster in
            let client = cluster.client
            let isCreated = Mutex(false)
            try await cluster.deactivate()
            let leader = TermClient(
                client,
                afterList: { resource in
                    guard resource == .limitRanges, !isCreated.withLock({ exchange(&$0, with: true) }) else { return }
                    let late: JSON = [
                        "apiVersion": "v1", "kind": "LimitRange", "metadata": ["name": "late"], "spec": ["limits": []]
                    ]
                    await #expect(throws: Never.self) { _ = try await cluster.make(.limitRanges, late) }
                })
            cluster.controllers.activate(client: leader)
            let hard: JSON = ["count/limitranges": "10"]
            _ = try await cluster.make(
                .resourceQuotas,
                ["apiVersion": "v1", "kind": "ResourceQuota", "metadata": ["name": "q"], "spec": ["hard": hard]])
            try await cluster.until("the late object counts") {
                let quota = try await client.get(.resourceQuotas, namespace: "default", name: "q")
                return quota["status", "used", "count/limitranges"] == "1"
            }
        }
    }
}
