// Counts the results of each container's probes for `/metrics/probes`. To bound its memory, it keeps only the most
// recently probed pods.
import NetHTTP
import Pods
import Synchronization

package final class ProbeCounts: Sendable {
    package static let podsMax = 512

    private struct Key: Hashable {
        var kind: ProbeKind
        var verdict: ProbeResult.Verdict
        var container: String
    }
    private struct Pod {
        var spec: PodSpec
        var counts: [Key: Int] = [:]
        var lastProbedAt: Nanoseconds = 0
    }
    private let pods = Mutex<[String: Pod]>([:])

    package init() {}

    package func count(
        _ verdict: ProbeResult.Verdict, _ kind: ProbeKind, container: String, _ spec: PodSpec, now: Nanoseconds
    ) {
        pods.withLock { pods in
            if pods[spec.uid] == nil, pods.count >= Self.podsMax,
                let oldest = pods.min(by: { ($0.value.lastProbedAt, $0.key) < ($1.value.lastProbedAt, $1.key) })
            {
                pods[oldest.key] = nil
            }
            pods[spec.uid, default: Pod(spec: spec)].lastProbedAt = now
            pods[spec.uid]?.counts[Key(kind: kind, verdict: verdict, container: container), default: 0] += 1
        }
    }

    /// The counts in Prometheus' text format. Pods that are not in `uids` are forgotten.
    package func text(uids: Set<String>) -> String {
        let registry = MetricsRegistry()
        let family = registry.counter(
            "prober_probe_total", help: "Liveness, readiness and startup probes of a container by result.",
            labels: ["container", "namespace", "pod", "pod_uid", "probe_type", "result"])
        let present = pods.withLock { pods in
            pods = pods.filter { uids.contains($0.key) }
            return pods
        }
        for (uid, pod) in present {
            for (key, count) in pod.counts {
                family.set(
                    Double(count),
                    [
                        key.container, pod.spec.namespace, pod.spec.name, uid, key.kind.rawValue,
                        Self.resultLabel(key.verdict)
                    ])
            }
        }
        return registry.render()
    }

    private static func resultLabel(_ verdict: ProbeResult.Verdict) -> String {
        switch verdict {
        case .success, .warning: "successful"
        case .failure: "failed"
        case .unknown: "unknown"
        }
    }
}
