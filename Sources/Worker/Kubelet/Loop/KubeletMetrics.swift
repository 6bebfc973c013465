// The kubelet's Prometheus metrics, with Kubernetes' names.
import API
import CRI
import NetHTTP
import Pods

/// The counts that the kubelet's loop collects for the metrics.
package struct KubeletCounters: Sendable, Equatable {
    var runningPods = 0
    package var containers: [ContainerState: Int] = [:]
    var startedContainers = 0
    var terminations: [Termination: Int] = [:]
    var memoryKills = MemoryKills()

    struct Termination: Sendable, Hashable {
        var kind: String
        var exitCode: Int64
        var reason: String
    }

    /// Counts the containers that are terminated in the status `new` but were not in `old`.
    mutating func countTerminations(from old: JSON, to new: JSON) {
        for (field, kind) in [
            ("containerStatuses", "container"), ("initContainerStatuses", "init_container"),
            ("ephemeralContainerStatuses", "ephemeral_container")
        ] {
            let alreadyTerminated = Set(
                (old[field]?.elements ?? []).filter { $0["state", "terminated"] != nil }.compactMap {
                    $0["name"]?.string
                })
            for status in new[field]?.elements ?? [] where !alreadyTerminated.contains(status["name"]?.string ?? "") {
                guard let terminated = status["state", "terminated"] else { continue }
                let termination = Termination(
                    kind: kind, exitCode: terminated["exitCode"]?.int ?? 0, reason: terminated["reason"]?.string ?? "")
                terminations[termination, default: 0] += 1
            }
        }
    }

    /// Counts the running pods and the containers that the runtime reports.
    mutating func count(_ seen: [String: ObservedPod]) {
        runningPods = seen.values.filter { $0.sandboxes.contains(where: \.isReady) }.count
        memoryKills.observe(seen)
        containers = [:]
        for container in seen.values.flatMap(\.containers) { containers[container.status.state, default: 0] += 1 }
    }
}

enum KubeletMetrics {
    static func register(in registry: MetricsRegistry, loop: KubeletLoop, nodeName: String) {
        let node = registry.gauge("kubelet_node_name", help: "The node's name.", labels: ["node"])
        node.set(1, [nodeName])
        let pods = registry.gauge("kubelet_running_pods", help: "Pods whose sandbox runs.")
        let containers = registry.gauge(
            "kubelet_running_containers", help: "Containers by state.", labels: ["container_state"])
        let started = registry.gauge("kubelet_started_containers_total", help: "Containers that were started.")
        let terminated = registry.gauge(
            "kubelet_terminated_containers_total", help: "Containers that ended.",
            labels: ["container_type", "exit_code", "reason"])
        registry.onCollect {
            let counts = loop.counts
            pods.set(Double(counts.runningPods))
            for (state, name) in [(ContainerState.created, "created"), (.running, "running"), (.exited, "exited")] {
                containers.set(Double(counts.containers[state] ?? 0), [name])
            }
            for (termination, count) in counts.terminations {
                terminated.set(Double(count), [termination.kind, String(termination.exitCode), termination.reason])
            }
            started.set(Double(counts.startedContainers))
        }
    }
}
