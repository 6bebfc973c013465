// Computes the addresses in a Node's status. The kubelet sets `InternalIP` and `Hostname`, and keeps addresses of other
// types that cloud controllers or administrators have added. No I/O.
import API
import NodeHost

enum NodeAddresses {
    private static let ownTypes = ["InternalIP", "Hostname"]

    /// Returns the addresses to report, given the Node's current ones (`old`). If a cloud controller manages them
    /// (`isManagedByCloud`), they are left unchanged.
    static func merged(_ configuration: KubeletConfiguration, _ old: [JSON], isManagedByCloud: Bool) -> [JSON] {
        if isManagedByCloud, !old.isEmpty { return old }
        func isOwn(_ address: JSON) -> Bool { ownTypes.contains(address["type"]?.string ?? "") }
        let own: [JSON] =
            configuration.nodeIPs.map { ["type": "InternalIP", "address": .string($0)] }
            + [["type": "Hostname", "address": .string(configuration.hostname)]]
        return old.filter(isOwn) == own ? old : own + old.filter { !isOwn($0) }
    }
}
