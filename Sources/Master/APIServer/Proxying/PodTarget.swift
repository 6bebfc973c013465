// Chooses the container and the kubelet for a log, exec or attach request, with kube-apiserver's error messages. No
// I/O.
import API
import NetHTTP

/// The destination of a stream to a pod; `endpoint` is its kubelet.
struct PodTarget: Sendable, Hashable {
    var namespace: String
    var pod: String
    var container: String
    var endpoint: HTTPEndpoint

    /// Chooses the container; `wanted` is the client's choice.
    static func container(of pod: JSON, wanted: String?) throws(StatusError) -> String {
        let names = ["initContainers", "containers", "ephemeralContainers"].flatMap {
            pod["spec", $0]?.elements.compactMap { $0["name"]?.string } ?? []
        }
        if let wanted, !wanted.isEmpty {
            if names.contains(wanted) { return wanted }
            throw Status.badRequest("container \(wanted) is not valid for pod \(pod.name)")
        }
        let regularNames = pod["spec", "containers"]?.elements.compactMap { $0["name"]?.string } ?? []
        if regularNames.count == 1 { return regularNames[0] }
        if let defaultName = pod.annotations["kubectl.kubernetes.io/default-container"], names.contains(defaultName) {
            return defaultName
        }
        let choices = ["initContainers", "containers"].flatMap {
            pod["spec", $0]?.elements.compactMap { $0["name"]?.string } ?? []
        }
        throw Status.badRequest(
            "a container name must be specified for pod \(pod.name), choose one of: [\(choices.joined(separator: " "))]"
        )
    }
}

extension KubeletAccess {
    /// The error for a node for which `endpoint` finds no address.
    static func noEndpointError(for node: JSON?) -> StatusError {
        let addresses = (node?["status", "addresses"]?.elements ?? []).compactMap { $0["address"]?.string }
        let addressList = addresses.joined(separator: " ")
        let message =
            addresses.isEmpty
            ? "no preferred addresses found; known addresses: []"
            : "node \(node?.name ?? ""): its address belongs to the masters, Services or pods: \(addressList)"
        return Status.failure("", message, code: 500)
    }

    /// The endpoint of a node's kubelet: its InternalIP (or else any address) and its reported port. nil if that points
    /// to a master's own server, because the request would arrive there with the master's privileges.
    func endpoint(of node: JSON) -> HTTPEndpoint? {
        let addresses = node["status", "addresses"]?.elements ?? []
        let host = ["InternalIP", "ExternalIP", "Hostname"].lazy.compactMap { type in
            addresses.first { $0["type"]?.string == type }?["address"]?.string
        }.first
        guard let host, !host.isEmpty else { return nil }
        let port =
            node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int.flatMap { Int(exactly: $0) }
            ?? defaultPort
        guard (1...65535).contains(port), !isForeign(host, port) else { return nil }
        return HTTPEndpoint(host: host, port: port, isSecure: true)
    }
}
