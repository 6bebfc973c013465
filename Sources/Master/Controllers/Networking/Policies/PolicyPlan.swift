// Computes from all NetworkPolicies the connections that the pods of each node may open and accept. A pod that at least
// one policy selects may do what any of these policies allows, and nothing else. No I/O.

import API

package struct PolicyPlan {
    /// The cluster's pods and namespaces, and the `kubernetes` Service.
    private let peers: PolicyPeers
    /// The IP families in which at least one pod has an address.
    private let families: Set<IPFamily>
    private var rules: [PodFirewall.Rule] = []
    private var ruleIndexes: [PodFirewall.Rule: Int] = [:]
    /// The rules of each selected pod, as indexes into `rules`. The outer key is the pod's node, and the inner key is
    /// the pod's address or ID.
    private var nodes: [String: [PodKey: PodFirewall.Pod]] = [:]

    /// The namespace of each selected pod.
    private var namespaces: [PodKey: String] = [:]
    /// The firewall of each node that has restricted pods.
    package private(set) var firewalls: [String: PodFirewall] = [:]
    /// The namespaces whose rules do not fit on some node. There, their selected pods are allowed nothing.
    package private(set) var closedNamespaces: Set<String> = []

    package init(_ policies: [JSON], _ peers: PolicyPeers) {
        self.init(peers: peers)
        for policy in policies where !policy.isBeingDeleted { add(policy) }
        for (node, pods) in nodes {
            let fitting: PodFirewall = fittingFirewall(pods)
            firewalls[node] = fitting
        }
    }

    /// Takes the rules from one namespace after the other, the largest first, until the rest fits.
    private mutating func fittingFirewall(_ all: [PodKey: PodFirewall.Pod]) -> PodFirewall {
        var result: PodFirewall = firewall(all)
        if result.fitsConfigMap { return result }
        var byNamespace: [String: [PodKey: PodFirewall.Pod]] = [:]
        for (key, pod) in all { byNamespace[namespaces[key] ?? "", default: [:]][key] = pod }
        let sizes: [(Int, String)] = byNamespace.map { (firewall($0.value).byteCount, $0.key) }
        var pods: [PodKey: PodFirewall.Pod] = all
        for (_, namespace) in sizes.sorted(by: { $0 > $1 }) where !result.fitsConfigMap {
            closedNamespaces.insert(namespace)
            for (key, pod) in byNamespace[namespace] ?? [:] {
                pods[key] = PodFirewall.Pod(ingress: pod.ingress.map { _ in [] }, egress: pod.egress.map { _ in [] })
            }
            result = firewall(pods)
        }
        return result
    }

    private init(peers: PolicyPeers) {
        self.peers = peers
        families = peers.families
    }

    private mutating func add(_ policy: JSON) {
        let spec = policy["spec"] ?? [:]
        let selector = MatchSelector(spec["podSelector"] ?? [:])
        let pods = (peers.pods[policy.namespace] ?? []).filter { !$0.node.isEmpty && selector.matches($0.labels) }
        guard !pods.isEmpty else { return }
        for key in pods.flatMap(PodKey.all) { namespaces[key] = policy.namespace }
        let types = (spec["policyTypes"]?.elements ?? ["Ingress"]).compactMap(\.string)
        if types.contains("Ingress") { addIngress(spec["ingress"]?.elements ?? [], pods, policy.namespace) }
        if types.contains("Egress") { addEgress(spec["egress"]?.elements ?? [], pods, policy.namespace) }
    }

    private mutating func addIngress(_ ingressRules: [JSON], _ pods: [PolicyPod], _ namespace: String) {
        // Resolve the peers once, because they are the same for all selected pods. Resolve the ports for each pod,
        // because a named port can have different numbers.
        let resolvedRules = ingressRules.map {
            (ports: $0["ports"]?.elements ?? [], peers: resolvePeers($0["from"], namespace))
        }
        for pod in pods {
            var allowed: [Int] = []
            for (ports, peers) in resolvedRules {
                // Nil allows every port. An empty list means that the pod has none of the named ports.
                let allowedPorts = ports.isEmpty ? nil : ports.compactMap { Self.ports($0, of: pod) }
                if allowedPorts?.isEmpty == true { continue }
                allowed += peers.map { internRule(.init(peers: $0.peers, except: $0.except, ports: allowedPorts)) }
            }
            for key in PodKey.all(pod) {
                let existing = nodes[pod.node]?[key]?.ingress ?? []
                nodes[pod.node, default: [:]][key, default: .init()].ingress = existing + allowed
            }
        }
    }

    private mutating func addEgress(_ ruleSpecs: [JSON], _ pods: [PolicyPod], _ namespace: String) {
        var allowed: [Int] = []
        for rule in ruleSpecs {
            for resolved in egressRules(rule, namespace) { allowed.append(internRule(resolved)) }
        }
        for pod in pods {
            for key in PodKey.all(pod) {
                let existing = nodes[pod.node]?[key]?.egress ?? []
                nodes[pod.node, default: [:]][key, default: .init()].egress = existing + allowed
            }
        }
    }

    /// Returns the index of a rule in `rules`, adding the rule if it is new.
    private mutating func internRule(_ rule: PodFirewall.Rule) -> Int {
        if let index = ruleIndexes[rule] { return index }
        ruleIndexes[rule] = rules.count
        rules.append(rule)
        return rules.count - 1
    }

    /// A firewall with only the rules that these pods need, renumbered.
    private func firewall(_ pods: [PodKey: PodFirewall.Pod]) -> PodFirewall {
        var firewall = PodFirewall()
        let used = Set(pods.values.flatMap { ($0.ingress ?? []) + ($0.egress ?? []) }).sorted()
        let newIndexes = Dictionary(uniqueKeysWithValues: used.enumerated().map { ($0.element, $0.offset) })
        func renumbered(_ old: [Int]?) -> [Int]? { old.map { Set($0.compactMap { newIndexes[$0] }).sorted() } }
        firewall.rules = used.map { rules[$0] }
        var podsByID: [String: PodFirewall.Pod] = [:]
        for (key, pod) in pods {
            let rules = PodFirewall.Pod(ingress: renumbered(pod.ingress), egress: renumbered(pod.egress))
            switch key {
            case .address(let address): firewall.pods[address] = rules
            case .id(let id): podsByID[id] = rules
            }
        }
        // `named` has the rules by pod ID, and `pods` has them by address.
        firewall.named = podsByID
        return firewall
    }
}

