// The subresources `nodes/proxy`, `pods/proxy` and `services/proxy`: forwards a request of any method to the object's
// server. Target selection and errors follow kube-apiserver.
import API
import KVCore
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    func respondProxy(_ exchange: Exchange, _ resource: ResourceSchema, _ subresource: SubresourceSchema) {
        run(exchange) { [self] () throws(StatusError) in
            // The name has the form `[scheme:]name[:port]`.
            guard let name = ProxyName(exchange.path.name) else {
                throw Status.badRequest(
                    "invalid \(resource.singular) request \(Go.quote(exchange.path.name))")
            }
            try await admitConnect(exchange, resource, subresource) { (admitted) async throws(StatusError) in
                try await proxy(admitted, to: name, resource)
            }
        }
    }

    private func proxy(_ exchange: Exchange, to name: ProxyName, _ resource: ResourceSchema) async throws(StatusError) {
        let view = try exchange.state.requireConfirmed().view()
        var backend = try backendRequest(name, resource, exchange.path.scope, objects.reader(view))
        // Only a kubelet has its own TLS settings. Exec and similar paths need the same right here as on the pod.
        if backend.tls != nil, Self.reachesIntoPod(exchange.path.rest) {
            try await requireCreatePermission(exchange)
        }
        let path = exchange.path.path
        // `rest` is the path after `proxy`, without trailing slashes. `prefix` below is the path up to `proxy`.
        let lostTrailingSlash = path.hasSuffix("/") && !exchange.path.rest.hasSuffix("/")
        let proxiedPath = exchange.path.rest + (lostTrailingSlash ? "/" : "")
        let query = exchange.request.target.firstIndex(of: "?").map { exchange.request.target[$0...] } ?? ""
        let prefix = Self.escaped(String(decoding: path.utf8.dropLast(proxiedPath.utf8.count), as: UTF8.self))
        // Redirects `…/proxy` to `…/proxy/`, so that relative links in the page work.
        if proxiedPath.isEmpty, exchange.request.upgradeProtocol == nil,
            ["GET", "HEAD"].contains(exchange.request.method)
        {
            return exchange.redirect(to: prefix + "/" + query)
        }
        backend.target = (proxiedPath.isEmpty ? "/" : Self.escaped(proxiedPath)) + query
        backend.headers = ProxyHeaders.forBackend(exchange.request)
        backend.headers.append(("x-forwarded-uri", prefix + Self.escaped(proxiedPath)))
        backend.links = ProxyLinks(
            prefix: prefix, server: backend.endpoint.authority, client: exchange.request.header("host") ?? "")
        try await backends.forward(exchange, to: backend)
    }

    /// The path, percent-encoded.
    private static func escaped(_ path: String) -> String { percentEncode(path, keeping: "$&+,/:;=@") }

    /// Finds the object's server. The caller fills in the request's `target` and `headers`.
    private func backendRequest(
        _ name: ProxyName, _ resource: ResourceSchema, _ namespace: String?, _ reader: ViewReader
    ) throws(StatusError) -> BackendRequest {
        guard let object = reader.get(resource.resource, namespace: namespace, name: name.name) else {
            throw Status.notFound(resource.resource, name.name)
        }
        switch resource.resource {
        case .nodes: return try nodeBackend(name, object)
        case .pods: return try podBackend(name, object, reader)
        case .services: return try serviceBackend(name, object, reader)
        default: throw Status.methodNotAllowed()
        }
    }

    /// The address of the kubelet, or of another port of the node.
    private func nodeBackend(_ name: ProxyName, _ node: JSON) throws(StatusError) -> BackendRequest {
        guard let access = configuration.kubelet else {
            throw Status.serviceUnavailable("this master has no access to kubelets")
        }
        guard let kubelet = access.endpoint(of: node) else {
            throw KubeletAccess.noEndpointError(for: node)
        }
        if name.port.isEmpty || name.port == "\(kubelet.port)" {
            return BackendRequest(endpoint: kubelet, tls: access.tls, target: "", headers: [])
        }
        guard let port = Int(name.port), (1...65535).contains(port), Self.isAllowedProxyAddress(kubelet.host) else {
            throw Status.badRequest("address not allowed")
        }
        let endpoint = HTTPEndpoint(host: kubelet.host, port: port, isSecure: name.isSecure)
        return BackendRequest(endpoint: endpoint, target: "", headers: [])
    }

    private func podBackend(
        _ name: ProxyName, _ pod: JSON, _ reader: any ObjectReader
    ) throws(StatusError) -> BackendRequest {
        let ports = (pod["spec", "containers"]?.elements ?? []).flatMap { $0["ports"]?.elements ?? [] }
        let declaredPort = name.port.isEmpty ? ports.first : ports.first { $0["name"]?.string == name.port }
        let number = Int(name.port) ?? declaredPort?["containerPort"]?.int.map { Int($0) }
        let defaultPort = name.isSecure ? 443 : 80
        // 0 stands for an unknown port name, and is rejected below.
        let port = number ?? (name.port.isEmpty ? defaultPort : 0)
        guard let address = pod["status", "podIP"]?.string, Self.isAllowedProxyAddress(address) else {
            throw Status.badRequest("address not allowed")
        }
        guard (1...65535).contains(port) else {
            throw Status.serviceUnavailable("error trying to reach service: unknown port \(Go.quote(name.port))")
        }
        let backend = ServiceBackend(address: address, port: port, node: pod["spec", "nodeName"]?.string)
        return podRequest(to: backend, among: EndpointChoice([backend]), name, reader)
    }

    /// Accepts only endpoints that are pods of the Service's namespace, since an EndpointSlice can name any address.
    private func serviceBackend(
        _ name: ProxyName, _ service: JSON, _ reader: ViewReader
    ) throws(StatusError) -> BackendRequest {
        let portName = try Int(name.port).map { (port) throws(StatusError) in
            try ClusterServices.portName(of: service, port: port)
        }
        let choice = ClusterServices.choice(of: service, portName: portName ?? name.port, reader) { backend in
            // `backend.pod` has the form `namespace/name`.
            guard let pod = backend.pod?.split(byte: "/"), pod.count == 2, pod[0] == service.namespace,
                let object = reader.get(.pods, namespace: service.namespace, name: String(pod[1]))
            else { return false }
            let addresses = object["status", "podIPs"]?.elements ?? []
            return Self.isAllowedProxyAddress(backend.address)
                && addresses.contains { $0["ip"]?.string == backend.address }
        }
        guard let first = choice.backends.first else {
            throw Status.serviceUnavailable("no endpoints available for service \(Go.quote(name.name))")
        }
        return podRequest(to: first, among: choice, name, reader)
    }

    /// A request for the address of `first`, which goes to another chosen pod if that one gives no connection.
    private func podRequest(
        to first: ServiceBackend, among choice: EndpointChoice, _ name: ProxyName, _ reader: any ObjectReader
    ) -> BackendRequest {
        let endpoint = clusterServices.endpoint(first.address, first.port, isSecure: name.isSecure, choice, reader)
        return BackendRequest(endpoint: endpoint, target: "", headers: [])
    }

    /// Whether an address may be proxied to. Loopback, link-local, multicast and broadcast addresses belong to no pod
    /// or node.
    static func isAllowedProxyAddress(_ text: String) -> Bool {
        guard let address = IPAddress(text) else { return false }
        return !address.isLoopback && !address.isUnspecified && !address.isLinkLocal && !address.isMulticast
            && address.v4 != UInt32.max
    }
}

extension Exchange {
    fileprivate func redirect(to location: String) {
        observer.answered(self, status: 301, bytes: 0)
        // Sends the response as soon as the audit log allows it. The empty string is the content type.
        recorded(301, "", ByteBuffer()) { [response, auditID] in
            response.send(
                status: 301, headers: [("location", location), ("audit-id", auditID)], body: ByteBuffer())
        }
    }
}
