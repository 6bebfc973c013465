// The kubelets as targets for Prometheus' HTTP service discovery. Debian's Prometheus is built without the discovery
// for Kubernetes, so it cannot read the Nodes itself.
import API
import NetHTTP

extension APIServer {
    package static let scrapeTargetsPath: String = "/tern/targets"

    /// One group for each Node that has a kubelet's address, also if it is not ready.
    package func scrapeTargets() async throws(StatusError) -> JSON {
        let nodes: [JSON] = try await client().list(.nodes, namespace: nil, ListOptions()).items
        return .array(
            nodes.compactMap { node -> JSON? in
                guard let endpoint = kubelets?.endpoint(of: node) else { return nil }
                let host: String = endpoint.host.contains(":") ? "[\(endpoint.host)]" : endpoint.host
                return ["targets": [.string("\(host):\(endpoint.port)")], "labels": ["node": .string(node.name)]]
            })
    }
}
