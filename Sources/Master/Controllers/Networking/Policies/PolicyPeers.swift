// The pods, namespaces and Services to which NetworkPolicies refer. Finds the pods that a selector matches. No I/O.

import API

/// The part of a pod that matters to NetworkPolicies. A pod with addresses of two families counts as two.
package struct PolicyPod: Sendable, Hashable {
    /// `NetworkedPod.id`; empty for what is no pod.
    package var id: String
    /// Empty until the node has assigned one. Until then the pod is not a peer in any rule, but its own rules already
    /// exist.
    package var address: String
    package var node: String
    package var labels: [String: String]
    package var ports: [ContainerPort]

    package init(
        id: String = "", address: String, node: String, labels: [String: String], ports: [ContainerPort]
    ) {
        self.id = id
        self.address = address
        self.node = node
        self.labels = labels
        self.ports = ports
    }

    /// One for each address; none for finished pods, for pods that use the node's address, and before there is a node.
    package static func all(_ pod: PodView) -> [PolicyPod] {
        if pod.isOnHostNetwork || pod.isFinished || pod.nodeName.isEmpty { return [] }
        let id = NetworkedPod.id(uid: pod.uid, namespace: pod.namespace, name: pod.name, isStatic: pod.isMirror)
        return (pod.addresses.isEmpty ? [""] : pod.addresses).map {
            PolicyPod(id: id, address: $0, node: pod.nodeName, labels: pod.labels, ports: pod.ports)
        }
    }

    /// The number of a named port.
    func number(_ name: String, _ transport: String) -> Int64? {
        ports.first { $0.name == name && $0.transport == transport }?.number
    }
}

/// A Service that every node answers itself, without pods.
package struct NodeService: Sendable, Hashable {
    package var address: String
    /// The masters' addresses, which lead to the same server.
    package var others: [String] = []
    package var port: Int64
    package var otherPort: Int64

    package init(address: String, others: [String] = [], port: Int64, otherPort: Int64) {
        (self.address, self.others) = (address, others)
        (self.port, self.otherPort) = (port, otherPort)
    }
}

package struct PolicyPeers: Sendable {
    /// The pods by namespace.
    package var pods: [String: [PolicyPod]] = [:]
    /// The labels of each namespace.
    package var namespaces: [String: [String: String]] = [:]
    /// The Service `kubernetes`. A pod that may reach a master may reach it too.
    package var api: NodeService?

    package init() {}

    /// The families of the pods' addresses. Rules about other addresses concern no pod.
    var families: Set<IPFamily> {
        Set(
            IPFamily.allCases.filter { family in
                pods.values.contains {
                    $0.contains {
                        !$0.address.isEmpty && $0.address.utf8.contains(UInt8(ascii: ":")) == (family == .v6)
                    }
                }
            })
    }

    /// The pods that match a peer in a rule. The policy is in `namespace`.
    func pods(of peer: JSON, in namespace: String) -> [PolicyPod] {
        let wanted = MatchSelector(peer["podSelector"] ?? [:])
        func matching(_ name: String) -> [PolicyPod] {
            (pods[name] ?? []).filter { !$0.address.isEmpty && wanted.matches($0.labels) }
        }
        guard let selector = peer["namespaceSelector"], selector != .null else { return matching(namespace) }
        let chosen = MatchSelector(selector)
        return namespaces.filter { chosen.matches($0.value) }.keys.sorted().flatMap(matching)
    }
}

extension PolicyPeers {
    /// Reads the caches. Nodes answer DNS themselves. Its address counts as a pod with the labels that DNS pods have in
    /// other clusters, so that common rules for DNS work.
    init(_ caches: Caches) {
        for pod in caches.pods.all {
            let seen = PolicyPod.all(pod)
            if !seen.isEmpty { pods[pod.namespace, default: []] += seen }
        }
        for namespace in caches.namespaces.all { namespaces[namespace.name] = namespace.labels }
        if let dns = caches.services.get("kube-system/kube-dns") {
            let ports = ["UDP": "dns", "TCP": "dns-tcp"].map {
                ContainerPort(name: $0.value, number: 53, transport: $0.key)
            }
            pods["kube-system", default: []] += ServiceAddress.all(of: dns).map {
                PolicyPod(address: $0, node: "", labels: ["k8s-app": "kube-dns"], ports: ports)
            }
        }
        guard let service = caches.services.get("default/kubernetes"),
            let address = service["spec", "clusterIP"]?.string
        else { return }
        let subset = caches.endpoints.get("default/kubernetes")?["subsets"]?[0]
        api = NodeService(
            address: address, others: (subset?["addresses"]?.elements ?? []).compactMap { $0["ip"]?.string },
            port: 443, otherPort: subset?["ports"]?[0]?["port"]?.int ?? 6443)
    }
}
