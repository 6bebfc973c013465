// The Service that leads to the trial pod. It exists only in this node's rules, where it is a Service like any other, so
// a connection to it crosses the proxy's maps, forwarding and masquerading. No I/O.
import API
import KernelNetwork
import ServiceRules

package enum TrialService {
    /// No real namespace has a dot in its name.
    private static let (namespace, name) = ("tern.local", "trial")

    /// Adds the Service to the proxy's state, or changes its endpoint.
    package static func add(at address: IPAddress, pod: IPAddress, node: String, to state: inout ServiceState) {
        // The late date lets a real Service win that has the same address and port.
        let metadata: JSON = [
            "namespace": .string(namespace), "name": .string(name), "creationTimestamp": "9999-01-01T00:00:00Z",
            "labels": ["kubernetes.io/service-name": .string(name)]
        ]
        let ports: JSON = [["port": .int(Int64(TrialPod.port))]]
        let service: JSON = ["metadata": metadata, "spec": ["clusterIP": .string(address.description), "ports": ports]]
        let endpoint: JSON = ["addresses": [.string(pod.description)], "nodeName": .string(node)]
        let slice: JSON = [
            "metadata": metadata, "addressType": .string(pod.family.rawValue), "ports": ports, "endpoints": [endpoint]
        ]
        state.set(ProxyService(service, address.family), key: "\(namespace)/\(name)")
        if let slice = ProxySlice(slice, node: node) { state.set(slice) }
    }
}
