// The addresses of a Service of type LoadBalancer that workers announce on their network. The masters list them in an
// annotation. Workers do not announce addresses that another program put into the status.

package enum AnnouncedAddress {
    /// The annotation that lists the addresses, separated by commas.
    package static let annotation = "tern.local/announced-addresses"

    /// The value of the annotation for these addresses.
    package static func text(_ addresses: [String]) -> String { addresses.joined(separator: ",") }

    /// The addresses that are both in the annotation and in the status. The annotation alone is not trusted, because
    /// any user who may edit the Service can write it.
    package static func all(of service: JSON) -> [String] {
        guard service["spec", "type"] == "LoadBalancer", let text = service.annotations[annotation] else { return [] }
        let annotated = Set(text.split(separator: ",").map(String.init))
        return (service["status", "loadBalancer", "ingress"]?.elements ?? []).compactMap { entry in
            // Traffic for a `Proxy` address must go through an external load balancer.
            guard entry["ipMode"]?.string != "Proxy", let address = entry["ip"]?.string else { return nil }
            return annotated.contains(address) ? address : nil
        }
    }
}