/// The key under which a node finds a pod's rules. Rules are listed under both the ID and the address, because a
/// worker that has just started does not know all its pods.
private enum PodKey: Hashable {
    case address(String)
    case id(String)

    static func all(_ pod: PolicyPod) -> [PodKey] {
        (pod.address.isEmpty ? [] : [.address(pod.address)]) + (pod.id.isEmpty ? [] : [.id(pod.id)])
    }
}

/// The peers and ports of one rule.
extension PolicyPlan {
    /// Allowed addresses and CIDRs, and the CIDRs excepted from them. Nil `peers` allows every address.
    private typealias PeerSet = (peers: [String]?, except: [String])

    /// Resolves a `from` or `to` list to addresses. Each `ipBlock` with exceptions gets its own entry, and all other
    /// peers share one entry. An empty list allows every address, which is represented by nil `peers`.
    private func resolvePeers(_ peerList: JSON?, _ namespace: String) -> [PeerSet] {
        let list = peerList?.elements ?? []
        if list.isEmpty { return [(nil, [])] }
        var (addresses, blocksWithExceptions): (Set<String>, [PeerSet]) = ([], [])
        for peer in list {
            if let block = block(peer) {
                if block.except.isEmpty {
                    addresses.insert(block.range)
                } else {
                    blocksWithExceptions.append(([block.range], block.except))
                }
            } else if peer["ipBlock"] == nil {
                addresses.formUnion(peers.pods(of: peer, in: namespace).map(\.address))
            }
        }
        return (addresses.isEmpty ? [] : [(addresses.sorted(), [])]) + blocksWithExceptions
    }

