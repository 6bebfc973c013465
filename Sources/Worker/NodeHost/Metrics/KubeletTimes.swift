// Histograms and counters of the kubelet's own operations, with Kubernetes' metric names.
import NetHTTP
import Pods
import Synchronization
import System

package final class KubeletTimes: Sendable {
    private static let seconds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
    private static let startSeconds = [0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600]

    package let registry = MetricsRegistry()
    private let looks: MetricFamily
    private let lookPauses: MetricFamily
    private let work: MetricFamily
    private let starts: MetricFamily
    private let evictions: MetricFamily
    private let mounts: MetricFamily
    private let failedMounts: MetricFamily
    private let volumes: MetricFamily
    private let lastLook = Mutex<Nanoseconds?>(nil)

    package init() {
        looks = registry.histogram(
            "kubelet_pleg_relist_duration_seconds", help: "Seconds that a look at all pods in the runtime takes.",
            buckets: Self.seconds)
        lookPauses = registry.histogram(
            "kubelet_pleg_relist_interval_seconds", help: "Seconds between two looks at all pods.",
            buckets: Self.seconds)
        work = registry.histogram(
            "kubelet_pod_worker_duration_seconds", help: "Seconds that one action for a pod takes.",
            labels: ["operation_type"], buckets: Self.seconds)
        starts = registry.histogram(
            "kubelet_pod_start_duration_seconds",
            help: "Seconds from the first sight of a pod until it runs.",
            buckets: Self.startSeconds)
        evictions = registry.counter(
            "kubelet_evictions", help: "Evicted pods by the signal that caused it.", labels: ["eviction_signal"])
        mounts = registry.histogram(
            "storage_operation_duration_seconds", help: "Seconds that making a volume ready takes.",
            labels: ["operation_name", "status", "volume_plugin"], buckets: Self.seconds + [15, 25, 50, 120, 300, 600])
        failedMounts = registry.counter(
            "storage_operation_errors_total", help: "Volumes that could not be made ready.",
            labels: ["operation_name", "volume_plugin"])
        volumes = registry.gauge(
            "volume_manager_total_volumes", help: "Volumes of this node's pods: wanted, and ready.",
            labels: ["plugin_name", "state"])
    }

    package func looked(since start: Nanoseconds) {
        let now = Clock.steady()
        looks.observe(Self.seconds(from: start, to: now))
        let last = lastLook.withLock { last in
            defer { last = now }
            return last
        }
        if let last { lookPauses.observe(Self.seconds(from: last, to: now)) }
    }

    /// Records the duration of a pod action. Probes, hooks, events and cancellations are not counted.
    package func did(_ action: PodAction, since start: Nanoseconds) {
        let type: String
        switch action {
        case .prepare, .runSandbox, .startContainer: type = "create"
        case .refreshVolumes, .resize: type = "update"
        case .stopSandbox, .removeSandbox, .killContainer, .removeContainer, .cleanUp, .removeRemains, .deleteFromAPI:
            type = "terminate"
        case .callHook, .probe, .event, .cancelStart: return
        }
        work.observe(Self.seconds(from: start, to: Clock.steady()), [type])
    }

    package func started(after time: Nanoseconds) { starts.observe(Double(time) / 1e9) }
    package func evicted(_ signal: String) { evictions.add(1, [signal]) }

    /// Records a mount. `plugin` is the field of the volume that names its kind.
    package func mounted(_ plugin: String, isGood: Bool, since start: Nanoseconds) {
        mounts.observe(
            Self.seconds(from: start, to: Clock.steady()),
            ["volume_mount", isGood ? "success" : "fail-unknown", Self.plugin(plugin)])
        if !isGood { failedMounts.add(1, ["volume_mount", Self.plugin(plugin)]) }
    }

    /// Sets the numbers of desired and of ready volumes, by volume type.
    package func set(wanted: [String: Int], ready: [String: Int]) {
        volumes.remove()
        for (state, counts) in [("desired_state_of_world", wanted), ("actual_state_of_world", ready)] {
            for (kind, count) in counts { volumes.set(Double(count), [Self.plugin(kind), state]) }
        }
    }

    /// Converts a volume type to the name of its Kubernetes volume plugin.
    private static func plugin(_ kind: String) -> String {
        "kubernetes.io/" + (["emptyDir": "empty-dir", "hostPath": "host-path"][kind] ?? kind.lowercased())
    }

    private static func seconds(from start: Nanoseconds, to end: Nanoseconds) -> Double { Double(end &- start) / 1e9 }
}
