// The pod subresources log, exec, attach and portforward. The API server looks up the pod and relays the request to its
// kubelet.
import PodStreams
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    func respondKubelet(_ exchange: Exchange, _ resource: ResourceSchema, _ subresourceSchema: SubresourceSchema) {
        let subresource = subresourceSchema.name
        run(exchange) { [self] () throws(StatusError) in
            if subresource == "log" { return try await connect(exchange, toPod: subresource) }
            // A WebSocket begins with a GET, but a stream into a pod always needs the verb `create`.
            try await requireCreatePermission(exchange)
            try await admitConnect(exchange, resource, subresourceSchema) { (admitted) async throws(StatusError) in
                try await connect(admitted, toPod: subresource)
            }
        }
    }

    private func connect(_ exchange: Exchange, toPod subresource: String) async throws(StatusError) {
        let view = try exchange.state.requireConfirmed().view()
        let reader = objects.reader(view)
        guard let pod = reader.get(.pods, namespace: exchange.path.scope, name: exchange.path.name) else {
            throw Status.notFound(.pods, exchange.path.name)
        }
        let node = pod["spec", "nodeName"]?.string ?? ""
        if subresource == "log" {
            try await respondLog(exchange, pod, node: reader.get(.nodes, namespace: nil, name: node), nodeName: node)
        } else {
            try await respondStream(
                exchange, subresource, pod, node: reader.get(.nodes, namespace: nil, name: node), nodeName: node)
        }
    }

    /// The server for a pod's stream: its kubelet, or a master if the pod only represents one of that master's
    /// components.
    private func kubeletTarget(
        _ exchange: Exchange, _ pod: JSON, _ node: JSON?, _ nodeName: String
    ) throws(StatusError) -> (
        KubeletDialer, HTTPEndpoint
    ) {
        guard let kubelets else { throw Status.serviceUnavailable("this master has no access to kubelets") }
        if ComponentPod.isControlPlane(pod) {
            guard exchange.path.subresource == "log", let master = configuration.master(nodeName) else {
                throw Status.badRequest("pod \(pod.name) is a component of master \(nodeName) and supports only logs")
            }
            return (kubelets, master)
        }
        guard let node, let endpoint = kubelets.endpoint(of: node) else {
            throw KubeletAccess.noEndpointError(for: node)
        }
        return (kubelets, endpoint)
    }

    private func respondLog(_ exchange: Exchange, _ pod: JSON, node: JSON?, nodeName: String) async throws(StatusError)
    {
        try LogOptions.validate(exchange)
        let container = try PodTarget.container(of: pod, wanted: exchange.query("container"))
        // A pod that is not scheduled yet has no logs.
        if nodeName.isEmpty { return exchange.empty(204) }
        let (dialer, endpoint) = try kubeletTarget(exchange, pod, node, nodeName)
        let path =
            "/containerLogs/\(percentEncode(pod.namespace))/\(percentEncode(pod.name))/\(percentEncode(container))"
        try await dialer.relay(exchange, endpoint, path + LogOptions.query(exchange))
    }

    private func respondStream(
        _ exchange: Exchange, _ subresource: String, _ pod: JSON, node: JSON?, nodeName: String
    ) async throws(StatusError) {
        let kubeletAction = subresource == "portforward" ? "portForward" : subresource
        var path = "/\(kubeletAction)/\(percentEncode(pod.namespace))/\(percentEncode(pod.name))"
        if subresource != "portforward" {
            path += "/\(percentEncode(try PodTarget.container(of: pod, wanted: exchange.query("container"))))"
        }
        if nodeName.isEmpty { throw Status.badRequest("pod \(pod.name) does not have a host assigned") }
        guard let upgrade = exchange.request.upgradeProtocol, ["websocket", "spdy/3.1"].contains(upgrade) else {
            throw Status.badRequest("Upgrade request required")
        }
        let (dialer, endpoint) = try kubeletTarget(exchange, pod, node, nodeName)
        // Maps the API's query parameters to the kubelet's names for them.
        let kubeletParameterNames = [
            "stdin": "input", "stdout": "output", "stderr": "error", "tty": "tty", "command": "command",
            "ports": "port"
        ]
        var pairs: [String] = []
        for (name, value) in exchange.request.query {
            guard let kubeletName = kubeletParameterNames[name] else { continue }
            let isFlag = name != "command" && name != "ports"
            pairs.append("\(kubeletName)=\(percentEncode(isFlag ? (Parameter.bool(value) ? "1" : "0") : value))")
        }
        let pathWithQuery = pairs.isEmpty ? path : path + "?" + pairs.joined(separator: "&")
        if upgrade == "websocket", node?.isStockNode == true {
            let offered: [String] = WebSocketProtocols(exchange.request).offered
            if subresource == "portforward", offered.contains(SPDYTunnel.subprotocol) {
                return try await dialer.tunnelForward(exchange, endpoint, pathWithQuery)
            }
            if subresource != "portforward", offered.contains(RemoteCommandProtocol.v5.rawValue) {
                return try await dialer.bridgeCommand(exchange, endpoint, pathWithQuery)
            }
        }
        try await connectStream(exchange, subresource, dialer, endpoint, pathWithQuery)
    }

    /// Connects the client's stream to the kubelet. SPDY and the WebSocket subprotocols that kubelets support pass
    /// through unchanged; the API server translates the others.
    private func connectStream(
        _ exchange: Exchange, _ subresource: String, _ dialer: KubeletDialer, _ endpoint: HTTPEndpoint, _ path: String
    ) async throws(StatusError) {
        let protocols = WebSocketProtocols(exchange.request)
        let isForward = subresource == "portforward"
        let kubeletProtocols = isForward ? Self.portForwardProtocols : Self.commandProtocols
        if exchange.request.upgradeProtocol != "websocket"
            || protocols.offered.contains(where: kubeletProtocols.contains)
        {
            return try await dialer.splice(exchange, endpoint, path)
        }
        // `name` is the client's subprotocol, and empty if the client offers none.
        if isForward, let name = protocols.choose(ChannelBridge.portForwardProtocols) {
            let ports = try ChannelBridge.ports(exchange.request.queryAll("ports"))
            return try await dialer.translateForward(exchange, endpoint, path, name, ports)
        }
        if !isForward, let name = protocols.choose(ChannelBridge.kubeletCommandProtocols.keys.sorted()),
            let kubeletProtocol = ChannelBridge.kubeletCommandProtocols[name]
        {
            return try await dialer.translateCommand(exchange, endpoint, path, name, to: kubeletProtocol)
        }
        throw Status.badRequest("unable to upgrade: no supported subprotocol among \(protocols.offered)")
    }

    /// The WebSocket subprotocols that kubelets support themselves.
    private static let portForwardProtocols = ["SPDY/3.1+portforward.k8s.io"]
    private static let commandProtocols = ["v5.channel.k8s.io", "v4.channel.k8s.io", "channel.k8s.io"]
}

