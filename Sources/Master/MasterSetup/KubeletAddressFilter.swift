// The addresses and ports that a Node may not report for its kubelet. Masters call kubelets with their own privileged
// certificate. If a Node pointed to a master (directly, or through a load balancer or Service), anyone with access to
// that Node could use those privileges. No I/O.
import API

package struct KubeletAddressFilter: Sendable {
    /// The ports of masters: the API and the store.
    private let masterPorts: Set<Int>
    /// The addresses of Services and pods.
    private let clusterRanges: [CIDR]

    package init(_ configuration: MasterConfiguration) {
        masterPorts = [configuration.apiPort, configuration.peerPort, configuration.etcdPort]
        clusterRanges = [configuration.serviceNetwork, configuration.podNetwork].flatMap { CIDR.list($0) ?? [] }
    }

    /// Whether the address cannot be a kubelet's, because it has a master's port or is a Service or pod address.
    package func isForeign(_ host: String, _ port: Int) -> Bool {
        if masterPorts.contains(port) { return true }
        guard let address = IPAddress(host) else { return false }
        return clusterRanges.contains { $0.contains(address) }
    }
}
