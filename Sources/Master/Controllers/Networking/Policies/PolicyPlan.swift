// The firewall of each node, kept up to date as pods, namespaces and NetworkPolicies change. A change computes again
// only the namespaces whose policies can see it, and the nodes on which their rules have changed. The result must never
// depend on the order of the changes. No I/O.

import API

/// Takes any number of changes, and shows them after `compile`.
package struct PolicyPlan: Sendable {
    /// Selects pods that the policies of a namespace refer to and that may be in other namespaces.
    private struct Reach: Hashable {
        var namespaces: MatchSelector
        var pods: MatchSelector
    }

    private var peers: PolicyPeers = PolicyPeers()
    /// The entries of `peers.pods`, by the key under which they were set.
    private var podsByKey: [String: [PolicyPod]] = [:]
    /// The policies by namespace and key. Namespaces without any are absent, here and in the next two.
    private var policies: [String: [String: JSON]] = [:]
    /// The reaches of a namespace's policies, and how often each occurs.
    private var reaches: [String: [Reach: Int]] = [:]
    /// The same for the selectors by which they choose the namespace's own pods, to restrict them or as peers.
    private var ownSelectors: [String: [MatchSelector: Int]] = [:]
    /// The part that each namespace adds to a firewall, by node and then by namespace.
    private var parts: [String: [String: PodFirewall]] = [:]
    private var nodesOfNamespace: [String: Set<String>] = [:]
    /// The namespaces that `compile` must compute again.
    private var outdated: Set<String> = []
    /// The IP families at the last `compile`.
    private var families: Set<IPFamily> = []
    private var closedByNode: [String: Set<String>] = [:]

    /// The firewall of each node that has restricted pods.
    package private(set) var firewalls: [String: PodFirewall] = [:]
    /// The same firewalls as the data of ConfigMaps.
    package private(set) var data: [String: JSON] = [:]

    package init() {}

    /// The namespaces whose rules do not fit on some node. There, their selected pods are allowed nothing.
    package var closedNamespaces: Set<String> { Set(closedByNode.values.joined()) }

    /// Replaces the entries of one pod. `key` identifies it in the cluster, and always comes with the same namespace.
    package mutating func set(pods: [PolicyPod], key: String, in namespace: String) {
        let old = podsByKey[key] ?? []
        guard old != pods else { return }
        podsByKey[key] = pods.isEmpty ? nil : pods
        peers.replace(old, with: pods, in: namespace)
        let isSelected: Bool = (ownSelectors[namespace] ?? [:]).keys.contains { selector in
            (old + pods).contains { selector.matches($0.labels) }
        }
        if isSelected { outdated.insert(namespace) }
        let (changed, labels) = ((old + pods).filter { !$0.address.isEmpty }, peers.namespaces[namespace] ?? [:])
        outdate { reach in reach.namespaces.matches(labels) && changed.contains { reach.pods.matches($0.labels) } }
    }

    /// Sets the labels of a namespace; nil if it does not exist.
    package mutating func set(labels: [String: String]?, of namespace: String) {
        let old = peers.namespaces[namespace]
        peers.namespaces[namespace] = labels
        guard old != labels, peers.pods[namespace] != nil else { return }
        outdate { old.map($0.namespaces.matches) != labels.map($0.namespaces.matches) }
    }

    /// Replaces one policy; nil removes it. `key` identifies it in its namespace.
    package mutating func set(policy: JSON?, key: String, in namespace: String) {
        let new: JSON? = policy.flatMap { $0.isBeingDeleted ? .none : .some($0) }
        let old: JSON? = policies[namespace]?[key]
        guard old.map({ $0["spec"] }) != new.map({ $0["spec"] }) else { return }
        policies[namespace, default: [:]][key] = new
        if policies[namespace]?.isEmpty == true { policies.removeValue(forKey: namespace) }
        for case let (policy?, step) in [(old, -1), (new, 1)] {
            Self.count(Self.reach(of: policy), by: step, in: &reaches[namespace])
            Self.count(Self.selectors(of: policy), by: step, in: &ownSelectors[namespace])
            // A policy that selects no pod adds no rule.
            let selector: MatchSelector = MatchSelector(policy["spec", "podSelector"] ?? [:])
            let candidates: Set<PolicyPod> =
                peers.candidates(for: selector, in: namespace) ?? peers.pods[namespace] ?? []
            if candidates.contains(where: { selector.matches($0.labels) }) { outdated.insert(namespace) }
        }
    }

    private static func count<Item: Hashable>(_ items: [Item], by step: Int, in counts: inout [Item: Int]?) {
        var all: [Item: Int] = counts.take() ?? [:]
        for item in items {
            all[item, default: 0] += step
            if all[item] == 0 { all[item] = nil }
        }
        counts = all.isEmpty ? nil : all
    }

    package mutating func set(api: APIServerService?) {
        if exchange(&peers.api, with: api) != api { outdated.formUnion(policies.keys) }
    }

    private mutating func outdate(where isAffected: (Reach) -> Bool) {
        for (namespace, reach) in reaches where !outdated.contains(namespace) {
            if reach.keys.contains(where: isAffected) { outdated.insert(namespace) }
        }
    }

    private static func peerList(of policy: JSON) -> [JSON] {
        (policy["spec", "ingress"]?.elements ?? []).flatMap { $0["from"]?.elements ?? [] }
            + (policy["spec", "egress"]?.elements ?? []).flatMap { $0["to"]?.elements ?? [] }
    }

    private static func selectors(of policy: JSON) -> [MatchSelector] {
        let near: [JSON] = peerList(of: policy).filter {
            $0["namespaceSelector"]?.object == nil && $0["ipBlock"] == nil
        }
        return (near + [policy["spec"] ?? [:]]).map { MatchSelector($0["podSelector"] ?? [:]) }
    }

    /// The peers of a policy that have a namespace selector. An egress rule with a named port refers to every pod
    /// if it has no peers, or an `ipBlock`.
    private static func reach(of policy: JSON) -> [Reach] {
        let egress = policy["spec", "egress"]?.elements ?? []
        let selected = peerList(of: policy).filter { $0["namespaceSelector"]?.object != nil }.map {
            Reach(namespaces: MatchSelector($0["namespaceSelector"]), pods: MatchSelector($0["podSelector"] ?? [:]))
        }
        let needsAllPods = egress.contains { rule in
            let to: [JSON] = rule["to"]?.elements ?? []
            return (to.isEmpty || to.contains { $0["ipBlock"] != nil })
                && (rule["ports"]?.elements ?? []).contains { $0["port"]?.string != nil }
        }
        let all = MatchSelector(requirements: [])
        return needsAllPods ? [Reach(namespaces: all, pods: all)] : selected
    }

    /// Brings `firewalls`, `data` and `closedNamespaces` up to date. Returns the namespaces that it has computed.
    @discardableResult
    package mutating func compile() -> Set<String> {
        if exchange(&families, with: peers.families) != peers.families { outdated.formUnion(policies.keys) }
        let namespaces = exchange(&outdated, with: []).filter { policies[$0] != nil || nodesOfNamespace[$0] != nil }
        var changedNodes: Set<String> = []
        for namespace in namespaces {
            let own: [JSON] = (policies[namespace] ?? [:]).sorted { $0.key < $1.key }.map(\.value)
            let new = NamespaceRules(own, of: namespace, peers).firewalls
            for node in Set(new.keys).union(nodesOfNamespace[namespace] ?? [])
            where parts[node]?[namespace] != new[node] {
                parts[node, default: [:]][namespace] = new[node]
                changedNodes.insert(node)
            }
            nodesOfNamespace[namespace] = new.isEmpty ? nil : Set(new.keys)
        }
        for node in changedNodes { assemble(node) }
        return namespaces
    }

    /// Joins the parts of a node. It takes the rules from one namespace after the other, the largest first, until the
    /// rest fits.
    private mutating func assemble(_ node: String) {
        closedByNode[node] = nil
        guard var own = parts[node], !own.isEmpty else {
            (parts[node], firewalls[node]) = (nil, nil)
            data.removeValue(forKey: node)
            return
        }
        var result = Self.joined(own)
        var encoded: JSON = result.data
        if !PodFirewall.fitsConfigMap(encoded) {
            let largestFirst = own.map { (PodFirewall.byteCount(of: $0.value.data), $0.key) }.sorted(by: >)
            for (_, namespace) in largestFirst where !PodFirewall.fitsConfigMap(encoded) {
                closedByNode[node, default: []].insert(namespace)
                own[namespace]?.rules = []
                result = Self.joined(own)
                encoded = result.data
            }
        }
        firewalls[node] = result
        data[node] = encoded
    }

    /// One firewall with the pods of all parts. The pods of a part without rules are allowed nothing.
    private static func joined(_ parts: [String: PodFirewall]) -> PodFirewall {
        // The rules of one part are distinct and numbered already.
        if parts.count == 1, let part = parts.first?.value, !part.rules.isEmpty { return part }
        var (firewall, named, table) = (PodFirewall(), [String: PodFirewall.Pod](), RuleTable())
        for (_, part) in parts.sorted(by: { $0.key < $1.key }) {
            let indexes = part.rules.map { table.intern($0) }
            func add(_ pods: [String: PodFirewall.Pod], to all: inout [String: PodFirewall.Pod]) {
                for (key, pod) in pods {
                    all[key, default: PodFirewall.Pod()].add(pod.renumbered { indexes.isEmpty ? nil : indexes[$0] })
                }
            }
            add(part.pods, to: &firewall.pods)
            add(part.named ?? [:], to: &named)
        }
        (firewall.rules, firewall.named) = (table.rules, named)
        return firewall
    }
}
