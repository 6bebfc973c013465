// A restored cluster does not know where fenced pods run, so the restore labels each fencing node. No worker starts a
// fenced pod while a node has the label. A worker removes its own once it runs only what the cluster assigns to it.
import API

package enum FenceReport {
    /// Nodes that have not reported since a restore have this label, with the value `true`.
    package static let label: String = "tern.local/unreported"
    private static let offTaint: String = "node.kubernetes.io/out-of-service"
    private static let namesShownMax: Int = 5

    /// Throws while a node that is not declared off may run a fenced pod that the cluster does not know.
    package static func requireAll(_ client: any ObjectClient) async throws(StatusError) {
        let options: ListOptions = ListOptions(labelSelector: "\(label)=true")
        let awaited: [JSON] = try await client.list(.nodes, namespace: nil, options).items.filter(isAwaited)
        guard !awaited.isEmpty else { return }
        throw Status.failure("Fencing", advice(awaiting: awaited.map(\.name)), code: 409)
    }

    /// Whether the Node has neither reported nor been declared off.
    package static func isAwaited(_ node: JSON) -> Bool {
        let taints: [JSON] = node["spec", "taints"]?.elements ?? []
        return node["metadata", "labels", label] == "true" && !taints.contains { $0["key"]?.string == offTaint }
    }

    package static func advice(awaiting nodes: [String]) -> String {
        let names: String = nodes.prefix(namesShownMax).joined(separator: ", ")
        return "after a restore, no fenced pod starts until these nodes have reported what they run: "
            + "\(names)\(nodes.count > namesShownMax ? " and others" : ""). "
            + "For one that is certainly off: kubectl label node NAME \(label)-"
    }

    /// Removes the label of `node`, unless it runs fenced pods that are not its own in the cluster. Returns their
    /// UIDs. `running` has the UIDs of the fenced pods that may have processes or mounts on the node.
    package static func send(
        node: String, running: [String], _ client: any ObjectClient
    ) async throws(StatusError) -> [String] {
        let stored: JSON = try await client.get(.nodes, namespace: nil, name: node)
        guard stored.labels[label] != nil else { return [] }
        let strays: [String] = try await Self.strays(among: running, on: node, client)
        guard strays.isEmpty else { return strays }
        // The version keeps the patch from answering a later restore.
        var patch: JSON = ["metadata": ["resourceVersion": .string(stored.resourceVersion)]]
        patch["metadata", "labels"] = [label: .null]
        _ = try await client.patch(.nodes, namespace: nil, name: node, subresource: nil, type: .merge, patch)
        return []
    }

    /// The UIDs of those running pods that the cluster does not assign to `node`.
    static func strays(
        among running: [String], on node: String, _ client: any ObjectClient
    ) async throws(StatusError) -> [String] {
        let options: ListOptions = ListOptions(fieldSelector: "spec.nodeName=\(node)")
        let own: [JSON] = try await client.list(.pods, namespace: nil, options).items.filter { belongs($0, to: node) }
        return Set(running).subtracting(own.map(\.uid)).sorted()
    }

    /// Whether `node` may run the pod. A restore can bring back a pod from before it had a node.
    static func belongs(_ pod: JSON, to node: String) -> Bool {
        pod["spec", "nodeName"]?.string == node && pod["status", "phase"] != "Failed"
    }
}
