// The connections that NetworkPolicies allow to the pods of one node. The leading master computes them, and the node
// enforces them. They are sent as one ConfigMap for each node, so that nodes need not read the pods of other nodes.

/// The connections that pods of a node may open and accept.
package struct PodFirewall: Sendable, Hashable {
    /// The ConfigMap's namespace.
    package static let namespace = "kube-system"
    /// The label of all these ConfigMaps.
    package static let label = (key: "app.kubernetes.io/component", value: "network-policy")
    private static let dataKey = "firewall.json"

    /// Ports of one transport protocol.
    package struct Ports: Sendable, Hashable {
        /// "TCP", "UDP" or "SCTP".
        package var transport: String
        /// The port range; nil for all ports.
        package var range: ClosedRange<Int64>?

        package init(transport: String, range: ClosedRange<Int64>?) {
            self.transport = transport
            self.range = range
        }
    }

    /// Allows a connection whose other end is in `peers` and not in `except`, and whose port is in `ports`.
    package struct Rule: Sendable, Hashable {
        /// The allowed addresses and CIDR ranges, in order; nil for every address.
        package var peers: [String]?
        package var except: [String]
        /// The allowed ports; nil for every port of every protocol.
        package var ports: [Ports]?

        package init(peers: [String]?, except: [String] = [], ports: [Ports]?) {
            self.peers = peers
            self.except = except
            self.ports = ports
        }
    }

    /// The rules of one pod, as indexes into `rules`. A direction is nil if no policy restricts it.
    package struct Pod: Sendable, Hashable {
        package var ingress: [Int]?
        package var egress: [Int]?

        package init(ingress: [Int]? = nil, egress: [Int]? = nil) {
            self.ingress = ingress
            self.egress = egress
        }
    }

    package var rules: [Rule] = []
    /// The pods' rules by IP address, as far as the masters know the addresses. Nodes of earlier releases use only
    /// this.
    package var pods: [String: Pod] = [:]
    /// The pods' rules by `NetworkedPod.id`. This includes pods whose address the masters do not know yet, because the
    /// node assigns it. Nil if a master of an earlier release wrote the ConfigMap.
    package var named: [String: Pod]?

    package init() {}

    /// The name of a node's ConfigMap. If the result would exceed 253 bytes, only the end of the node's name is used.
    package static func name(of node: String) -> String {
        let start = "network-policy."
        let rest = node.utf8.count + start.utf8.count <= 253 ? node : String(node.suffix(200))
        return start + rest.drop { $0 == "-" || $0 == "." }
    }
}

/// Conversion to and from a ConfigMap.
extension PodFirewall {
    /// The data of the ConfigMap. Peers that several rules share are written once.
    package var data: JSON {
        var (sets, places): ([JSON], [[String]: Int]) = ([], [:])
        let rules = rules.map { rule -> JSON in
            var tree: JSON = [:]
            if let peers = rule.peers {
                if places[peers] == nil {
                    places[peers] = sets.count
                    sets.append(.array(peers.map { .string($0) }))
                }
                tree["peers"] = .int(Int64(places[peers] ?? 0))
            }
            if !rule.except.isEmpty { tree["except"] = .array(rule.except.map { .string($0) }) }
            if let ports = rule.ports { tree["ports"] = .array(ports.map(\.tree)) }
            return tree
        }
        func list(_ pods: [String: Pod], by key: String) -> JSON {
            .array(
                pods.sorted { $0.key < $1.key }.map { name, pod -> JSON in
                    var tree: JSON = [key: .string(name)]
                    tree["ingress"] = pod.ingress.map { .array($0.map { .int(Int64($0)) }) }
                    tree["egress"] = pod.egress.map { .array($0.map { .int(Int64($0)) }) }
                    return tree
                })
        }
        var text: JSON = ["sets": .array(sets), "rules": .array(rules), "pods": list(pods, by: "address")]
        text["named"] = named.map { list($0, by: "pod") }
        return [Self.dataKey: .string(String(decoding: text.serialized(), as: UTF8.self))]
    }

    /// Parses a ConfigMap; nil if it contains no firewall. A rule that cannot be read allows nothing.
    package init?(_ map: JSON) {
        guard let text = map["data", Self.dataKey]?.string else { return nil }
        let tree: JSON
        do { tree = try JSON.parse(Array(text.utf8)) } catch { return nil }
        let sets = (tree["sets"]?.elements ?? []).map { $0.elements.compactMap(\.string) }
        rules = (tree["rules"]?.elements ?? []).map { rule in
            let peers = rule["peers"]?.int.map { number in
                sets.indices.contains(Int(clamping: number)) ? sets[Int(clamping: number)] : []
            }
            return Rule(
                peers: peers, except: (rule["except"]?.elements ?? []).compactMap(\.string),
                ports: rule["ports"]?.array?.compactMap(Ports.init))
        }
        let count = Int64(rules.count)
        func numbers(_ tree: JSON?) -> [Int]? {
            tree?.array?.compactMap(\.int).filter { (0..<count).contains($0) }.map { Int($0) }
        }
        func pods(_ list: [JSON], by key: String) -> [String: Pod] {
            list.reduce(into: [:]) { found, pod in
                guard let name = pod[key]?.string else { return }
                found[name] = Pod(ingress: numbers(pod["ingress"]), egress: numbers(pod["egress"]))
            }
        }
        self.pods = pods(tree["pods"]?.elements ?? [], by: "address")
        named = tree["named"].map { pods($0.elements, by: "pod") }
    }
}

extension PodFirewall.Ports {
    fileprivate var tree: JSON {
        var tree: JSON = ["protocol": .string(transport)]
        tree["from"] = range.map { .int($0.lowerBound) }
        tree["to"] = range.map { .int($0.upperBound) }
        return tree
    }

    fileprivate init?(_ tree: JSON) {
        guard let transport = tree["protocol"]?.string else { return nil }
        self.transport = transport
        guard let from = tree["from"]?.int else { return }
        guard let to = tree["to"]?.int, from <= to else { return nil }
        range = from...to
    }
}
