// Computes from the NetworkPolicies of one namespace the connections that its pods may open and accept. A pod that at
// least one policy selects may do what any of these policies allows, and nothing else. No I/O.

import API

/// Numbers distinct rules in the order of their first use.
struct RuleTable {
    private(set) var rules: [PodFirewall.Rule] = []
    private var indexes: [PodFirewall.Rule: Int] = [:]

    /// Returns the index of a rule, adding the rule if it is new. It hashes all peers, so do not call it for each pod.
    mutating func intern(_ rule: PodFirewall.Rule) -> Int {
        if let index = indexes[rule] { return index }
        indexes[rule] = rules.count
        rules.append(rule)
        return rules.count - 1
    }
}

extension PodFirewall.Pod {
    /// Also allows the rules of `other`, and restricts each direction that `other` restricts.
    mutating func add(_ other: PodFirewall.Pod) {
        func union(_ own: [Int]?, _ more: [Int]) -> [Int] {
            own == nil && more.count < 2 ? more : Set((own ?? []) + more).sorted()
        }
        if let more = other.ingress { ingress = union(ingress, more) }
        if let more = other.egress { egress = union(egress, more) }
    }

    func renumbered(_ newIndex: (Int) -> Int?) -> PodFirewall.Pod {
        PodFirewall.Pod(ingress: ingress?.compactMap(newIndex), egress: egress?.compactMap(newIndex))
    }
}

struct NamespaceRules {
    /// The cluster's pods and namespaces, and the `kubernetes` Service.
    private let peers: PolicyPeers
    private let namespace: String
    /// The namespace's pods that are on a node, in no order.
    private let ownPods: [PolicyPod]
    /// The rules of each of `ownPods`, as indexes into `table`.
    private var allowed: [PodFirewall.Pod]
    private var table: RuleTable = RuleTable()
    /// The index of each of `ownPods`; empty until a policy needs it.
    private var places: [PolicyPod: Int] = [:]

    init(_ policies: [JSON], of namespace: String, _ peers: PolicyPeers) {
        (self.peers, self.namespace) = (peers, namespace)
        ownPods = Array(peers.pods[namespace] ?? []).filter { !$0.node.isEmpty }
        allowed = Array(repeating: PodFirewall.Pod(), count: ownPods.count)
        for policy in policies { add(policy) }
    }

    /// The namespace's part of the firewall of each node on which it has restricted pods.
    var firewalls: [String: PodFirewall] {
        let restricted = ownPods.indices.filter { allowed[$0] != PodFirewall.Pod() }
        return Dictionary(grouping: restricted) { ownPods[$0].node }.mapValues(firewall)
    }

    private mutating func add(_ policy: JSON) {
        let spec = policy["spec"] ?? [:]
        let selector = MatchSelector(spec["podSelector"] ?? [:])
        var candidates: [Int]?
        if let labelled = peers.candidates(for: selector, in: namespace) {
            if places.isEmpty { places = Dictionary(uniqueKeysWithValues: zip(ownPods, ownPods.indices)) }
            candidates = labelled.compactMap { places[$0] }
        }
        let selected = (candidates ?? Array(ownPods.indices)).filter { selector.matches(ownPods[$0].labels) }
        guard !selected.isEmpty else { return }
        let types = (spec["policyTypes"]?.elements ?? ["Ingress"]).compactMap(\.string)
        if types.contains("Ingress") { addIngress(spec["ingress"]?.elements ?? [], to: selected) }
        if types.contains("Egress") {
            let rules = (spec["egress"]?.elements ?? []).flatMap { egressRules($0, namespace) }
            allow(PodFirewall.Pod(egress: rules.map { table.intern($0) }), to: selected)
        }
    }

    private mutating func addIngress(_ ingressRules: [JSON], to selected: [Int]) {
        if ingressRules.isEmpty { allow(PodFirewall.Pod(ingress: []), to: selected) }
        for rule in ingressRules {
            let (ports, peerSets) = (rule["ports"]?.elements ?? [], resolvePeers(rule["from"], namespace))
            // A named port can have a different number in each pod.
            let groups = Dictionary(grouping: selected) { index in ports.map { Self.ports($0, of: ownPods[index]) } }
            func numbers(_ ports: [PodFirewall.Ports?]) -> [Int64] { ports.map { $0?.range?.lowerBound ?? -1 } }
            for (resolved, pods) in groups.sorted(by: { numbers($0.key).lexicographicallyPrecedes(numbers($1.key)) }) {
                // Nil allows every port. An empty list means that the pods have none of the named ports.
                let open = ports.isEmpty ? nil : resolved.compactMap { $0 }
                let indexes = (open?.isEmpty == true ? [] : peerSets).map {
                    table.intern(PodFirewall.Rule(peers: $0.peers, except: $0.except, ports: open))
                }
                allow(PodFirewall.Pod(ingress: indexes), to: pods)
            }
        }
    }

    private mutating func allow(_ rules: PodFirewall.Pod, to pods: [Int]) {
        for index in pods { allowed[index].add(rules) }
    }

    /// A firewall with only the rules that these pods need, renumbered. Rules are listed under both a pod's ID and its
    /// address, because a worker that has just started does not know all its pods.
    private func firewall(_ pods: [Int]) -> PodFirewall {
        let used = Set(pods.flatMap { (allowed[$0].ingress ?? []) + (allowed[$0].egress ?? []) }).sorted()
        let newIndexes = Dictionary(uniqueKeysWithValues: zip(used, used.indices))
        var (firewall, named) = (PodFirewall(), [String: PodFirewall.Pod]())
        firewall.rules = used.map { table.rules[$0] }
        for index in pods {
            let (pod, rules) = (ownPods[index], allowed[index].renumbered { newIndexes[$0] })
            if !pod.address.isEmpty { firewall.pods[pod.address, default: PodFirewall.Pod()].add(rules) }
            if !pod.id.isEmpty { named[pod.id, default: PodFirewall.Pod()].add(rules) }
        }
        firewall.named = named
        return firewall
    }
}

/// The peers and ports of one rule.
extension NamespaceRules {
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
        guard let range = peer["ipBlock", "cidr"]?.string, peers.families.contains(range.contains(":") ? .v6 : .v4)
        else {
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
        if namedPorts.isEmpty { return resolvedRules + resolvedRules.compactMap(apiRule) }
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

    /// The pods that the selectors and the blocks in an egress rule's `to` match.
    private func pods(_ rule: JSON, _ namespace: String) -> [PolicyPod] {
        (rule["to"]?.elements ?? []).flatMap { peer -> [PolicyPod] in
            guard peer["ipBlock"] != nil else { return peers.pods(of: peer, in: namespace) }
            guard let block = block(peer), let range = CIDR(block.range) else { return [] }
            let excluded: [CIDR] = block.except.compactMap { CIDR($0) }
            return peers.pods.values.joined().filter { pod in
                guard let address = IPAddress(pod.address) else { return false }
                return range.contains(address) && !excluded.contains { $0.contains(address) }
            }
        }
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