    /// Returns a peer's `ipBlock`. Returns nil if the peer has none, or if no pod has an address of the block's family.
    private func block(_ peer: JSON) -> (range: String, except: [String])? {
        guard let range = peer["ipBlock", "cidr"]?.string, families.contains(range.contains(":") ? .v6 : .v4) else {
            return nil
        }
        return (range, (peer["ipBlock", "except"]?.elements ?? []).compactMap(\.string))
    }

    /// Resolves a rule's port for one pod. Returns nil if the port is named and the pod has no port with that name.
    private static func ports(_ port: JSON, of pod: PolicyPod) -> PodFirewall.Ports? {
        guard let name = port["port"]?.string else { return numericPorts(port) }
        let transport = port["protocol"]?.string ?? "TCP"
        return pod.portNumber(name, transport).map { .init(transport: transport, range: $0...$0) }
    }

    private static func numericPorts(_ port: JSON) -> PodFirewall.Ports {
        let transport = port["protocol"]?.string ?? "TCP"
        guard let first = port["port"]?.int else { return .init(transport: transport, range: nil) }
        return .init(transport: transport, range: first...max(first, port["endPort"]?.int ?? first))
    }

    /// The rules that result from one egress rule. The number of a named port can differ between the destination pods.
    private func egressRules(_ rule: JSON, _ namespace: String) -> [PodFirewall.Rule] {
        let portSpecs = rule["ports"]?.elements ?? []
        let namedPorts = portSpecs.filter { $0["port"]?.string != nil }
        let ports = portSpecs.isEmpty ? nil : portSpecs.filter { $0["port"]?.string == nil }.map(Self.numericPorts)
        var resolvedRules: [PodFirewall.Rule] = []
        // `ports` is nil if every port is allowed, and empty if the rule has only named ports.
        if ports?.isEmpty != true {
            resolvedRules = resolvePeers(rule["to"], namespace).map {
                .init(peers: $0.peers, except: $0.except, ports: ports)
            }
        }
        let allowsAllPeers = (rule["to"]?.elements ?? []).isEmpty
        let destinations =
            allowsAllPeers ? peers.pods.values.joined().filter { !$0.address.isEmpty } : pods(rule, namespace)
        for port in namedPorts {
            let (name, transport) = (port["port"]?.string ?? "", port["protocol"]?.string ?? "TCP")
            let podsByPort = Dictionary(grouping: destinations) { $0.portNumber(name, transport) }
            for (number, pods) in podsByPort.sorted(by: { ($0.key ?? 0) < ($1.key ?? 0) }) {
                guard let number else { continue }
                let ports = [PodFirewall.Ports(transport: transport, range: number...number)]
                resolvedRules.append(.init(peers: Set(pods.map(\.address)).sorted(), ports: ports))
            }
        }
        return resolvedRules + resolvedRules.compactMap(apiRule)
    }

    /// The pods that the selectors in an egress rule's `to` match.
    private func pods(_ rule: JSON, _ namespace: String) -> [PolicyPod] {
        (rule["to"]?.elements ?? []).filter { $0["ipBlock"] == nil }.flatMap { peers.pods(of: $0, in: namespace) }
    }

    /// Returns an extra rule that allows the `kubernetes` Service, if `rule` allows the API port of a master. The extra
    /// rule is needed because pods reach that Service through a proxy on their own node.
    /// `api.others` and `api.otherPort` are the masters' addresses and port; `api.address` and `api.port` are those of
    /// the Service.
    private func apiRule(_ rule: PodFirewall.Rule) -> PodFirewall.Rule? {
        guard let api = peers.api, let ranges = rule.peers?.compactMap({ CIDR($0) }) else { return nil }
        let excluded = rule.except.compactMap { CIDR($0) }
        let allowsMaster = api.others.compactMap { IPAddress($0) }.contains { master in
            ranges.contains { $0.contains(master) } && !excluded.contains { $0.contains(master) }
        }
        let allowsAPIPort = rule.ports.map { ports in
            ports.contains { $0.transport == "TCP" && $0.range?.contains(api.otherPort) != false }
        }
        guard allowsMaster, allowsAPIPort != false else { return nil }
        return .init(peers: [api.address], ports: [.init(transport: "TCP", range: api.port...api.port)])
    }
}
