// The other nodes whose trial pods a worker tries to reach. No I/O.
import API
import Health
import KernelNetwork

package struct TrialPeer: Hashable, Sendable {
    /// Each worker tries so many others, and is tried by as many.
    package static let countMax = 3

    package var name: String
    /// The addresses of its trial pod.
    package var podAddresses: [IPAddress]
    /// Where its kubelet listens.
    package var address: IPAddress
    package var kubeletPort: UInt16

    /// nil unless the Node is Ready and has a trial pod. Stock kubelets have none. They keep the
    /// condition of a worker that they have replaced, but do not renew its heartbeat time.
    package init?(_ node: JSON, _ peer: OverlayPeer) {
        let conditions: [JSON] = node["status", "conditions"]?.elements ?? []
        guard let ready = conditions.first(where: { $0["type"]?.string == "Ready" }), ready["status"]?.string == "True",
            let trial = conditions.first(where: { $0["type"]?.string == NodeTrial.podNetwork.rawValue }),
            trial["status"]?.string != "Unknown", trial["lastHeartbeatTime"] == ready["lastHeartbeatTime"]
        else { return nil }
        (name, address) = (peer.node, peer.addresses[0])
        podAddresses = peer.podNetworks.compactMap(TrialPod.address(in:))
        kubeletPort = UInt16(clamping: node["status", "daemonEndpoints", "kubeletEndpoint", "Port"]?.int ?? 10250)
    }

    /// The nodes that follow `own` in the ring of all names, so that the workers together try every node.
    package static func choose(from all: [TrialPeer], for own: String) -> [TrialPeer] {
        let sorted = all.sorted { $0.name < $1.name }
        return Array((sorted.filter { $0.name > own } + sorted.filter { $0.name < own }).prefix(countMax))
    }
}
