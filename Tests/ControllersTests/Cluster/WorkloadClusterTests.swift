// Jobs, stateful sets, budgets and autoscalers on the real API server with hollow nodes.
import API
import APIServer
import Controllers
import Testing

private func template(_ name: String, image: String, restart: String = "Always") -> JSON {
    [
        "metadata": ["labels": ["app": .string(name)]],
        "spec": [
            "restartPolicy": .string(restart), "terminationGracePeriodSeconds": 0,
            "containers": [["name": "c", "image": .string(image)]]
        ]
    ]
}

private func job(_ name: String, image: String = "done", _ extra: JSON = [:]) -> JSON {
    var spec: JSON = ["template": template(name, image: image, restart: "Never")]
    for member in extra.object ?? [:] { spec[member.key] = member.value }
    return ["apiVersion": "batch/v1", "kind": "Job", "metadata": ["name": .string(name)], "spec": spec]
}

private func statefulSet(_ name: String, replicas: Int64) -> JSON {
    [
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": ["name": .string(name)],
        "spec": [
            "replicas": .int(replicas), "serviceName": .string(name),
            "selector": ["matchLabels": ["app": .string(name)]], "template": template(name, image: "web:1")
        ]
    ]
}

private func isTrue(_ object: JSON, _ type: String) -> Bool {
    (object["status", "conditions"]?.elements ?? []).contains { $0["type"]?.string == type && $0["status"] == "True" }
}

@Suite(.serialized, .timeLimit(.minutes(3)))
struct WorkloadClusterTests {
    private func withCluster(_ body: (LoopsCluster) async throws -> Void) async throws {
        let cluster = try await LoopsCluster()
        do {
            try await cluster.join("w1")
            try await body(cluster)
        } catch {
            await cluster.stop()
            throw error
        }
        await cluster.stop()
    }

    private func get(_ cluster: LoopsCluster, _ resource: GroupVersionResource, _ name: String) async throws -> JSON {
        try await cluster.client.get(resource, namespace: "default", name: name)
    }

    @Test func `a job whose controller changes again and again counts each pod once`() async throws {
        try await withCluster { cluster in
            _ = try await cluster.make(.jobs, job("many", ["completions": 40, "parallelism": 8]))
            var terms = 0
            while !isTrue(try await get(cluster, .jobs, "many"), "Complete") {
                try await Task.sleep(for: .milliseconds(60))
                try await cluster.deactivate()
                cluster.activate()
                terms += 1
                // On a slow machine the job needs longer terms than these.
                if terms % 10 == 0 { try await Task.sleep(for: .seconds(1)) }
            }
            let done = try await get(cluster, .jobs, "many")
            #expect(done["status", "succeeded"]?.int == 40 && done["status", "failed"]?.int ?? 0 == 0)
            #expect(done["status", "uncountedTerminatedPods"]?.object?.isEmpty != false)
            let pods = try await cluster.pods("job-name=many")
            #expect(pods.count == 40)
            #expect(pods.allSatisfy { $0.finalizers.isEmpty })
        }
    }

    @Test func `a deleted job takes its pods along, though they carry its finalizer`() async throws {
        try await withCluster { cluster in
            _ = try await cluster.make(.jobs, job("long", image: "web:1", ["parallelism": 3]))
            try await cluster.until("three pods run") {
                try await get(cluster, .jobs, "long")["status", "ready"]?.int == 3
            }
            try await cluster.client.delete(
                .jobs, namespace: "default", name: "long", DeleteOptions(propagationPolicy: "Background"))
            try await cluster.until("end of the pods") { try await cluster.pods("job-name=long").isEmpty }
        }
    }

    @Test func `a cron job that is late starts at once, and its finished job is deleted after its TTL`() async throws {
        try await withCluster { cluster in
            let cron: JSON = [
                "apiVersion": "batch/v1", "kind": "CronJob", "metadata": ["name": "tick"],
                "spec": [
                    "schedule": "* * * * *",
                    "jobTemplate": [
                        "spec": [
                            "ttlSecondsAfterFinished": 1, "template": template("tick", image: "done", restart: "Never")
                        ]
                    ]
                ]
            ]
            _ = try await cluster.make(.cronJobs, cron)
            let last: JSON = [
                "status": ["lastScheduleTime": .string(Timestamp.seconds(loopsNow() - 120_000))]
            ]
            _ = try await cluster.client.patch(
                .cronJobs, namespace: "default", name: "tick", subresource: "status", type: .merge, last)
            let made = try await cluster.wait("a job") {
                try await cluster.client.list(.jobs, namespace: "default", ListOptions()).items.first
            }
            #expect(made["metadata", "ownerReferences"]?[0]?["kind"] == "CronJob")
            try await cluster.until("end of the job") {
                try await !cluster.client.list(.jobs, namespace: "default", ListOptions()).items.contains {
                    $0.uid == made.uid
                }
            }
        }
    }

