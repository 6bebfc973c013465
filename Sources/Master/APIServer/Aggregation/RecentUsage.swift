// Shares the readings of kubelets among the requests for `metrics.k8s.io`. A kubelet reports all its pods at once, and
// each autoscaler asks for a few of them. So a node is asked once, and its answer serves all requests for some seconds.
import Synchronization

package final class RecentUsage: Sendable {
    private let lifetime: Duration
    /// The running and the recent readings, by node.
    private let readings: Mutex<[String: Task<NodeUsage?, Never>]> = Mutex([:])

    /// A reading is dropped `lifetime` after its end. By default that is the least time between two CPU rates of a
    /// worker.
    package init(lifetime: Duration = .seconds(5)) { self.lifetime = lifetime }

    /// The node's usage. `read` is called unless a reading is running or recent. Its failure, nil, is shared too, so
    /// that not every request waits for a kubelet that is silent.
    package func usage(of node: String, read: @escaping @Sendable () async -> NodeUsage?) async -> NodeUsage? {
        let reading = readings.withLock { readings in
            if let known = readings[node] { return known }
            let reading = Task { await read() }
            readings[node] = reading
            Task { await self.drop(reading, of: node) }
            return reading
        }
        return await reading.value
    }

    private func drop(_ reading: Task<NodeUsage?, Never>, of node: String) async {
        defer { readings.withLock { $0[node] = nil } }
        _ = await reading.value
        do { try await Task.sleep(for: lifetime) } catch { return }
    }
}
