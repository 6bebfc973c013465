// The usage of one node and its pods, read from the kubelet's `/stats/summary`. As in metrics-server, a pod is left out
// until two readings give each of its containers a CPU rate. No I/O.
import API

package struct NodeUsage: Sendable {
    /// A stock kubelet names no window, and takes a reading at this interval.
    private static let stockWindowSeconds: Int64 = 10

    /// An object with the quantities `cpu` and `memory`.
    let node: JSON?
    /// The `containers` of each PodMetrics, by `namespace/name`.
    package private(set) var pods: [String: JSON] = [:]
    /// The CPU rates were measured within so many seconds.
    let windowSeconds: Int64
    /// When the kubelet answered, in seconds since 1970.
    package let readAt: Double

    package init(_ summary: JSON, readAt: Double) {
        self.readAt = readAt
        windowSeconds = summary["node", "cpu", "windowSeconds"]?.int ?? Self.stockWindowSeconds
        node = Self.usage(summary["node"] ?? [:])
        for pod in summary["pods"]?.elements ?? [] {
            let all = pod["containers"]?.elements ?? []
            let containers = all.compactMap { container in
                Self.usage(container).map { usage -> JSON in ["name": container["name"] ?? "", "usage": usage] }
            }
            guard !all.isEmpty, containers.count == all.count else { continue }
            pods["\(pod["podRef", "namespace"]?.string ?? "")/\(pod["podRef", "name"]?.string ?? "")"] = .array(
                containers)
        }
    }

    private static func usage(_ stats: JSON) -> JSON? {
        guard let nanocores = stats["cpu", "usageNanoCores"]?.int else { return .none }
        let bytes = stats["memory", "workingSetBytes"]?.int ?? 0
        return ["cpu": .string("\(nanocores)n"), "memory": .string("\(bytes / 1024)Ki")]
    }
}
