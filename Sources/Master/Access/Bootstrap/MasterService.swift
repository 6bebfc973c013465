// Builds the Services through which pods find the API and DNS (`kubernetes` and `kube-dns`), and the endpoints of
// `kubernetes`, which list the live masters.
import API

package enum MasterService {
    static let name = "kubernetes"

    /// The Service `default/kubernetes`, in the IP family of its address. It has no selector, because the masters write
    /// its endpoints.
    package static func service(address: String, port: Int64) -> JSON {
        [
            "kind": "Service", "apiVersion": "v1",
            "metadata": [
                "name": .string(name), "namespace": "default",
                "labels": ["component": "apiserver", "provider": "kubernetes"]
            ],
            "spec": spec([address], [["name": "https", "port": 443, "protocol": "TCP", "targetPort": .int(port)]])
        ]
    }

    private static func spec(_ addresses: [String], _ ports: JSON) -> JSON {
        [
            "clusterIP": .string(addresses.first ?? ""), "clusterIPs": .array(addresses.map { .string($0) }),
            "type": "ClusterIP", "sessionAffinity": "None",
            "ipFamilies": .array(addresses.map { .string(family(of: $0).rawValue) }),
            "ipFamilyPolicy": addresses.count > 1 ? "PreferDualStack" : "SingleStack",
            "internalTrafficPolicy": "Cluster", "ports": ports
        ]
    }

    static func family(of address: String) -> IPFamily { IPAddress(address)?.family ?? .v4 }

    /// The Service `kube-system/kube-dns`, whose addresses every worker serves itself. It has one address, or one for
    /// each family.
    package static func dns(addresses: [String]) -> JSON {
        [
            "kind": "Service", "apiVersion": "v1",
            "metadata": [
                "name": "kube-dns", "namespace": "kube-system",
                "labels": [
                    "k8s-app": "kube-dns", "kubernetes.io/cluster-service": "true", "kubernetes.io/name": "CoreDNS",
                    // Other proxies, such as Cilium, would refuse the packets to a Service without endpoints.
                    "service.kubernetes.io/service-proxy-name": "tern"
                ]
            ],
            "spec": spec(
                addresses,
                [
                    ["name": "dns", "port": 53, "protocol": "UDP", "targetPort": 53],
                    ["name": "dns-tcp", "port": 53, "protocol": "TCP", "targetPort": 53]
                ])
        ]
    }

    package static func endpoints(_ addresses: [String], port: Int64) -> JSON {
        let sorted = Set(addresses).sorted()
        var object: JSON = [
            "kind": "Endpoints", "apiVersion": "v1",
            "metadata": [
                "name": .string(name), "namespace": "default",
                "labels": ["endpointslice.kubernetes.io/skip-mirror": "true"]
            ]
        ]
        if !sorted.isEmpty {
            object["subsets"] = [
                [
                    "addresses": .array(sorted.map { ["ip": .string($0)] }),
                    "ports": [["name": "https", "port": .int(port), "protocol": "TCP"]]
                ]
            ]
        }
        return object
    }

    package static func slice(_ addresses: [String], family: IPFamily = .v4, port: Int64) -> JSON {
        [
            "kind": "EndpointSlice", "apiVersion": "discovery.k8s.io/v1",
            "metadata": [
                "name": .string(name), "namespace": "default", "labels": ["kubernetes.io/service-name": .string(name)]
            ],
            "addressType": .string(family.rawValue),
            "endpoints": .array(
                Set(addresses).sorted().map { ["addresses": [.string($0)], "conditions": ["ready": true]] }),
            "ports": [["name": "https", "port": .int(port), "protocol": "TCP"]]
        ]
    }
}
