// The addresses of a Service of type LoadBalancer that workers announce on their network. The masters list them in a
// condition of its status. Workers do not announce addresses that another program put into the status.

package enum AnnouncedAddress {
    /// The type of the condition whose message lists the addresses, separated by commas.
    package static let conditionType: String = "tern.local/Announced"
    /// Services that builds before `41be169d` stored have the list in this annotation. The masters remove it.
    package static let annotation = "tern.local/announced-addresses"

    /// The list for these addresses.
    package static func text(_ addresses: [String]) -> String { addresses.joined(separator: ",") }

    /// The list in the Service's condition; nil if it has none.
    package static func textInStatus(of service: JSON) -> String? {
        service["status", "conditions"]?.elements.first { $0["type"]?.string == conditionType }?["message"]?.string
    }

    /// The addresses that are both listed and in the status.
    package static func all(of service: JSON) -> [String] {
        guard service["spec", "type"] == "LoadBalancer" else { return [] }
        let listed = Set((textInStatus(of: service) ?? "").split(separator: ",").map(String.init))
        return (service["status", "loadBalancer", "ingress"]?.elements ?? []).compactMap { entry in
            // Traffic for a `Proxy` address must go through an external load balancer.
            guard entry["ipMode"]?.string != "Proxy", let address = entry["ip"]?.string else { return nil }
            return listed.contains(address) ? address : nil
        }
    }
}
