// Nodes without containers: they register, renew their Leases and report their pods as `SimulatedPod` says. A node
// under a fault is silent. They have no address, so that no master dials one.
import API
import Pods
import Synchronization

final class SimulatedNodes: Sendable {
    private struct State {
        var silent: Set<String> = []
        /// Each round has other addresses, so that nothing which contains one counts for the end state.
        var addresses: UInt32 = .random(in: 0..<0xFFFE)
        /// The revision and stage at which a pod, by its UID, needs no report.
        var reported: [String: (version: String, stage: SimulatedPod.Stage)] = [:]
        /// The UIDs of the pods that a node has admitted. The cache may not show that yet.
        var admitted: Set<String> = []
    }

    /// 10.244.0.0/16, the masters' default range for pods.
    private static let podNetwork: UInt32 = 0x0AF4_0000
    let names: [String]
    private let client: any ObjectClient
    private let pods: Informer<JSON>
    private let nodes: Informer<JSON>
    private let secrets: Informer<JSON>
    private let configMaps: Informer<JSON>
    private let claims: Informer<JSON>
    private let report: @Sendable (String) -> Void
    private let state: Mutex<State> = Mutex(State())

    /// `report` gets the refusals that a repetition does not mend, and the reasons why pods do not start.
    init(_ names: [String], client: any ObjectClient, report: @escaping @Sendable (String) -> Void) {
        (self.names, self.client, self.report) = (names, client, report)
        (pods, nodes) = (Informer(client, InformerScope(.pods)), Informer(client, InformerScope(.nodes)))
        claims = Informer(client, InformerScope(.persistentVolumeClaims))
        (secrets, configMaps) = (
            Informer(client, InformerScope(.secrets)), Informer(client, InformerScope(.configMaps))
        )
    }

    func setSilent(_ name: String, _ isSilent: Bool) {
        state.withLock { if isSilent { $0.silent.insert(name) } else { $0.silent.remove(name) } }
    }

    /// A node that was deleted stays away, as a running kubelet's does.
    private var living: [JSON] { state.withLock { Set(names).subtracting($0.silent) }.sorted().compactMap(nodes.get) }

    /// Whether every node takes pods.
    var areReady: Bool {
        living.count { Self.isReady($0) && $0["spec", "taints"]?.elements.isEmpty != false } == names.count
    }

    func register() async throws {
        let room: JSON = ["cpu": "32", "memory": "128Gi", "pods": "110", "ephemeral-storage": "100Gi"]
        let system: JSON = ["kubeletVersion": .string(ProgramBuild.version), "operatingSystem": "linux"]
        for name in names.map(JSON.string) {
            let labels: JSON = [
                "kubernetes.io/hostname": name, "kubernetes.io/os": "linux", "kubernetes.io/arch": "amd64"
            ]
            let node: JSON = [
                "apiVersion": "v1", "kind": "Node", "metadata": ["name": name, "labels": labels],
                "status": ["capacity": room, "allocatable": room, "nodeInfo": system, "conditions": Self.conditions]
            ]
            let lease: JSON = [
                "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": ["name": name],
                "spec": ["holderIdentity": name, "leaseDurationSeconds": 40]
            ]
            try await create(.leases, lease, in: "kube-node-lease")
            try await create(.nodes, node, in: nil)
        }
    }

    private func create(_ resource: GroupVersionResource, _ object: JSON, in namespace: String?) async throws {
        try await insist("the node \(object.name) cannot register") {
            do throws(StatusError) { _ = try await client.create(resource, namespace: namespace, object) } catch {
                if !error.isAlreadyExists { throw error }
            }
        }
    }

    /// Runs until its task is cancelled.
    func run() async throws {
        if names.isEmpty { return }
        for informer in [pods, nodes, secrets, configMaps, claims] { informer.start() }
        defer { for informer in [pods, nodes, secrets, configMaps, claims] { informer.stop() } }
        try await withThrowingDiscardingTaskGroup { tasks in
            for name in names { tasks.addTask { try await self.keepAlive(name) } }
            while true {
                let names = Set(living.map(\.name))
                let own = pods.all { names.contains($0["spec", "nodeName"]?.string ?? "") }
                for pod in own { await attempt { try await advance(pod) } }
                let present = Set(own.map(\.uid))
                state.withLock { state in
                    state.reported = state.reported.filter { present.contains($0.key) }
                    state.admitted.formIntersection(present)
                }
                try await Task.sleep(for: .milliseconds(200))
            }
        }
    }

