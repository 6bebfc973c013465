// Moves the pods off a node that is to be removed or rebooted, and that its caller has cordoned. A replica is evicted
// only when its replacement is ready. Disruption budgets count for evictions, and for the pods that stay and pause.
import API
import Health
import Kinds
import Objects

package struct NodeDrain: Sendable {
    package struct Timeout: Error, CustomStringConvertible {
        package let description: String
    }

    package enum Goal: Sendable {
        /// All pods leave.
        case removal
        /// The pods with a `PodAnchor` stay.
        case reboot
        /// All pods stay, because no other node takes them.
        case rebootWithoutRefuge
    }

    /// Something of the node that no other node will have.
    package enum Loss: Hashable, Sendable, CustomStringConvertible {
        case volume(String, node: String)
        case pod(String, PodAnchor)

        package var description: String {
            switch self {
            case .volume(let name, let node): "the PersistentVolume \(name) exists only on \(node)"
            case .pod(let name, let anchor): "the pod \(name) \(anchor.explanation)"
            }
        }
    }

    /// A replica is evicted without a ready replacement after this time, or after half of the drain's.
    private static let replacementWait: Duration = .seconds(120)

    private let node: JSON
    private let client: any ObjectClient

    package init(_ node: JSON, _ client: any ObjectClient) { (self.node, self.client) = (node, client) }

    /// The pods that a reboot leaves on the node, each with the reason.
    package func anchoredPods() async throws(StatusError) -> [(pod: JSON, anchor: PodAnchor)] {
        var anchored: [(pod: JSON, anchor: PodAnchor)] = []
        for pod in try await pods() where !pod.isBeingDeleted {
            if let anchor = try await PodAnchor.of(pod, on: node, client) { anchored.append((pod, anchor)) }
        }
        return anchored
    }

    package func losses() async throws(StatusError) -> [Loss] {
        let volumes: [JSON] = try await client.list(.persistentVolumes, namespace: nil, ListOptions()).items
        let pods: [Loss] = try await anchoredPods().map { .pod(Self.name($0.pod), $0.anchor) }
        return volumes.filter { PodAnchor.isPinned($0, to: node) }.map { .volume($0.name, node: node.name) } + pods
    }

    /// Returns when the pods that were to leave at its start are gone, and the budgets of the anchored ones allow their
    /// pause. It does not wait for later pods, because a workload may put each new one on this node again.
    package func run(for goal: Goal, seconds: Int) async throws {
        let deadline: ContinuousClock.Instant = .now + .seconds(seconds)
        let all: Set<String> = goal == .rebootWithoutRefuge ? [] : Set(try await pods().map(\.uid))
        let staying: Set<String> = goal == .removal ? [] : Set(try await anchoredPods().map(\.pod.uid))
        // No pod is evicted for a reboot that a budget forbids anyway.
        if goal != .removal { try await wait(until: deadline, seconds, for: refusedPauses) }
        let patience: ContinuousClock.Instant = .now + min(Self.replacementWait, .seconds(seconds) / 2)
        let leaving: Set<String> = all.subtracting(staying)
        do {
            try await wait(until: deadline, seconds) { try await evict(leaving, patience: patience) }
        } catch let timeout as Timeout where goal == .reboot {
            throw Timeout(description: timeout.description + (try await attachmentHint()))
        }
        // The evictions may have used the same budgets.
        if goal != .removal { try await wait(until: deadline, seconds, for: refusedPauses) }
    }

    /// A storage driver's budget may protect its own pod for as long as a volume is attached to the node.
    private func attachmentHint() async throws(StatusError) -> String {
        let users: [String] = try await anchoredPods().map(\.pod).filter { pod in
            pod["spec", "volumes"]?.elements.contains { $0["persistentVolumeClaim"] != nil } == true
        }.map(Self.name)
        guard !users.isEmpty, node["status", "volumesAttached"]?.elements.isEmpty == false else { return "" }
        return "\nA storage driver may be waiting for its volumes to be detached. Move or stop these pods, which stay "
            + "and have claims: \(users.joined(separator: ", "))"
    }

    /// Repeats a step until it returns no obstacle.
    private func wait(
        until deadline: ContinuousClock.Instant, _ seconds: Int, for step: () async throws -> [String]
    ) async throws {
        while case let obstacles = try await step(), !obstacles.isEmpty {
            guard .now < deadline else {
                throw Timeout(
                    description: "\(node.name) stays as it is, because these pods could not go within \(seconds) s:"
                        + obstacles.map { "\n  \($0)" }.joined())
            }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// Takes the next step for each of these pods, and describes those that are still there.
    private func evict(_ uids: Set<String>, patience: ContinuousClock.Instant) async throws -> [String] {
        var waiting: [String] = []
        for pod in try await pods() where uids.contains(pod.uid) {
            if .now < patience, try await awaitsReplacement(pod) {
                waiting.append("\(Self.name(pod)): its replacement is not ready")
            } else {
                waiting.append("\(Self.name(pod)): \(await evict(pod) ?? "it is ending")")
            }
        }
        return waiting
    }

    /// Describes the anchored pods whose budgets would refuse to evict them all together.
    private func refusedPauses() async throws -> [String] {
        var refusals: [String] = []
        let pods: [JSON] = try await anchoredPods().map(\.pod).filter { !PodEviction.isNotDisruptive($0) }
        for (namespace, pods) in Dictionary(grouping: pods, by: \.namespace) {
            var budgets = try await client.list(.podDisruptionBudgets, namespace: namespace, ListOptions()).items
            for pod in pods {
                do throws(StatusError) {
                    guard let used = try EvictionBudget.budgetAfterEvicting(pod, budgets, now: 0) else { continue }
                    budgets = budgets.map { $0.name == used.name ? used : $0 }
                } catch { refusals.append("\(Self.name(pod)) would pause: \(error.message)") }
            }
        }
        return refusals.sorted()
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

    private static func name(_ pod: JSON) -> String { "\(pod.namespace)/\(pod.name)" }

    /// Without finished pods, and without those of DaemonSets and static pods, which belong to their machine.
    private func pods() async throws(StatusError) -> [JSON] {
        let options = ListOptions(fieldSelector: "spec.nodeName=\(node.name)")
        return try await client.list(.pods, namespace: nil, options).items.filter { pod in
            pod.controllerReference?["kind"] != "DaemonSet" && pod.annotations[ComponentPod.mirror] == nil
                && !["Succeeded", "Failed"].contains(pod["status", "phase"]?.string)
        }
    }
}
