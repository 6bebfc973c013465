// The first moments of a new leader, whose caches may not show yet what its predecessor wrote last.
import API
import APIServer
import Controllers
import Synchronization
import Testing

private func workload(_ apiVersion: String, _ kind: String, _ name: String, _ count: JSON) -> JSON {
    let labels: JSON = ["app": .string(name)]
    var spec: JSON = [
        "template": [
            "metadata": ["labels": labels], "spec": ["containers": [["name": "c", "image": "web:1"]]]
        ]
    ]
    if kind == "Job" {
        spec["template", "spec", "restartPolicy"] = "Never"
    } else {
        spec["selector", "matchLabels"] = labels
    }
    for member in count.object ?? [:] { spec[member.key] = member.value }
    return ["apiVersion": .string(apiVersion), "kind": .string(kind), "metadata": ["name": .string(name)], "spec": spec]
}

@Suite(.serialized, .timeLimit(.minutes(3)))
struct LeadershipTests {
    private func withCluster(
        lag: Duration, broken: BrokenLists = BrokenLists(), _ body: (LoopsCluster) async throws -> Void
    ) async throws {
        let cluster = try await LoopsCluster(lag: lag, broken: broken)
        do {
            try await cluster.join("w1")
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    @Test func `a new leader serves the pods that came while no master led`() async throws {
        try await withCluster(lag: .zero) { cluster in
            let client = cluster.client
            try await cluster.wait("the account") {
                try await client.get(.serviceAccounts, namespace: "default", name: "default")
            }
            try await cluster.deactivate()
            let devices: JSON = ["requests": [["name": "r", "exactly": ["deviceClassName": "gpu"]]]]
            let template: JSON = [
                "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaimTemplate", "metadata": ["name": "one"],
                "spec": ["spec": ["devices": devices]]
            ]
            _ = try await cluster.make(.resourceClaimTemplates, template)
            func make(_ name: String, _ path: [String], _ value: JSON) async throws {
                var pod: JSON = ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)]]
                pod["spec", "containers"] = [["name": "c", "image": "web:1"]]
                pod.setValue(value, at: path)
                _ = try await cluster.make(.pods, pod)
            }
            let claim: JSON = ["accessModes": ["ReadWriteOnce"], "resources": ["requests": ["storage": "1Gi"]]]
            let volume: JSON = ["name": "v", "ephemeral": ["volumeClaimTemplate": ["spec": claim]]]
            try await make("disk", ["spec", "volumes"], [volume])
            try await make("gpu", ["spec", "resourceClaims"], [["name": "gpu", "resourceClaimTemplateName": "one"]])
            try await make("stray", ["metadata", "finalizers"], ["batch.kubernetes.io/job-tracking"])
            cluster.activate()
            try await cluster.wait("the claim of the volume") {
                try await client.get(.persistentVolumeClaims, namespace: "default", name: "disk-v")
            }
            try await cluster.until("the claim of the device") {
                try await client.list(.resourceClaims, namespace: "default", ListOptions()).items.count == 1
            }
            try await cluster.until("the finalizer is gone") {
                try await client.get(.pods, namespace: "default", name: "stray").finalizers.isEmpty
            }
        }
    }

    @Test func `a kind that cannot be listed holds only the controllers that read it`() async throws {
        let broken = BrokenLists([.pods])
        try await withCluster(lag: .zero, broken: broken) { cluster in
            _ = try await cluster.make(.pods, pod("orphan", labels: ["app": "set"]).withoutIdentity)
            _ = try await cluster.make(.replicaSets, workload("apps/v1", "ReplicaSet", "set", ["replicas": 2]))
            try await cluster.until("the wait is known") {
                cluster.controllers.waits["pods"]?.contains("replicaset-controller") == true
            }
            #expect(cluster.controllers.waits.keys.sorted() == ["pods"])
            #expect(cluster.controllers.waits["pods"]?.contains("service-account-controller") == false)
            #expect(try await cluster.pods().map(\.name) == ["orphan"])
            broken.resources.withLock { $0 = [] }
            try await cluster.until("the set has adopted one pod and made another") {
                let set = try await cluster.client.get(.replicaSets, namespace: "default", name: "set")
                return set["status", "replicas"]?.int == 2 && cluster.controllers.waits.isEmpty
            }
            #expect(try await cluster.pods().count == 2)
        }
    }

    @Test func `the garbage collector works beside a kind that cannot be listed`() async throws {
        let broken = BrokenLists([GroupVersionResource("", "v1", "podtemplates")])
        try await withCluster(lag: .zero, broken: broken) { cluster in
            let owner: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "name": "gone", "uid": "gone"]
            let map: JSON = [
                "apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "left", "ownerReferences": [owner]]
            ]
            _ = try await cluster.make(.configMaps, map)
            try await cluster.until("the dependent is collected") {
                let maps = try await cluster.client.list(.configMaps, namespace: "default", ListOptions()).items
                return !maps.contains { $0.name == "left" }
            }
            #expect(cluster.controllers.waits == ["podtemplates": ["garbage-collector-controller"]])
            broken.resources.withLock { $0 = [] }
            try await cluster.until("the wait ends") { cluster.controllers.waits.isEmpty }
        }
    }

    /// With the longer lag, the loops start while the cache of pods is behind.
    @Test(arguments: [1, 4]) func `a new leader whose caches are late creates no pod twice`(lag: Int) async throws {
        try await withCluster(lag: .seconds(lag)) { cluster in
            let client = cluster.client
            let start = try await client.list(.pods, namespace: "default", ListOptions()).resourceVersion
            let events = try await client.watch(
                .pods, namespace: "default", ListOptions(resourceVersion: start))
            _ = try await cluster.make(.daemonSets, workload("apps/v1", "DaemonSet", "each", [:]))
            _ = try await cluster.make(.replicaSets, workload("apps/v1", "ReplicaSet", "set", ["replicas": 3]))
            _ = try await cluster.make(.jobs, workload("batch/v1", "Job", "job", ["parallelism": 3]))
            try await cluster.until("seven pods") { try await cluster.pods().count == 7 }
            try await cluster.deactivate()
            cluster.activate()
            // These counts are reached only by the new leader, which writes the status after it created the pods.
            _ = try await client.patch(
                .replicaSets, namespace: "default", name: "set", subresource: nil, type: .merge,
                ["spec": ["replicas": 4]])
            _ = try await client.patch(
                .jobs, namespace: "default", name: "job", subresource: nil, type: .merge, ["spec": ["parallelism": 4]])
            try await cluster.until("four pods of each") {
                let set = try await client.get(.replicaSets, namespace: "default", name: "set")
                let job = try await client.get(.jobs, namespace: "default", name: "job")
                return set["status", "replicas"]?.int == 4 && job["status", "active"]?.int == 4
            }
            _ = try await cluster.make(.pods, pod("last", labels: [:]).withoutIdentity)
            var created: [String: Int] = [:]
            for try await case .added(let pod) in events {
                if pod.name == "last" { break }
                created[pod.labels["app"] ?? "", default: 0] += 1
            }
            #expect(created == ["each": 1, "set": 4, "job": 4])
        }
    }

    @Test func `a copy that is brought up to date shows the last write`() async throws {
        try await withCluster(lag: .zero) { cluster in
            let late = LaggingClient(base: cluster.client, lag: .milliseconds(500))
            let pods = Informer<JSON>(late, InformerScope(.pods))
            let quiet = Informer<JSON>(late, InformerScope(.configMaps, namespace: "quiet"))
            pods.start()
            quiet.start()
            await pods.waitForSync()
            let made = try await cluster.make(.pods, pod("last", labels: [:]).withoutIdentity)
            await late.bringUpToDate([pods, quiet])
            #expect(pods.get("default/last") != nil)
            for copy in [pods, quiet] {
                #expect(UInt64(copy.resourceVersion) ?? 0 >= UInt64(made.resourceVersion) ?? .max)
                copy.stop()
            }
        }
    }

    @Test func `a missing object may have a successor of its name`() async throws {
        try await withCluster(lag: .zero) { cluster in
            let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "m"]]
            let made = try await cluster.client.create(.configMaps, namespace: "default", map)
            let leader = ActingLeader(
                client: cluster.client, recorder: EventRecorder(component: "test", now: loopsNow), component: "test",
                now: loopsNow)
            for (uid, isMissing) in [("earlier", true), (made.uid, false), ("", false)] {
                let target = Target(namespace: "default", name: "m", uid: uid)
                let performed = await leader.perform([.require(.missing(.configMaps, target))])
                #expect(performed.failures.isEmpty == isMissing, "\(uid)")
            }
        }
    }

    @Test func `a loop works on an object that appears while it takes up its work`() async throws {
        try await withCluster(lag: .zero) { cluster in
            let served = ServedResources(current: { [] }, onChange: { _ in })
            let options = ControllerOptions(identity: "m1", rootCA: "", served: served)
            let setup = ControllerSetup(
                Caches(cluster.client), GarbageCollector(cluster.client, served), options)
            let (worked, output) = AsyncStream.makeStream(of: String.self)
            let itself = LoopHolder()
            let appears: @Sendable () -> [String] = {
                itself.loop.withLock { $0 }?.enqueue("new")
                return ["known"]
            }
            let loop = Loop("test", setup, seed: appears) { key, leader in
                output.yield(key)
                return await leader.perform([])
            }
            itself.loop.withLock { $0 = loop }
            let recorder = EventRecorder(component: "test", now: loopsNow)
            loop.activate(
                ActingLeader(client: cluster.client, recorder: recorder, component: "test", now: loopsNow))
            var keys: Set<String> = []
            for await key in worked.prefix(2) { keys.insert(key) }
            #expect(keys == ["known", "new"])
            loop.deactivate()
            itself.loop.withLock { $0 = nil }
        }
    }
}

/// Lets a loop's closures name the loop.
private final class LoopHolder: Sendable {
    let loop = Mutex<Loop?>(nil)
}

extension JSON {
    /// As a client sends it: the API server gives the rest.
    fileprivate var withoutIdentity: JSON {
        var copy = self
        for field in ["uid", "resourceVersion", "creationTimestamp"] { copy["metadata", field] = nil }
        return copy
    }
}
