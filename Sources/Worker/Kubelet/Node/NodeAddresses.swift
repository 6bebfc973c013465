// The addresses in a node's status. The kubelet knows InternalIP and Hostname; cloud controllers and administrators add
// others, which stay. No I/O.
import API
import NodeHost

enum NodeAddresses {
    private static let ownTypes = ["InternalIP", "Hostname"]

    /// The addresses to report where `old` are there. `areOfCloud`: a cloud controller has set them.
    static func merged(_ configuration: KubeletConfiguration, _ old: [JSON], areOfCloud: Bool) -> [JSON] {
        if areOfCloud, !old.isEmpty { return old }
        func isOwn(_ address: JSON) -> Bool { ownTypes.contains(address["type"]?.string ?? "") }
        let own: [JSON] =
            configuration.nodeIPs.map { ["type": "InternalIP", "address": .string($0)] }
            + [["type": "Hostname", "address": .string(configuration.hostname)]]
        return old.filter(isOwn) == own ? old : own + old.filter { !isOwn($0) }
    }
}
