// Builds the pods in kube-system that represent the components of masters and workers, such as `kube-apiserver-m1`.
// They look like mirror pods, and their status is what the host's `tern` process reports. No I/O.
import API
import Controllers

/// A host as the leading master sees it.
package struct ComponentHost: Hashable, Sendable {
    package enum Role: Hashable, Sendable {
        case master, worker
        package var components: [String] {
            self == .master
                ? ["etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler"] : ["kube-proxy"]
        }
        /// The value of the pods' `tier` label.
        var tier: String { self == .master ? ComponentPod.masterTier : ComponentPod.workerTier }
    }
    package var role: Role
    package var name: String
    package var address: String
    /// The time at which the host's process started, in RFC 3339; nil if it does not report it.
    package var startedAt: String?
    /// The host's failed health checks; nil if it does not answer.
    package var failedChecks: Set<String>?
    /// The uid of a worker's Node.
    package var nodeUID: String?
    /// Whether the host runs none of its role's components, as a worker with `--no-proxy`.
    package var isWithoutComponents: Bool = false

    package init(role: Role, name: String, address: String) {
        self.role = role
        self.name = name
        self.address = address
    }
}

package struct ComponentPods: Sendable {
    /// The checks of `/readyz` that are about the store.
    private static let storeChecks: Set = ["etcd", "etcd-readiness", "storage-space"]

    package enum Change: Hashable, Sendable {
        case create(JSON)
        /// A pod with its new status.
        case updateStatus(JSON)
        /// Deletes a pod without waiting for a kubelet. It is then recreated, if its host has the component.
        case remove(name: String, uid: String)
    }

    private let now: String

    /// `now` is a time in RFC 3339.
    package init(now: String) { self.now = now }

    /// The names of the pods that are missing or do not show the current state of their host. `pod` looks a pod up in
    /// the cache.
    /// In a `PodView`, `isReady` is the Ready condition, `isProgramReady` the container's `ready`, and `programStart`
    /// the container's start time.
    package func outdated(_ hosts: [ComponentHost], _ pod: (_ name: String) -> PodView?) -> Set<String> {
        var names: Set<String> = []
        for host in hosts {
            for component in host.role.components {
                let (name, isReady) = ("\(component)-\(host.name)", isReady(component, host))
                if host.isWithoutComponents {
                    if pod(name)?.isMirror == true { names.insert(name) }
                    continue
                }
                // Skip a pod that already shows the host's readiness, address and start time, if the host reports one.
                if let pod = pod(name), !pod.isBeingDeleted, pod.isReady == isReady, pod.isProgramReady == isReady,
                    pod.addresses.first == host.address, let start = pod.programStart,
                    start == (host.startedAt ?? start), pod.owner?.uid == host.nodeUID
                {
                    continue
                }
                names.insert(name)
            }
        }
        return names
    }

    /// The changes that bring the pods up to date. `present` has the pods of kube-system by name. `names`, if given,
    /// limits the pods that are checked.
    package func changes(
        _ hosts: [ComponentHost], among names: Set<String>? = nil, present: [String: JSON]
    ) -> [Change] {
        hosts.flatMap { host in
            host.role.components.compactMap { component -> Change? in
                let name = "\(component)-\(host.name)"
                guard names?.contains(name) ?? true else { return nil }
                guard let pod = present[name] else {
                    return host.isWithoutComponents ? nil : .create(self.pod(component, host))
                }
                // Leave another pod of the same name alone.
                guard ComponentPod.isComponent(pod) else { return nil }
                let hasOwner: Bool = pod.controllerReference?["uid"]?.string == host.nodeUID
                if pod.isBeingDeleted || host.isWithoutComponents || !hasOwner {
                    return .remove(name: name, uid: pod.uid)
                }
                let status = self.status(component, host, pod["status"])
                guard Self.significantFields(status) != Self.significantFields(pod["status"] ?? [:]) else { return nil }
                var changed = pod
                changed["status"] = status
                return .updateStatus(changed)
            }
        }
    }

    /// A new pod, without a status. `ComponentPod` has the names and values that mark it as a mirror pod from Tern.
    private func pod(_ component: String, _ host: ComponentHost) -> JSON {
        var pod: JSON = [
            "apiVersion": "v1", "kind": "Pod",
            "metadata": [
                "name": .string("\(component)-\(host.name)"), "namespace": .string(ComponentPod.namespace),
                "labels": ["component": .string(component), ComponentPod.label: .string(host.role.tier)],
                "annotations": [
                    ComponentPod.mirror: .string(component), ComponentPod.source: .string(ComponentPod.program)
                ]
            ],
            "spec": [
                "nodeName": .string(host.name), "hostNetwork": true, "priorityClassName": "system-node-critical",
                "containers": [["name": .string(component), "image": "tern"]],
                "tolerations": [["operator": "Exists"]]
            ]
        ]
        guard let uid = host.nodeUID else { return pod }
        // Monitoring finds kube-proxy by this label. The owner keeps a DaemonSet with that selector from adopting the pod.
        pod["metadata", "labels", "k8s-app"] = .string(component)
        pod["metadata", "ownerReferences"] = [
            ["apiVersion": "v1", "kind": "Node", "name": .string(host.name), "uid": .string(uid), "controller": true]
        ]
        return pod
    }

    // MARK: - Status

    private func isReady(_ component: String, _ host: ComponentHost) -> Bool {
        guard let failedChecks = host.failedChecks else { return false }
        return switch component {
        case "kube-apiserver", "kube-proxy": failedChecks.isEmpty
        case "etcd": failedChecks.isDisjoint(with: Self.storeChecks)
        default: true
        }
    }

    /// The pod's new status; `previous` is its present one. A changed start time counts as a restart.
    private func status(_ component: String, _ host: ComponentHost, _ previous: JSON?) -> JSON {
        let isReady = isReady(component, host)
        let oldContainer = previous?["containerStatuses"]?.elements.first
        let oldStart = oldContainer?["state", "running", "startedAt"]?.string
        let start = host.startedAt ?? oldStart ?? now
        let hasRestarted = oldStart != nil && oldStart != start
        let restarts = (oldContainer?["restartCount"]?.int ?? 0) + (hasRestarted ? 1 : 0)
        let podStartTime = previous?["startTime"]?.string ?? start
        return [
            "phase": "Running", "hostIP": .string(host.address), "hostIPs": [["ip": .string(host.address)]],
            "podIP": .string(host.address), "podIPs": [["ip": .string(host.address)]],
            "startTime": .string(podStartTime), "qosClass": "BestEffort",
            "conditions": .array(conditions(isReady, host, previous?["conditions"]?.elements ?? [])),
            "containerStatuses": [
                [
                    "name": .string(component), "image": "tern", "imageID": "", "ready": .bool(isReady),
                    "started": .bool(isReady), "restartCount": .int(restarts),
                    "state": ["running": ["startedAt": .string(start)]]
                ]
            ]
        ]
    }

    private func conditions(_ isReady: Bool, _ host: ComponentHost, _ previous: [JSON]) -> [JSON] {
        let message = host.failedChecks == nil ? "the host does not answer" : "its checks fail"
        return ["PodReadyToStartContainers", "Initialized", "Ready", "ContainersReady", "PodScheduled"].map { type in
            let isTrue = isReady || !["Ready", "ContainersReady"].contains(type)
            let status = isTrue ? "True" : "False"
            let unchanged = previous.first { $0["type"]?.string == type && $0["status"]?.string == status }
            let since = unchanged?["lastTransitionTime"]?.string ?? now
            var condition: JSON = [
                "type": .string(type), "status": .string(status), "lastTransitionTime": .string(since)
            ]
            guard !isTrue else { return condition }
            condition["reason"] = "ContainersNotReady"
            condition["message"] = .string(message)
            return condition
        }
    }

    /// Returns the status fields whose change requires a write. The Ready condition is included as well as the
    /// container's `ready`, because the node controller changes only the condition.
    private static func significantFields(_ status: JSON) -> [JSON?] {
        let container = status["containerStatuses"]?.elements.first
        let ready = status["conditions"]?.elements.first { $0["type"] == "Ready" }
        return [
            status["podIP"], container?["ready"], container?["state", "running", "startedAt"], ready?["status"]
        ]
    }
}
