// Which pods a drain evicts, which it leaves, and when a budget stops it.
import API
import Operations
import Synchronization
import Testing

/// Serves fixed objects. An evicted pod goes at once, and one whose name begins with "pinned" comes back as a new one.
private final class Cluster: ObjectClient {
    let objects: Mutex<[String: [JSON]]>
    let evicted = Mutex<[String]>([])

    init(_ objects: [String: [JSON]]) { self.objects = Mutex(objects) }

    private let missing = StatusError(status: ["code": 404, "reason": "NotFound"])

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        guard let found = objects.withLock({ $0[resource.resource]?.first { $0.name == name } }) else { throw missing }
        return found
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList {
        ObjectList(items: objects.withLock { $0[resource.resource] ?? [] }, resourceVersion: "1")
    }

    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON {
        evicted.withLock { $0.append(object.name) }
        objects.withLock { objects in
            objects["pods"]?.removeAll { $0.name == name }
            if object.name.hasPrefix("pinned") { objects["pods"]?.append(pod(object.name + "+")) }
        }
        return [:]
    }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream { throw missing }
    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON { throw missing }
    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON { throw missing }
    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) { throw missing }
    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) { throw missing }
}

private func pod(_ name: String, owner: JSON? = "StatefulSet", claim: JSON? = .none, isSafe: Bool = true) -> JSON {
    var pod: JSON = [
        "metadata": ["name": .string(name), "namespace": "n", "uid": .string(name), "labels": ["app": "a"]],
        "status": ["phase": "Running", "conditions": [["type": "Ready", "status": "True"]]]
    ]
    if let owner { pod["metadata", "ownerReferences"] = [["kind": owner, "controller": true]] }
    if let claim { pod["spec", "volumes"] = [["persistentVolumeClaim": ["claimName": claim]]] }
    if !isSafe { pod["metadata", "annotations"] = ["cluster-autoscaler.kubernetes.io/safe-to-evict": "false"] }
    return pod
}

private func volume(_ name: JSON, key: JSON, _ values: JSON) -> JSON {
    let term: JSON = ["matchExpressions": [["key": key, "operator": "In", "values": values]]]
    return ["metadata": ["name": name], "spec": ["nodeAffinity": ["required": ["nodeSelectorTerms": [term]]]]]
}

struct DrainTests {
    private let node: JSON = ["metadata": ["name": "w1"]]
    private let staying = [
        pod("bare", owner: .none), pod("cache", isSafe: false), pod("db", claim: "local"), pod("lvm", claim: "lvm")
    ]
    private let leaving = [pod("web"), pod("zonal", claim: "zonal"), pod("unbound", claim: "none"), pod("pinned")]

    private func cluster(allowed: Int64? = nil) -> Cluster {
        let volumes = [
            volume("local", key: "kubernetes.io/hostname", ["w1"]), volume("lvm", key: "openebs.io/nodename", ["w1"]),
            volume("zonal", key: "topology.kubernetes.io/zone", ["a"]),
            volume("other", key: "kubernetes.io/hostname", ["w2"])
        ]
        let budgets = [allowed].compactMap(\.self).map { count -> JSON in
            [
                "metadata": ["name": "b"], "spec": ["selector": ["matchLabels": ["app": "a"]]],
                "status": ["disruptionsAllowed": .int(count)]
            ]
        }
        return Cluster([
            "pods": staying + leaving + [pod("daemon", owner: "DaemonSet", isSafe: false)],
            "persistentvolumes": volumes,
            "persistentvolumeclaims": volumes.map {
                ["metadata": ["name": .string($0.name)], "spec": ["volumeName": .string($0.name)]]
            },
            "poddisruptionbudgets": budgets
        ])
    }

    @Test(arguments: [nil, 4] as [Int64?])
    func `a reboot evicts each other pod once, and leaves the anchored ones`(allowed: Int64?) async throws {
        let cluster = cluster(allowed: allowed)
        try await NodeDrain(node, cluster).run(for: .reboot, seconds: 60)
        #expect(cluster.evicted.withLock { $0 } == leaving.map(\.name))
    }

    @Test(arguments: [NodeDrain.Goal.reboot, .rebootWithoutRefuge], [0, 3] as [Int64])
    func `a budget that would not allow all anchored pods to go stops a reboot before any eviction`(
        goal: NodeDrain.Goal, allowed: Int64
    ) async {
        let cluster = cluster(allowed: allowed)
        let error = await #expect(throws: NodeDrain.Timeout.self) {
            try await NodeDrain(node, cluster).run(for: goal, seconds: 0)
        }
        #expect(error?.description.contains("n/lvm would pause") == true)
        #expect(cluster.evicted.withLock { $0 } == [])
    }

    @Test func `a removal names the node's volumes and anchored pods, and then evicts all`() async throws {
        let cluster = cluster()
        let losses = try await NodeDrain(node, cluster).losses().map { "\($0)".split(separator: " ")[2] }
        #expect(losses == ["local", "lvm", "n/bare", "n/cache", "n/db", "n/lvm"])
        try await NodeDrain(node, cluster).run(for: .removal, seconds: 60)
        #expect(cluster.evicted.withLock { $0 } == (staying + leaving).map(\.name))
    }
}
