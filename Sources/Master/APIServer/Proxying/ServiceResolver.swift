// Finds the server behind a Service when a master calls it: for admission and conversion webhooks, aggregated APIs and
// proxy subresources. Masters have no route to pods, so they connect through the kubelet of the endpoint's node.
import API
import Admission
import KVCore
import NetHTTP
import Objects

/// Resolves Services by the Services, EndpointSlices and Nodes of a view.
struct ClusterServices: ServiceResolver {
    let objects: ResourceStore
    /// Reaches pods through their kubelets; nil if the master connects to pods directly.
    let kubelets: KubeletAccess?

    func endpoint(
        namespace: String, name: String, port: Int, view: KVView
    ) throws(StatusError) -> HTTPEndpoint {
        let reader = objects.reader(view)
        guard let service = reader.get(.services, namespace: namespace, name: name) else {
            throw Status.notFound(.services, name)
        }
        if service["spec", "type"]?.string == "ExternalName" {
            throw Status.serviceUnavailable("unsupported service type \"ExternalName\"")
        }
        let portName = try Self.portName(of: service, port: port)
        let slices = Self.slices(of: name, namespace, reader)
        var generator = SystemRandomNumberGenerator()
        guard
            let backend = EndpointChoice.choose(
                slices, portName: portName, service, using: &generator, where: { _ in true })
        else { throw Status.serviceUnavailable("no endpoints available for service \(Go.quote(name))") }
        // The Service's DNS name is the one that TLS verifies; the connection goes to the address in `via`.
        return HTTPEndpoint(
            host: "\(name).\(namespace).svc", port: port, isSecure: true,
            via: route(to: backend.address, backend.port, node: backend.node, reader))
    }

    /// The route to an address: through the kubelet of its node, or directly if that is no worker of Tern.
    func route(to address: String, _ port: Int, node: String?, _ reader: any ObjectReader) -> HTTPRoute {
        guard let kubelets, let node, let object = reader.get(.nodes, namespace: nil, name: node),
            !object.isStockNode, let kubelet = kubelets.endpoint(of: object)
        else { return HTTPRoute(host: address, port: port) }
        let relay = HTTPRelay(host: kubelet.host, port: kubelet.port, tls: kubelets.tunnelTLS(object))
        return HTTPRoute(host: address, port: port, relay: relay)
    }

    /// The name of the Service's port with this number.
    static func portName(of service: JSON, port: Int) throws(StatusError) -> String {
        let servicePort = service["spec", "ports"]?.elements.first { $0["port"]?.int == Int64(port) }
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

/// A server behind a Service.
struct ServiceBackend: Hashable, Sendable {
    var address: String
    var port: Int
    var node: String?
    /// `namespace/name` of the endpoint's pod.
    var pod: String?
}

/// Chooses among the endpoints of a Service. Pure: the caller passes the random number generator.
enum EndpointChoice {
    /// A random ready endpoint with a port named `portName` that `isAcceptable` accepts, preferably of the Service's
    /// first address family.
    static func choose(
        _ slices: [JSON], portName: String, _ service: JSON, using generator: inout some RandomNumberGenerator,
        where isAcceptable: (ServiceBackend) -> Bool
    ) -> ServiceBackend? {
        let family = service["spec", "ipFamilies"]?[0]?.string
        let shuffledSlices = slices.shuffled(using: &generator)
        let preferred = shuffledSlices.filter { $0["addressType"]?.string == family }
        let others = shuffledSlices.filter {
            $0["addressType"]?.string != family && $0["addressType"]?.string != "FQDN"
        }
        for slice in preferred + others {
            let ports = slice["ports"]?.elements ?? []
            guard let port = ports.first(where: { ($0["name"]?.string ?? "") == portName })?["port"]?.int,
                (1...65535).contains(port)
            else { continue }
            let ready = (slice["endpoints"]?.elements ?? []).filter { $0["conditions", "ready"]?.bool != false }
            let backends = ready.shuffled(using: &generator).lazy.compactMap { backend($0, Int(port)) }
            if let chosen = backends.first(where: isAcceptable) { return chosen }
        }
        return nil
    }

    private static func backend(_ endpoint: JSON, _ port: Int) -> ServiceBackend? {
        guard let address = endpoint["addresses"]?[0]?.string, IPAddress(address) != nil else { return nil }
        let target = endpoint["targetRef"]
        let isPod = target?["kind"]?.string == "Pod"
        return ServiceBackend(
            address: address, port: port, node: endpoint["nodeName"]?.string,
            pod: isPod ? "\(target?["namespace"]?.string ?? "")/\(target?["name"]?.string ?? "")" : nil)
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