/// The query parameters of a request for logs.
enum LogOptions {
    private static let forwardedParameters = [
        "follow", "previous", "sinceSeconds", "sinceTime", "timestamps", "tailLines", "limitBytes", "stream"
    ]

    static func validate(_ exchange: Exchange) throws(StatusError) {
        let name = exchange.path.name
        func invalid(_ reason: String, _ message: String, _ field: String) -> StatusError {
            Status.invalid(
                GroupVersionKind("", "v1", "PodLogOptions"), name,
                [StatusCause(reason: reason, message: message, field: field)])
        }
        if exchange.query("sinceSeconds") != nil && exchange.query("sinceTime") != nil {
            throw invalid(
                "FieldValueForbidden", "Forbidden: at most one of `sinceTime` or `sinceSeconds` may be specified", "[]")
        }
        for field in ["tailLines", "sinceSeconds", "limitBytes"] {
            guard let value = try Parameter.integer(exchange.query(field)) else { continue }
            let minimum = field == "tailLines" ? 0 : 1
            if value < minimum {
                throw invalid(
                    "FieldValueInvalid",
                    "Invalid value: \(value): must be greater than \(minimum == 0 ? "or equal to 0" : "0")", field)
            }
        }
    }

    static func query(_ exchange: Exchange) -> String {
        let pairs = exchange.request.query.filter { forwardedParameters.contains($0.name) }.map {
            "\($0.name)=\(percentEncode($0.value))"
        }
        return pairs.isEmpty ? "" : "?" + pairs.joined(separator: "&")
    }
}
