// The IPAddress object that belongs to an address of a Service. The API server writes it in the transaction that
// allocates the address; the control loops repair it.

package enum ServiceAddress {
    package static let familyLabel = "ipaddress.kubernetes.io/ip-family"
    package static let managedByLabel = "ipaddress.kubernetes.io/managed-by"
    /// The value of `managedByLabel` on addresses of Services.
    package static let allocator = "ipallocator.k8s.io"

    /// Builds the IPAddress object. The server sets its uid and creation time.
    package static func object(_ address: String, namespace: String, service: String) -> JSON {
        [
            "kind": "IPAddress", "apiVersion": "networking.k8s.io/v1",
            "metadata": [
                "name": .string(address),
                "labels": [
                    familyLabel: address.utf8.contains(UInt8(ascii: ":")) ? "IPv6" : "IPv4",
                    managedByLabel: .string(allocator)
                ]
            ],
            "spec": [
                "parentRef": [
                    "resource": "services", "namespace": .string(namespace), "name": .string(service)
                ]
            ]
        ]
    }

    /// `namespace/name` of the Service that an IPAddress refers to; nil when it refers to something else.
    package static func service(of object: JSON) -> String? {
        guard let parent = object["spec", "parentRef"], parent["resource"] == "services",
            (parent["group"]?.string ?? "").isEmpty
        else { return nil }
        return "\(parent["namespace"]?.string ?? "")/\(parent["name"]?.string ?? "")"
    }

    /// The cluster IPs of a Service in canonical form. Headless and ExternalName Services have none.
    package static func all(of service: JSON) -> [String] {
        if service["spec", "type"] == "ExternalName" { return [] }
        let texts = (service["spec", "clusterIPs"]?.elements ?? []).compactMap(\.string).filter { $0 != "None" }
        return texts.map { IPAddress($0)?.description ?? $0 }
    }
}
