// Moves the pods off a node that is to be removed or rebooted. A replica is evicted only when its replacement is ready,
// and evictions respect disruption budgets. A drain that fails leaves the node as schedulable as it was.
import API
import Objects

package struct NodeDrain: Sendable {
    package struct Timeout: Error, CustomStringConvertible {
        package let description: String
    }

    /// A replica is evicted without a ready replacement after this time, or after half of the drain's.
    private static let replacementWait: Duration = .seconds(120)

    private let node: JSON
    private let client: any ObjectClient

    package init(_ node: JSON, _ client: any ObjectClient) { (self.node, self.client) = (node, client) }

    /// Pods of DaemonSets and static pods belong to their machine, and end with it.
    package static func mustMove(_ pod: JSON) -> Bool {
        pod.controllerReference?["kind"] != "DaemonSet" && pod.annotations[ComponentPod.mirror] == nil
            && !["Succeeded", "Failed"].contains(pod["status", "phase"]?.string)
    }

    /// Describes the pods and volumes of the node that no other node will have.
    package static func losses(of node: JSON, pods: [JSON], volumes: [JSON]) -> [String] {
        let label: String = "kubernetes.io/hostname"
        let names: [JSON] = [.string(node.labels[label] ?? node.name)]
        let pinned: [JSON] = volumes.filter { volume in
            let terms: [JSON] = volume["spec", "nodeAffinity", "required", "nodeSelectorTerms"]?.elements ?? []
            return terms.count == 1
                && terms[0][list: "matchExpressions"].contains {
                    $0[text: "key"] == label && $0[text: "operator"] == "In" && $0[list: "values"] == names
                }
        }
        let unowned: [JSON] = pods.filter { mustMove($0) && $0.controllerReference == .none && !$0.isBeingDeleted }
        return pinned.map { "the PersistentVolume \($0.name) exists only on \(node.name)" }
            + unowned.map { "the pod \($0.namespace)/\($0.name) has no controller that would replace it" }
    }

    package func losses() async throws(StatusError) -> [String] {
        let volumes: [JSON] = try await client.list(.persistentVolumes, namespace: nil, ListOptions()).items
        return Self.losses(of: node, pods: try await pods(), volumes: volumes)
    }

    /// Returns when the pods are gone and `next` has succeeded.
    package func run(seconds: Int, then next: () async throws -> Void) async throws {
        try await setUnschedulable(true)
        do {
            try await evictAll(seconds: seconds)
            try await next()
        } catch {
            try await setUnschedulable(node["spec", "unschedulable"]?.bool == true)
            throw error
        }
    }

    private func evictAll(seconds: Int) async throws {
        let deadline: ContinuousClock.Instant = .now + .seconds(seconds)
        let patience: ContinuousClock.Instant = .now + min(Self.replacementWait, .seconds(seconds) / 2)
        while true {
            var waiting: [String] = []
            for pod in try await pods() where Self.mustMove(pod) {
                if .now < patience, try await awaitsReplacement(pod) {
                    waiting.append("\n  \(pod.namespace)/\(pod.name): its replacement is not ready")
                    continue
                }
                waiting.append("\n  \(pod.namespace)/\(pod.name): \(await evict(pod) ?? "it is ending")")
            }
            if waiting.isEmpty { return }
            guard .now < deadline else {
                throw Timeout(
                    description: "\(node.name) stays as it is, because pods did not leave it within \(seconds) s:"
                        + waiting.joined())
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// Asks for the replacement of a replica that serves, and returns whether that is still awaited.
    private func awaitsReplacement(_ pod: JSON) async throws(StatusError) -> Bool {
        let isReady = pod["status"]?[list: "conditions"].contains { $0["type"] == "Ready" && $0["status"] == "True" }
        guard Replacement.applies(to: pod), !pod.isBeingDeleted, isReady == true else { return false }
        if let state = Replacement(of: pod) { return state == .awaited }
        do { try await client.askForReplacement(of: pod) } catch { guard error.isNotFound else { throw error } }
        return true
    }

    /// Returns the reason if the eviction is refused.
    private func evict(_ pod: JSON) async -> String? {
        if pod.isBeingDeleted { return nil }
        let eviction: JSON = [
            "apiVersion": "policy/v1", "kind": "Eviction", "metadata": ["name": .string(pod.name)],
            "deleteOptions": ["preconditions": ["uid": .string(pod.uid)]]
        ]
        do {
            _ = try await client.create(
                .pods, namespace: pod.namespace, name: pod.name, subresource: "eviction", eviction)
            return nil
        } catch { return error.message }
    }

    private func pods() async throws(StatusError) -> [JSON] {
        try await client.list(.pods, namespace: nil, ListOptions(fieldSelector: "spec.nodeName=\(node.name)")).items
    }

    private func setUnschedulable(_ value: Bool) async throws(StatusError) {
        _ = try await client.patch(
            .nodes, namespace: nil, name: node.name, subresource: nil, type: .merge,
            ["spec": ["unschedulable": value ? true : .null]])
    }
}
