// The part of a worker's configuration that its node proxy needs. It is one argument of the node proxy's command line,
// so a worker sees from the command line whether the running node proxy still fits.
import API
import KernelNetwork
import NetBalancer

extension WorkerConfiguration {
    package var nodeProxySettings: String {
        func list(_ values: [some CustomStringConvertible]) -> JSON {
            .string(values.map(\.description).joined(separator: ","))
        }
        let tree: JSON = [
            "name": .string(name), "masters": list(masters), "nodeAddresses": list(network.nodeAddresses),
            "podNetworks": list(network.podNetworks), "serviceAddresses": list(network.serviceAddresses),
            "dnsAddresses": list(network.dnsAddresses), "clusterDomain": .string(clusterDomain),
            "overlay": .string(overlay.rawValue), "enforcesPolicies": .bool(enforcesPolicies),
            "proxiesServices": .bool(proxiesServices), "announcesAddresses": .bool(announcesAddresses),
            "statusHost": .string(proxyStatusHost), "resolvConf": .string(resolvConf)
        ]
        return tree.text
    }

    package init(nodeProxySettings text: String, dataDirectory: String) throws {
        let tree = try JSON.parse(text)
        func word(_ key: String) -> String { tree[key]?.string ?? "" }
        self.init(
            name: word("name"),
            network: try NodeNetwork(
                nodeIP: word("nodeAddresses"), clusterCIDR: word("podNetworks"),
                serviceAddress: word("serviceAddresses"), clusterDNS: word("dnsAddresses")),
            dataDirectory: dataDirectory, masters: word("masters").split(byte: ",").compactMap { Backend(String($0)) })
        (clusterDomain, proxyStatusHost, resolvConf) = (word("clusterDomain"), word("statusHost"), word("resolvConf"))
        overlay = OverlayBackend(rawValue: word("overlay")) ?? overlay
        (enforcesPolicies, proxiesServices) = (tree["enforcesPolicies"] == true, tree["proxiesServices"] == true)
        announcesAddresses = tree["announcesAddresses"] == true
    }

    /// The addresses of the balancer for the API.
    package func apiEndpoints() throws -> [ListenEndpoint] {
        try (["127.0.0.1"] + network.serviceAddresses.map(\.description)).map {
            try ListenEndpoint(.tcp, host: $0, port: balancerPort)
        }
    }

    package func dnsEndpoints(_ transport: ListenEndpoint.Transport) throws -> [ListenEndpoint] {
        try network.dnsAddresses.map { try ListenEndpoint(transport, host: $0.description, port: dnsPort) }
    }

    /// The addresses at which masters open tunnels to pods.
    package func tunnelEndpoints() throws -> [ListenEndpoint] {
        try (network.wildcardAddress == "::" ? ["0.0.0.0", "::"] : ["0.0.0.0"]).map {
            try ListenEndpoint(.tcp, host: $0, port: WorkerTrait.tunnelPort)
        }
    }
}
