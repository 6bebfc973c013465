// Histograms and counters of the kubelet's own operations, with Kubernetes' metric names.
import NetHTTP
import Pods
import Synchronization
import System

package final class OperationMetrics: Sendable {
    private static let defaultBuckets = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10]
    private static let podStartBuckets = [
        0.5, 1, 2, 3, 4, 5, 6, 8, 10, 20, 30, 45, 60, 120, 180, 240, 300, 360, 480, 600
    ]

    package let registry = MetricsRegistry()
    private let pollDurations: MetricFamily
    private let pollIntervals: MetricFamily
    private let actionDurations: MetricFamily
    private let podStartDurations: MetricFamily
    private let evictions: MetricFamily
    private let mountDurations: MetricFamily
    private let failedMounts: MetricFamily
    private let volumeCounts: MetricFamily
    private let lastPollAt = Mutex<Nanoseconds?>(nil)

    package init() {
        pollDurations = registry.histogram(
            "kubelet_pleg_relist_duration_seconds", help: "Seconds that a look at all pods in the runtime takes.",
            buckets: Self.defaultBuckets)
        pollIntervals = registry.histogram(
            "kubelet_pleg_relist_interval_seconds", help: "Seconds between two looks at all pods.",
            buckets: Self.defaultBuckets)
        actionDurations = registry.histogram(
            "kubelet_pod_worker_duration_seconds", help: "Seconds that one action for a pod takes.",
            labels: ["operation_type"], buckets: Self.defaultBuckets)
        podStartDurations = registry.histogram(
            "kubelet_pod_start_duration_seconds",
            help: "Seconds from the first sight of a pod until it runs.",
            buckets: Self.podStartBuckets)
        evictions = registry.counter(
            "kubelet_evictions", help: "Evicted pods by the signal that caused it.", labels: ["eviction_signal"])
        mountDurations = registry.histogram(
            "storage_operation_duration_seconds", help: "Seconds that making a volume ready takes.",
            labels: ["operation_name", "status", "volume_plugin"],
            buckets: Self.defaultBuckets + [15, 25, 50, 120, 300, 600])
        failedMounts = registry.counter(
            "storage_operation_errors_total", help: "Volumes that could not be made ready.",
            labels: ["operation_name", "volume_plugin"])
        volumeCounts = registry.gauge(
            "volume_manager_total_volumes", help: "Volumes of this node's pods: wanted, and ready.",
            labels: ["plugin_name", "state"])
    }

    /// Records a poll of the runtime (a PLEG relist) that began at `start` and has just ended.
    package func recordPoll(since start: Nanoseconds) {
        let now = Clock.steady()
        pollDurations.observe(Self.seconds(from: start, to: now))
        let last = lastPollAt.withLock { exchange(&$0, with: now) }
        if let last { pollIntervals.observe(Self.seconds(from: last, to: now)) }
    }

    /// Records the duration of a pod action. Probes, hooks, events and cancellations are not counted.
    package func recordAction(_ action: PodAction, since start: Nanoseconds) {
        let type: String
        switch action {
        case .prepare, .runSandbox, .startContainer: type = "create"
        case .refreshVolumes, .resize: type = "update"
        case .stopSandbox, .removeSandbox, .killContainer, .removeContainer, .release, .cleanUp,
            .removeLeftoverSandboxes,
            .deleteFromAPI:
            type = "terminate"
        case .callHook, .probe, .event, .cancelStart: return
        }
        actionDurations.observe(Self.seconds(from: start, to: Clock.steady()), [type])
    }

    package func recordPodStart(after time: Nanoseconds) { podStartDurations.observe(Double(time) / 1e9) }
    package func recordEviction(_ signal: String) { evictions.add(1, [signal]) }

    /// Records a mount. `plugin` is the field of the volume that names its kind.
    package func recordMount(_ plugin: String, isGood: Bool, since start: Nanoseconds) {
        mountDurations.observe(
            Self.seconds(from: start, to: Clock.steady()),
            ["volume_mount", isGood ? "success" : "fail-unknown", Self.pluginName(plugin)])
        if !isGood { failedMounts.add(1, ["volume_mount", Self.pluginName(plugin)]) }
    }

    /// Sets the numbers of desired and of ready volumes, by volume type.
    package func setVolumeCounts(desired: [String: Int], ready: [String: Int]) {
        volumeCounts.remove()
        for (state, counts) in [("desired_state_of_world", desired), ("actual_state_of_world", ready)] {
            for (kind, count) in counts { volumeCounts.set(Double(count), [Self.pluginName(kind), state]) }
        }
    }

    /// Converts a volume type to the name of its Kubernetes volume plugin.
    private static func pluginName(_ kind: String) -> String {
        "kubernetes.io/" + (["emptyDir": "empty-dir", "hostPath": "host-path"][kind] ?? kind.lowercased())
    }

    private static func seconds(from start: Nanoseconds, to end: Nanoseconds) -> Double { Double(end &- start) / 1e9 }
}
