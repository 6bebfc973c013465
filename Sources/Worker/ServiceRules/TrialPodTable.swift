// The nftables table that leads another node's probe of the node ports to the trial pod. So the probe is translated and
// forwarded as a client's connection is, and can send a full packet. For all other clients the port stays closed.
import API
import KernelNetwork

package enum TrialPodTable {
    package static let name: String = "tern-trial"

    /// The chain runs after that of the Services, so a real node port comes first.
    package static func script(pod: IPAddress) -> String {
        let table: String = "\(pod.family.keyword) \(name)"
        let ports: String = "\(PathAttempt.markedPorts.lowerBound)-\(PathAttempt.markedPorts.upperBound)"
        return """
            table \(table) {}
            delete table \(table)
            table \(table) {
              chain prerouting {
                type nat hook prerouting priority -95; policy accept;
                tcp sport \(ports) \(pod.isV4 ? "ip ttl" : "ip6 hoplimit") \(PathAttempt.markedHopLimit) \
            dnat to \(ServiceTarget(address: pod, port: TrialPod.port))
              }
            }

            """
    }
}
