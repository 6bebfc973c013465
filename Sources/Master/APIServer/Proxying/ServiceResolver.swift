// Finds the servers behind a Service when a master calls it: for admission and conversion webhooks, aggregated APIs and
// proxy subresources. Masters have no route to pods, so they connect through a tunnel of the endpoint's node.
import API
import Admission
import KVCore
import NetHTTP
import Objects

/// Resolves Services by the Services, EndpointSlices and Nodes of a view.
struct ClusterServices: ServiceResolver {
    let objects: ResourceStore
    /// Reaches pods through their nodes; nil if the master connects to pods directly.
    let kubelets: KubeletAccess?

    func endpoint(
        namespace: String, name: String, port: Int, view: KVView
    ) throws(StatusError) -> HTTPEndpoint {
        let reader = objects.reader(view)
        return endpoint(
            "\(name).\(namespace).svc", port, isSecure: true,
            try choice(namespace: namespace, name: name, port: port, reader), reader)
    }

    /// The servers of a Service's port; never none.
    func choice(
        namespace: String, name: String, port: Int, _ reader: ViewReader
    ) throws(StatusError) -> EndpointChoice {
        guard let service = reader.get(.services, namespace: namespace, name: name) else {
            throw Status.notFound(.services, name)
        }
        if service["spec", "type"]?.string == "ExternalName" {
            let host = service["spec", "externalName"]?.string ?? ""
            return EndpointChoice([ServiceBackend(address: host, port: port)])
        }
        let choice = Self.choice(of: service, portName: try Self.portName(of: service, port: port), reader)
        guard !choice.backends.isEmpty else {
            throw Status.serviceUnavailable("no endpoints available for service \(Go.quote(name))")
        }
        return choice
    }

    static func choice(
        of service: JSON, portName: String, _ reader: ViewReader,
        where isAcceptable: (ServiceBackend) -> Bool = { _ in true }
    ) -> EndpointChoice {
        var generator = SystemRandomNumberGenerator()
        let all = slices(of: service.name, service.namespace, reader)
        func choose(_ isWanted: (ServiceBackend) -> Bool) -> EndpointChoice {
            EndpointChoice(
                all, portName: portName, service, using: &generator,
                isSilent: { name in
                    reader.get(.nodes, namespace: nil, name: name).map(Self.isSilentWorker) ?? false
                }, where: isWanted)
        }
        let living: EndpointChoice = choose { isAcceptable($0) && !isConfirmedLost($0.node, reader) }
        return living.backends.isEmpty ? choose(isAcceptable) : living
    }

    /// The pods of such a node stay ready for its grace period, in which their replacements need webhooks.
    private static func isConfirmedLost(_ node: String?, _ reader: ViewReader) -> Bool {
        let taints: [JSON] =
            node.flatMap { reader.get(.nodes, namespace: nil, name: $0) }?["spec", "taints"]?.elements ?? []
        return taints.contains { $0["key"] == "node.kubernetes.io/unreachable" && $0["value"] == "confirmed" }
    }

    /// Whether the node's worker does not report, while its node proxy and its pods may still serve.
    private static func isSilentWorker(_ node: JSON) -> Bool {
        WorkerTrait.declared(by: node).contains(.hasNodeProxy)
            && node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }?["status"] == "Unknown"
    }

    /// An endpoint with the routes to all chosen servers. `host` is the name that TLS verifies. The tunnels of kubelets
    /// come last, because they end with the worker's process.
    func endpoint(
        _ host: String, _ port: Int, isSecure: Bool, _ choice: EndpointChoice, _ reader: any ObjectReader
    ) -> HTTPEndpoint {
        let all = choice.backends.map { self.routes(to: $0, reader) }
        let routes = all.compactMap(\.first) + all.flatMap { $0.dropFirst() }
        var endpoint = HTTPEndpoint(host: host, port: port, isSecure: isSecure, via: routes.first)
        (endpoint.fallbacks, endpoint.isDoubtful) = (Array(routes.dropFirst()), choice.isDoubtful)
        return endpoint
    }

    /// The routes to a server, the best one first. A server that is on no worker of Tern is reached directly.
    private func routes(to backend: ServiceBackend, _ reader: any ObjectReader) -> [HTTPRoute] {
        guard let kubelets, let node = Self.node(of: backend, reader), !node.isStockNode,
            let kubelet = kubelets.endpoint(of: node)
        else { return [HTTPRoute(host: backend.address, port: backend.port)] }
        // The kubelet's port serves while the node proxy's is blocked or not bound.
        let hasProxy =
            WorkerTrait.declared(by: node).contains(.hasNodeProxy)
            && !kubelets.isForeign(kubelet.host, WorkerTrait.tunnelPort)
        let tls = kubelets.tls
        return ((hasProxy ? [WorkerTrait.tunnelPort] : []) + [kubelet.port]).map { port in
            HTTPRoute(
                host: backend.address, port: backend.port, relay: HTTPRelay(host: kubelet.host, port: port, tls: tls))
        }
    }

    /// An endpoint that was written by hand may name a pod's address without its node.
    private static func node(of backend: ServiceBackend, _ reader: any ObjectReader) -> JSON? {
        if let name = backend.node { return reader.get(.nodes, namespace: nil, name: name) }
        guard let address = IPAddress(backend.address) else { return nil }
        return reader.list(.nodes, namespace: nil).first { node in
            (node["spec", "podCIDRs"]?.elements ?? []).contains { CIDR($0.string ?? "")?.contains(address) == true }
        }
    }

    /// The name of the Service's TCP port with this number.
    static func portName(of service: JSON, port: Int) throws(StatusError) -> String {
        let servicePort = service["spec", "ports"]?.elements.first {
            $0["port"]?.int == Int64(port) && $0["protocol"]?.string ?? "TCP" == "TCP"
        }
        guard let servicePort else {
            throw Status.serviceUnavailable("no service port \(port) found for service \(Go.quote(service.name))")
        }
        return servicePort["name"]?.string ?? ""
    }

    /// The EndpointSlices of a Service. Slices of other Services are not parsed.
    static func slices(of service: String, _ namespace: String, _ reader: ViewReader) -> [JSON] {
        guard let schema = reader.schema.resource(.endpointSlices) else { return [] }
        let label = "kubernetes.io/service-name"
        var matching: [JSON] = []
        reader.view.forEach(.prefix(Key(StoreKey.prefix(.endpointSlices, namespace: namespace)))) { kv in
            guard let stored = StoredObject(kv.value, revision: kv.modRevision),
                stored.mentions(service), stored.labels[label] == service
            else { return true }
            if let json = reader.trees.tree(kv, schema, reader.view) { matching.append(json) }
            return true
        }
        return matching
    }
}

extension StoredObject {
    /// Whether the metadata's JSON text contains `name` anywhere. This prefilter is much cheaper than parsing.
    fileprivate func mentions(_ name: String) -> Bool {
        let needle = Array(name.utf8)
        return metadataBytes.withUnsafeBytes { text in
            guard let first = needle.first, text.count >= needle.count else { return false }
            return (0...(text.count - needle.count)).contains { start in
                text[start] == first && needle.indices.allSatisfy { text[start + $0] == needle[$0] }
            }
        }
    }
}
