// Kubernetes' TTL controller: annotates each Node with the time for which its kubelet may cache Secrets and ConfigMaps.
// The time grows with the cluster. Tern's own workers do not read it.

import API

struct NodeCacheTimeLoop: ControllerArea {
    /// The sizes overlap, so that a cluster near a border does not rewrite its Nodes again and again.
    private static let steps: [(nodes: ClosedRange<Int>, seconds: Int)] = [
        (0...100, 0), (90...500, 15), (450...1000, 30), (900...2000, 60), (1800...Int.max, 300)
    ]
    private let caches: Caches
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        let caches: Caches = setup.caches
        self.caches = caches
        let seed: @Sendable () -> [String] = {
            let count: Int = caches.nodes.count
            return caches.nodes.all { Self.newSeconds(for: $0, among: count) != nil }.map(\.name)
        }
        loop = Loop("ttl-controller", setup, width: 1, seed: seed) { key, leader in
            guard let node = caches.nodes.get(key), let seconds = Self.newSeconds(for: node, among: caches.nodes.count)
            else { return ReconcileResult() }
            let patch: JSON = ["metadata": ["annotations": [NodeView.cacheTimeAnnotation: .string("\(seconds)")]]]
            return await leader.perform([.patch(.nodes, node.target, .merge, patch)])
        }
    }

    /// Nil if the node's annotation suits a cluster of `count` nodes.
    private static func newSeconds(for node: NodeView, among count: Int) -> Int? {
        let suitable: [Int] = steps.filter { $0.nodes.contains(count) }.map(\.seconds)
        return suitable.contains { $0 == node.cacheSeconds } ? nil : suitable.first
    }

    /// After the cluster has grown, each node follows with its next report.
    func registerHandlers() {
        caches.nodes.onChange { [caches, loop] key, _, new in
            if let new, Self.newSeconds(for: new, among: caches.nodes.count) != nil { loop.enqueue(key) }
        }
    }
}