    private func keepAlive(_ name: String) async throws {
        while true {
            if let node = nodes.get(name), !state.withLock({ $0.silent.contains(name) }) {
                await attempt { try await renew(node) }
            }
            try await Task.sleep(for: .seconds(2))
        }
    }

    private func renew(_ node: JSON) async throws {
        _ = try await client.patch(
            .leases, namespace: "kube-node-lease", name: node.name, subresource: nil, type: .merge,
            ["spec": ["renewTime": .string(Timestamp.microText(Timestamp.nowSeconds()))]])
        if !LocalStorage.removals(node).isEmpty {
            // The volumes have no directories to remove.
            let metadata: JSON = [
                "resourceVersion": .string(node.resourceVersion), "annotations": [LocalStorage.removalList: .null]
            ]
            _ = try await client.patch(
                .nodes, namespace: nil, name: node.name, subresource: nil, type: .merge, ["metadata": metadata])
        }
        if Self.isReady(node) { return }
        _ = try await client.patch(
            .nodes, namespace: nil, name: node.name, subresource: "status", type: .strategic,
            ["status": ["conditions": Self.conditions]])
    }

    private func advance(_ pod: JSON) async throws {
        guard let node = nodes.get(pod["spec", "nodeName"]?.string ?? "") else { return }
        let check = PodCheck(
            pod: pod, node: node, neighbours: { self.neighbours(of: pod) },
            claim: { self.claims.get("\(pod.namespace)/\($0)") },
            find: { ($0.kind == .secret ? self.secrets : self.configMaps).get("\($0.namespace)/\($0.name)") })
        let objection: PodCheck.Objection? = check.objection
        if case .rejected = objection {} else { state.withLock { _ = $0.admitted.insert(pod.uid) } }
        let life = SimulatedPod(pod: pod, now: Timestamp.nowSeconds(), objection: objection)
        let current = (pod.resourceVersion, life.stage)
        if let last = state.withLock({ $0.reported[pod.uid] }), last == current { return }
        var next = pod
        next["status"] = life.status(address: pod["status", "podIP"]?.string ?? newAddress())
        if next != pod {
            _ = try await client.updateStatus(.pods, namespace: pod.namespace, name: pod.name, next)
            if case .objected(let objection) = life.stage {
                report("the pod \(pod.namespace)/\(pod.name) does not run: \(objection.message)")
            }
        } else if pod.isBeingDeleted {
            try await client.delete(
                .pods, namespace: pod.namespace, name: pod.name, DeleteOptions(gracePeriodSeconds: 0, uid: pod.uid))
        }
        state.withLock { $0.reported[pod.uid] = current }
    }

    private func neighbours(of pod: JSON) -> [JSON] {
        let admitted: Set<String> = state.withLock { $0.admitted }
        return pods.all { other in
            other["spec", "nodeName"] == pod["spec", "nodeName"] && other.uid != pod.uid && admitted.contains(other.uid)
                && !["Succeeded", "Failed"].contains(other["status", "phase"]?.string ?? "")
        }
    }

    private func newAddress() -> String {
        state.withLock { state in
            state.addresses = state.addresses % 0xFFFE + 1
            return IPAddress(v4: Self.podNetwork + state.addresses).description
        }
    }

    /// The next pass repeats a step that has failed.
    private func attempt(_ step: () async throws -> Void) async {
        do { try await step() } catch {
            if let error = error as? StatusError, error.isTransient || error.isConflict || error.isNotFound { return }
            report("a simulated node is refused: \(error)")
        }
    }

    private static func isReady(_ node: JSON) -> Bool {
        node["status", "conditions"]?.elements.contains { $0["type"] == "Ready" && $0["status"] == "True" } == true
    }

    private static var conditions: JSON {
        let now = JSON.string(Timestamp.text(Timestamp.nowSeconds()))
        return .array(
            ["MemoryPressure", "DiskPressure", "PIDPressure", "Ready"].map { (type: String) -> JSON in
                [
                    "type": .string(type), "status": type == "Ready" ? "True" : "False", "reason": "Simulated",
                    "message": "simulated by tern test", "lastHeartbeatTime": now, "lastTransitionTime": now
                ]
            })
    }
}
