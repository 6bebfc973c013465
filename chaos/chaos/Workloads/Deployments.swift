// Two Deployments behind Services. `web` must keep its size, and its pods too while only masters are faulted. `scaled`
// is scaled during each fault, when there may be no leader: it shows that controllers, scheduler, kubelets and
// endpoints go on.
import Drill
import API
import APIClient
import ChaosCore
import Synchronization

final class Deployments: Workload {
    static let name = "deployments"
    private static let (web, scaled, webReplicas) = ("web", "scaled", 4)
    /// The two sizes of the scaled deployment.
    private static let sizes = [2, 5]
    private static let settleSeconds = 90
    private let site: WorkSite
    private let client: RESTClient
    private let checker = Mutex((size: SizeChecker(), lastLook: 0))
    private var namespace: String { WorkSite.namespace }

    init(_ site: WorkSite) throws {
        self.site = site
        client = try site.cluster.client()
    }

    func prepare() async throws {
        try await Self.prepareWeb(client)
        try await Self.create(client, Self.scaled, Self.sizes[0])
        guard await readyEndpoints(Self.web, reach: Self.webReplicas, withinSeconds: 90) != nil else {
            throw ChaosError("the pods of the service do not become ready")
        }
        await settle()
    }

    /// The Deployment and Service that other workloads use, too.
    static func prepareWeb(_ client: RESTClient) async throws { try await create(client, web, webReplicas) }

    private static func create(_ client: RESTClient, _ name: String, _ replicas: Int) async throws {
        try await client.createIfMissing(.deployments, namespace: WorkSite.namespace, deployment(name, replicas))
        try await client.createIfMissing(.services, namespace: WorkSite.namespace, service(name))
    }

    func run() async {}

    // MARK: size

    /// Waits until `web` has its size again, then looks at its pods.
    func settle() async {
        // The pods of a worker that has returned stand beside their replacements until they are ready.
        _ = await milliseconds(withinSeconds: Self.settleSeconds) { () async throws(StatusError) in
            try await client.list(.pods, namespace: namespace, ListOptions(labelSelector: "app=\(Self.web)")).items
                .allSatisfy { $0.isBeingDeleted || Replacement(of: $0) == nil }
        }
        let ready = await readyEndpoints(Self.web, reach: Self.webReplicas, withinSeconds: Self.settleSeconds)
        let began = site.journal.now
        do throws(StatusError) {
            let pods = try await client.list(
                .pods, namespace: namespace, ListOptions(labelSelector: "app=\(Self.web)")
            ).items.filter { !$0.isBeingDeleted && !["Failed", "Succeeded"].contains($0["status", "phase"]?.string) }
            let restarts = pods.map { pod in
                (pod.uid, Int(pod["status", "containerStatuses"]?[0]?["restartCount"]?.int ?? 0))
            }
            let found = Dictionary(restarts, uniquingKeysWith: { $1 })
            checker.withLock { checker in
                if ready == nil {
                    let text = "its \(Self.webReplicas) pods were not ready within \(Self.settleSeconds) s"
                    checker.size.fail(Self.web, text, at: began)
                }
                let mayDiffer = site.journal.touchedWorkers(
                    since: checker.lastLook - RequestChecker.settlingMilliseconds)
                checker.size.look(Self.web, found, wanted: Self.webReplicas, mayDiffer: mayDiffer, at: began)
                checker.lastLook = began
            }
        } catch {
            checker.withLock { $0.size.fail(Self.web, "its pods cannot be listed: \(error)", at: began) }
        }
    }

    // MARK: scaling

    /// Scales to the other size and waits for the endpoints of all its pods. Returns milliseconds; nil: not in time.
    func resize(_ round: Int, withinSeconds seconds: Int) async -> Int? {
        let size = Self.sizes[(round + 1) % Self.sizes.count]
        guard let asked = await scale(to: size, withinSeconds: seconds) else { return nil }
        return await readyEndpoints(Self.scaled, reach: size, withinSeconds: seconds).map { asked + $0 }
    }

    /// Requests `size` replicas until a master acknowledges; nil when none does in time. Returns milliseconds.
    private func scale(to size: Int, withinSeconds seconds: Int) async -> Int? {
        await milliseconds(withinSeconds: seconds) { () async throws(StatusError) in
            _ = try await client.patch(
                .deployments, namespace: namespace, name: Self.scaled, subresource: "scale", type: .merge,
                ["spec": ["replicas": .int(Int64(size))]])
            return true
        }
    }

    /// Milliseconds until the slices of `name` show exactly `count` ready addresses; nil: they do not in time.
    private func readyEndpoints(_ name: String, reach count: Int, withinSeconds seconds: Int) async -> Int? {
        await milliseconds(withinSeconds: seconds) { () async throws(StatusError) in
            let slices = try await client.list(
                .endpointSlices, namespace: namespace, ListOptions(labelSelector: "kubernetes.io/service-name=\(name)"))
            let ready = slices.items.flatMap { $0["endpoints"]?.elements ?? [] }
                .count { $0["conditions", "ready"]?.bool == true }
            return ready == count
        }
    }

    private func milliseconds(
        withinSeconds seconds: Int, until reached: () async throws(StatusError) -> Bool
    ) async -> Int? {
        let began = site.journal.now
        while site.journal.now - began < seconds * 1000 {
            let asked = site.journal.now
            do throws(StatusError) {
                if try await reached() { return site.journal.now - began }
            } catch {
                site.journal.note(error, since: asked)
            }
            guard await pause(20) else { return nil }
        }
        return nil
    }

    func check() async throws -> [Check] {
        checker.withLock { checker in
            let summary = "\(checker.size.looks) looks at \(Self.webReplicas) pods"
            return [Check(name: "deployments", summary: summary, findings: checker.size.findings)]
        }
    }

    // MARK: objects

    private static func deployment(_ name: String, _ replicas: Int) -> JSON {
        [
            "apiVersion": "apps/v1", "kind": "Deployment", "metadata": ["name": .string(name)],
            "spec": [
                "replicas": .int(Int64(replicas)), "selector": ["matchLabels": ["app": .string(name)]],
                "template": [
                    "metadata": ["labels": ["app": .string(name)]],
                    "spec": [
                        "terminationGracePeriodSeconds": 1,
                        "containers": [["name": "web", "image": "tern.local/web:1"]]
                    ]
                ]
            ]
        ]
    }

    private static func service(_ name: String) -> JSON {
        [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name)],
            "spec": ["selector": ["app": .string(name)], "ports": [["port": 80, "targetPort": 8080]]]
        ]
    }
}
