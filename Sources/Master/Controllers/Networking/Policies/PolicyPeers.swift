// The pods, namespaces and Services to which NetworkPolicies refer. Finds the pods that a selector matches. No I/O.

import API

/// The fields of a pod that matter to NetworkPolicies. A dual-stack pod is represented by two values, one per address.
/// The cluster's DNS address is also represented as a pod.
package struct PolicyPod: Sendable, Hashable {
    /// The pod's `NetworkedPod.id`; empty for the entry that represents the cluster's DNS address.
    package var id: String
    /// The pod's IP address; empty until the node has assigned one. A pod without an address already gets its own
    /// rules, but is not a peer in any rule.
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

    /// Returns one value for each of the pod's addresses. Returns none for a pod that is finished, unscheduled or on
    /// the host network.
    package static func all(_ pod: PodView) -> [PolicyPod] {
        if pod.isOnHostNetwork || pod.isFinished || pod.nodeName.isEmpty { return [] }
        let id = NetworkedPod.id(uid: pod.uid, namespace: pod.namespace, name: pod.name, isStatic: pod.isMirror)
        return (pod.addresses.isEmpty ? [""] : pod.addresses).map {
            PolicyPod(id: id, address: $0, node: pod.nodeName, labels: pod.labels, ports: pod.ports)
        }
    }

    /// The number of a named port.
    func portNumber(_ name: String, _ transport: String) -> Int64? {
        ports.first { $0.name == name && $0.transport == transport }?.number
    }
}

/// The `kubernetes` Service, which has no pods: each node forwards its connections to the masters. `address` is its
/// cluster IP, and `port` its port.
package struct APIServerService: Sendable, Hashable {
    package var address: String
    /// The addresses of the masters, which are the Service's endpoints.
    package var others: [String] = []
    package var port: Int64
    /// The port of the API server on the masters.
    package var otherPort: Int64

    package init(address: String, others: [String] = [], port: Int64, otherPort: Int64) {
        (self.address, self.others) = (address, others)
        (self.port, self.otherPort) = (port, otherPort)
    }
}

/// Everything in the cluster that a policy can select or allow.
struct PolicyPeers: Sendable {
    /// The pods by namespace.
    private(set) var pods: [String: Set<PolicyPod>] = [:]
    /// The labels of each namespace.
    var namespaces: [String: [String: String]] = [:]
    /// The `kubernetes` Service. A pod that may connect to the API server on a master may also connect to this Service.
    var api: APIServerService?
    /// The pods by the entries of `LabelIndex`.
    private var byLabel: [String: Set<PolicyPod>] = [:]
    private var addressCounts: [IPFamily: Int] = [:]

    /// The IP families in which at least one pod has an address. An `ipBlock` of any other family cannot affect a pod
    /// and is ignored.
    var families: Set<IPFamily> { Set(addressCounts.filter { $0.value > 0 }.keys) }

    mutating func replace(_ old: [PolicyPod], with new: [PolicyPod], in namespace: String) {
        for pod in old { pods[namespace]?.remove(pod) }
        pods[namespace, default: []].formUnion(new)
        if pods[namespace]?.isEmpty == true { pods[namespace] = nil }
        for pod in old {
            for entry in LabelIndex.entries(pod.labels, in: namespace) {
                byLabel[entry]?.remove(pod)
                if byLabel[entry]?.isEmpty == true { byLabel[entry] = nil }
            }
        }
        for pod in new {
            for entry in LabelIndex.entries(pod.labels, in: namespace) { byLabel[entry, default: []].insert(pod) }
        }
        for (list, step) in [(old, -1), (new, 1)] {
            for pod in list where !pod.address.isEmpty {
                // Only an IPv6 address contains a colon.
                addressCounts[pod.address.utf8.contains(UInt8(ascii: ":")) ? .v6 : .v4, default: 0] += step
            }
        }
    }

    /// The pods with the rarest label that the selector requires; nil if it requires none.
    func candidates(for selector: MatchSelector, in namespace: String) -> Set<PolicyPod>? {
        LabelIndex.entries(requiredBy: selector, in: namespace).map { byLabel[$0] ?? [] }.min { $0.count < $1.count }
    }

    /// Returns the pods that match one `from` or `to` entry of a policy in `namespace`.
    func pods(of peer: JSON, in namespace: String) -> [PolicyPod] {
        let podSelector = MatchSelector(peer["podSelector"] ?? [:])
        func matching(_ name: String) -> [PolicyPod] {
            (candidates(for: podSelector, in: name) ?? pods[name] ?? []).compactMap {
                !$0.address.isEmpty && podSelector.matches($0.labels) ? $0 : nil
            }
        }
        guard let selector = peer["namespaceSelector"], selector != .null else { return matching(namespace) }
        let namespaceSelector = MatchSelector(selector)
        return namespaces.filter { namespaceSelector.matches($0.value) }.keys.sorted().flatMap(matching)
    }
}

extension PolicyPod {
    /// Without DNS pods, each node answers DNS queries itself. The addresses of the `kube-dns` Service therefore count
    /// as pods with the label `k8s-app: kube-dns`, so that the usual policies for allowing DNS work.
    static func all(dnsService: JSON) -> [PolicyPod] {
        let ports = [("dns", "UDP"), ("dns-tcp", "TCP")].map { ContainerPort(name: $0, number: 53, transport: $1) }
        return ServiceAddress.all(of: dnsService).map {
            PolicyPod(address: $0, node: "", labels: ["k8s-app": "kube-dns"], ports: ports)
        }
    }
}

extension APIServerService {
    init?(service: JSON?, endpoints: JSON?) {
        guard let address = service?["spec", "clusterIP"]?.string else { return nil }
        let subset = endpoints?["subsets"]?[0]
        self.init(
            address: address, others: (subset?["addresses"]?.elements ?? []).compactMap { $0["ip"]?.string },
            port: 443, otherPort: subset?["ports"]?[0]?["port"]?.int ?? 6443)
    }
}
