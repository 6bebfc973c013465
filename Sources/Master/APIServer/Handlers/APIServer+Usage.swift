// Handles requests for `metrics.k8s.io` by querying the kubelets.
import API
import KVCore
import Logging
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    /// The maximum number of kubelets that one request queries concurrently.
    private static let concurrentKubeletsMax = 32
    private static let summaryTimeout = TimeAmount.seconds(5)

    /// Answers requests for `metrics.k8s.io`. Returns false for any other path.
    func respondUsage(_ exchange: Exchange) -> Bool {
        let path = exchange.path.path
        guard let kubelets, path == UsageAPI.path || path.hasPrefix(UsageAPI.path + "/") else { return false }
        guard ["GET", "HEAD"].contains(exchange.request.method) else {
            exchange.fail(Status.methodNotAllowed())
            return true
        }
        if !exchange.path.isResource {
            exchange.json(200, UsageAPI.resourceList)
            return true
        }
        run(exchange) { [self] () throws(StatusError) in
            let reader = objects.reader(try exchange.state.requireConfirmed().view())
            switch (exchange.path.resource, exchange.path.subresource) {
            case ("nodes", ""): try await respondNodeUsage(exchange, kubelets, reader)
            case ("pods", ""): try await respondPodUsage(exchange, kubelets, reader)
            default: throw Status.unknownResource()
            }
        }
        return true
    }

    private func respondNodeUsage(
        _ exchange: Exchange, _ kubelets: KubeletDialer, _ reader: ViewReader
    ) async throws(StatusError) {
        let nodes = try selectedObjects(exchange, .nodes, reader)
        let usageByNode = await fetchUsage(of: nodes, kubelets)
        let items = nodes.compactMap { node -> JSON? in
            guard let usage = usageByNode[node.name], let figures = usage.node else { return .none }
            return Self.metricsObject(node, "NodeMetrics", ["usage": figures], from: usage)
        }
        try sendMetrics(exchange, items, "NodeMetrics")
    }

    private func respondPodUsage(
        _ exchange: Exchange, _ kubelets: KubeletDialer, _ reader: ViewReader
    ) async throws(StatusError) {
        let pods = try selectedObjects(exchange, .pods, reader).filter { $0["status", "phase"]?.string == "Running" }
        let names = Set(pods.compactMap { $0["spec", "nodeName"]?.string }).sorted()
        let nodes = names.compactMap { reader.get(.nodes, namespace: nil, name: $0) }
        let usageByNode = await fetchUsage(of: nodes, kubelets)
        let items = pods.compactMap { pod -> JSON? in
            guard let node = usageByNode[pod["spec", "nodeName"]?.string ?? ""] else { return .none }
            return node.pods["\(pod.namespace)/\(pod.name)"].map {
                Self.metricsObject(pod, "PodMetrics", ["containers": $0], from: node)
            }
        }
        try sendMetrics(exchange, items, "PodMetrics")
    }

    /// The objects that the request selects.
    private func selectedObjects(
        _ exchange: Exchange, _ resource: GroupVersionResource, _ reader: ViewReader
    ) throws(StatusError) -> [JSON] {
        if !exchange.path.name.isEmpty {
            return reader.get(resource, namespace: exchange.path.scope, name: exchange.path.name).map { [$0] } ?? []
        }
        guard let schema = reader.schema.resource(resource) else { throw Status.unknownResource() }
        let filter = try ObjectFilter(
            labels: exchange.query("labelSelector") ?? "", fields: exchange.query("fieldSelector") ?? "", name: nil,
            schema)
        let found = try ListScan(reader.view, schema, exchange.path.scope, filter).run()
        return StoredObject.trees(found.objects.map(\.stored), schema).compactMap { $0 }
    }

    /// Builds the NodeMetrics or PodMetrics of `object`. The members of `usage` are copied to its top level.
    private static func metricsObject(_ object: JSON, _ kind: String, _ usage: JSON, from node: NodeUsage) -> JSON {
        let now = JSON.string(Timestamp.text(Timestamp.nowSeconds()))
        var metadata: JSON = ["name": .string(object.name), "creationTimestamp": now]
        if !object.namespace.isEmpty { metadata["namespace"] = .string(object.namespace) }
        if !object.labels.isEmpty { metadata["labels"] = object["metadata", "labels"] }
        var item: JSON = [
            "kind": .string(kind), "apiVersion": "metrics.k8s.io/v1beta1", "metadata": metadata,
            "timestamp": .string(Timestamp.text(node.readAt)), "window": .string("\(node.windowSeconds)s")
        ]
        for member in usage.object ?? [:] { item[member.key] = member.value }
        return item
    }

    private func sendMetrics(_ exchange: Exchange, _ items: [JSON], _ kind: String) throws(StatusError) {
        // A list has a name too, if it selects by `metadata.name`.
        if exchange.path.name.isEmpty || exchange.path.verb == "list" {
            return exchange.json(
                200,
                [
                    "kind": .string(kind + "List"), "apiVersion": "metrics.k8s.io/v1beta1", "metadata": [:],
                    "items": .array(items)
                ])
        }
        guard let item = items.first else {
            let resource = GroupVersionResource(UsageAPI.group, "v1beta1", exchange.path.resource)
            throw Status.notFound(resource, exchange.path.name)
        }
        exchange.json(200, item)
    }

    private static func isLost(_ node: JSON) -> Bool {
        node["status", "conditions"]?.elements.contains { $0["type"] == "Ready" && $0["status"] == "Unknown" } == true
    }

    /// Asks the kubelets. Nodes whose kubelet does not answer are left out, and a lost node is not waited for.
    private func fetchUsage(of nodes: [JSON], _ kubelets: KubeletDialer) async -> [String: NodeUsage] {
        await withTaskGroup(of: (String, NodeUsage?).self) { group in
            var usageByNode: [String: NodeUsage] = [:]
            for (i, node) in nodes.filter({ !Self.isLost($0) }).enumerated() {
                // At the limit, waits for one query to finish before it starts the next.
                if i >= Self.concurrentKubeletsMax, let (name, usage) = await group.next() { usageByNode[name] = usage }
                guard let endpoint = kubelets.endpoint(of: node) else { continue }
                group.addTask { [self, name = node.name] in
                    (name, await recentUsage.usage(of: name) { await self.readUsage(of: name, at: endpoint, kubelets) })
                }
            }
            for await (name, usage) in group { usageByNode[name] = usage }
            return usageByNode
        }
    }

    private func readUsage(of node: String, at endpoint: HTTPEndpoint, _ kubelets: KubeletDialer) async -> NodeUsage? {
        let request = HTTPClientRequest(
            method: "GET", endpoint: endpoint, target: "/stats/summary", timeout: Self.summaryTimeout)
        do {
            let response = try await kubelets.http.send(request)
            guard response.status == 200, let json = Wire.parse(response.body) else { return nil }
            return NodeUsage(json, readAt: Timestamp.nowSeconds())
        } catch {
            logger.info("failed to get usage from the kubelet of \(node): \(error)")
            return nil
        }
    }
}