    @Test func `a changed schedule starts no job for its past times`() async throws {
        try await withCluster { cluster in
            func patch(_ name: String, _ subresource: String?, _ body: JSON) async throws {
                _ = try await cluster.client.patch(
                    .cronJobs, namespace: "default", name: name, subresource: subresource, type: .merge, body)
            }
            func jobs() async throws -> [String] {
                try await cluster.client.list(.jobs, namespace: "default", ListOptions()).items.map(\.name)
            }
            let job: JSON = ["spec": ["template": template("tick", image: "done", restart: "Never")]]
            let late: JSON = ["status": ["lastScheduleTime": "2020-01-01T00:00:00Z"]]
            for name in ["edited", "before", "after"] {
                let spec: JSON = ["schedule": "0 0 1 1 *", "jobTemplate": job, "suspend": .bool(name == "edited")]
                _ = try await cluster.make(
                    .cronJobs,
                    ["apiVersion": "batch/v1", "kind": "CronJob", "metadata": ["name": .string(name)], "spec": spec])
            }
            try await patch("edited", "status", late)
            // The jobs of the two others show that the controller has seen the changes before theirs.
            try await patch("before", "status", late)
            try await cluster.until("the first job") { try await !jobs().isEmpty }
            try await patch("edited", nil, ["spec": ["schedule": "0 0 1 2 *", "suspend": false]])
            try await patch("after", "status", late)
            try await cluster.until("the second job") { try await jobs().contains { $0.hasPrefix("after") } }
            #expect(try await jobs().count == 2)
        }
    }

    @Test func `a stateful set starts, rolls and shrinks in order`() async throws {
        try await withCluster { cluster in
            _ = try await cluster.make(.statefulSets, statefulSet("db", replicas: 3))
            let ready = { (revision: String?) in
                try await cluster.until("three ready") {
                    let found = try await get(cluster, .statefulSets, "db"), status = found["status"] ?? .null
                    return status["availableReplicas"]?.int == 3 && status["updatedReplicas"]?.int == 3
                        && status["observedGeneration"]?.int == found.generation
                        && status["currentRevision"] == status["updateRevision"]
                        && status["currentRevision"]?.string != revision
                }
            }
            try await ready(nil)
            let first = try await cluster.pods("app=db")
            #expect(first.map(\.name).sorted() == ["db-0", "db-1", "db-2"])
            let creations = first.sorted { $0.name < $1.name }.map { Int64($0.resourceVersion) ?? 0 }
            #expect(creations == creations.sorted())
            #expect(first.allSatisfy { $0["spec", "subdomain"] == "db" && $0["spec", "hostname"]?.string == $0.name })

            let revision = try await get(cluster, .statefulSets, "db")["status", "currentRevision"]?.string
            let change: JSON = ["spec": ["template": ["spec": ["containers": [["name": "c", "image": "web:2"]]]]]]
            _ = try await cluster.client.patch(
                .statefulSets, namespace: "default", name: "db", subresource: nil, type: .strategic, change)
            try await ready(revision)
            let second = try await cluster.pods("app=db")
            #expect(second.allSatisfy { $0["spec", "containers"]?[0]?["image"] == "web:2" })
            #expect(Set(second.map(\.uid)).isDisjoint(with: first.map(\.uid)))

            _ = try await cluster.client.patch(
                .statefulSets, namespace: "default", name: "db", subresource: "scale", type: .merge,
                ["spec": ["replicas": 1]])
            try await cluster.until("one pod") { try await cluster.pods("app=db").map(\.name) == ["db-0"] }
        }
    }

    @Test func `a budget holds back evictions until a new pod is ready`() async throws {
        try await withCluster { cluster in
            // No StatefulSet: a new pod with the evicted one's name may count as evicted for two minutes.
            let spec: JSON = [
                "replicas": 2, "selector": ["matchLabels": ["app": "db"]], "template": template("db", image: "web:1")
            ]
            _ = try await cluster.make(.replicaSets, ["metadata": ["name": "db"], "spec": spec])
            let budget: JSON = [
                "apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": ["name": "db"],
                "spec": ["maxUnavailable": 1, "selector": ["matchLabels": ["app": "db"]]]
            ]
            _ = try await cluster.make(.podDisruptionBudgets, budget)
            let allowed = {
                try await cluster.until("one disruption allowed") {
                    let status = try await get(cluster, .podDisruptionBudgets, "db")["status"]
                    return status?["disruptionsAllowed"]?.int == 1 && status?["expectedPods"]?.int == 2
                }
            }
            try await allowed()
            // Without a controller nothing raises the budget's allowance again.
            try await cluster.deactivate()
            let names = try await cluster.pods("app=db").map(\.name)
            try await evict(cluster, names[0])
            let refusal = await #expect(throws: StatusError.self) { try await evict(cluster, names[1]) }
            #expect(refusal?.code == 429)
            cluster.activate()
            try await allowed()
            try await evict(cluster, names[1])
        }
    }

    private func evict(_ cluster: LoopsCluster, _ name: String) async throws {
        let eviction: JSON = ["apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": .string(name)]]
        _ = try await cluster.client.create(
            .pods, namespace: "default", name: name, subresource: "eviction", eviction)
    }

    @Test func `an autoscaler reports that the metrics API is not served`() async throws {
        try await withCluster { cluster in
            _ = try await cluster.make(.statefulSets, statefulSet("db", replicas: 1))
            let scaler: JSON = [
                "apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": ["name": "db"],
                "spec": [
                    "scaleTargetRef": ["apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db"], "maxReplicas": 3
                ]
            ]
            _ = try await cluster.make(.horizontalPodAutoscalers, scaler)
            let found = try await cluster.wait("a condition") {
                let found = try await get(cluster, .horizontalPodAutoscalers, "db")
                return (found["status", "conditions"]?.elements ?? []).first { $0["type"] == "ScalingActive" }
            }
            #expect(found["status"] == "False" && found["reason"] == "FailedGetResourceMetric")
        }
    }
}
