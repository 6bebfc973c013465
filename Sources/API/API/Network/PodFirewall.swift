// The connections that NetworkPolicies allow to the pods of one node. The leading master computes them, and the node
// enforces them. They are sent as one ConfigMap for each node, so that nodes need not read the pods of other nodes.

/// The connections that pods of a node may open and accept.
package struct PodFirewall: Sendable, Hashable {
    /// The ConfigMap's namespace.
    package static let namespace = "kube-system"
    /// The label of all these ConfigMaps.
    package static let label = (key: "app.kubernetes.io/component", value: "network-policy")
    private static let bytesMax: Int = 1 << 20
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

    /// The rules of all pods of the node. A `Pod` refers to them by index.
    package var rules: [Rule] = []
    /// The pods' rules by IP address, as far as the masters know the addresses. A node uses them until it knows
    /// all its pods.
    package var pods: [String: Pod] = [:]
    /// The pods' rules by `NetworkedPod.id`. This includes pods whose address the masters do not know yet, because the
    /// node assigns it. Nil in the rules that a node enforces.
    package var named: [String: Pod]?

    package init() {}

    /// The name of a node's ConfigMap. If the result would exceed 253 bytes, only the end of the node's name is used.
    package static func name(of node: String) -> String {
        let namePrefix = "network-policy."
        let fits = node.utf8.count + namePrefix.utf8.count <= Names.subdomainLengthMax
        let nodePart = fits ? node : String(node.suffix(200))
        // A shortened name may begin with `-` or `.`, which is invalid after the prefix's dot.
        return namePrefix + nodePart.drop { $0 == "-" || $0 == "." }
    }
}

/// Conversion to and from a ConfigMap.
extension PodFirewall {
    /// The data of the ConfigMap. Each distinct list of peers is written once, under `sets`; a rule refers to it by
    /// index.
    package var data: JSON {
        var peerSets: [JSON] = []
        var peerSetIndexes: [[String]: Int] = [:]
        let rules = rules.map { rule -> JSON in
            var json: JSON = [:]
            if let peers = rule.peers {
                if peerSetIndexes[peers] == nil {
                    peerSetIndexes[peers] = peerSets.count
                    peerSets.append(.array(peers.map { .string($0) }))
                }
                json["peers"] = .int(Int64(peerSetIndexes[peers] ?? 0))
            }
            if !rule.except.isEmpty { json["except"] = .array(rule.except.map { .string($0) }) }
            if let ports = rule.ports { json["ports"] = .array(ports.map(\.json)) }
            return json
        }
        // `key` is the JSON member that receives the dictionary's key: an address or a pod ID.
        func encodePods(_ pods: [String: Pod], by key: String) -> JSON {
            // Most pods have the same rules as the previous one.
            var last: (pod: Pod, members: [JSONObject.Member])?
            return .array(
                pods.sorted { $0.key < $1.key }.map { name, pod -> JSON in
                    if last?.pod != pod {
                        var json: JSON = [:]
                        json["ingress"] = pod.ingress.map { .array($0.map { .int(Int64($0)) }) }
                        json["egress"] = pod.egress.map { .array($0.map { .int(Int64($0)) }) }
                        last = (pod, json.object?.members ?? [])
                    }
                    let first: JSONObject.Member = JSONObject.Member(key: key, value: .string(name))
                    return .object(JSONObject(uniqueMembers: [first] + (last?.members ?? [])))
                })
        }
        var document: JSON = ["sets": .array(peerSets), "rules": .array(rules), "pods": encodePods(pods, by: "address")]
        document["named"] = named.map { encodePods($0, by: "pod") }
        return [Self.dataKey: .string(String(decoding: document.serialized(), as: UTF8.self))]
    }

    /// The size of `data`, as the limit on ConfigMaps counts it.
    package static func byteCount(of data: JSON) -> Int {
        dataKey.utf8.count + (data[dataKey]?.string?.utf8.count ?? 0)
    }

    package static func fitsConfigMap(_ data: JSON) -> Bool { byteCount(of: data) <= bytesMax }

    /// Parses a ConfigMap; nil if it contains no firewall. A rule that cannot be read allows nothing.
    package init?(_ configMap: JSON) {
        guard let text = configMap["data", Self.dataKey]?.string else { return nil }
        let json: JSON
        do { json = try JSON.parse(Array(text.utf8)) } catch { return nil }
        let peerSets = (json["sets"]?.elements ?? []).map { $0.elements.compactMap(\.string) }
        rules = (json["rules"]?.elements ?? []).map { rule in
            let peers = rule["peers"]?.int.map { index in
                peerSets.indices.contains(Int(clamping: index)) ? peerSets[Int(clamping: index)] : []
            }
            return Rule(
                peers: peers, except: (rule["except"]?.elements ?? []).compactMap(\.string),
                ports: rule["ports"]?.array?.compactMap(Ports.init))
        }
        let ruleCount = Int64(rules.count)
        func ruleIndexes(_ json: JSON?) -> [Int]? {
            json?.array?.compactMap(\.int).filter { (0..<ruleCount).contains($0) }.map { Int($0) }
        }
        func decodePods(_ list: [JSON], by key: String) -> [String: Pod] {
            list.reduce(into: [:]) { result, pod in
                guard let name = pod[key]?.string else { return }
                result[name] = Pod(ingress: ruleIndexes(pod["ingress"]), egress: ruleIndexes(pod["egress"]))
            }
        }
        self.pods = decodePods(json["pods"]?.elements ?? [], by: "address")
        named = json["named"].map { decodePods($0.elements, by: "pod") }
    }
}

extension PodFirewall.Ports {
    fileprivate var json: JSON {
        var json: JSON = ["protocol": .string(transport)]
        json["from"] = range.map { .int($0.lowerBound) }
        json["to"] = range.map { .int($0.upperBound) }
        return json
    }

    fileprivate init?(_ json: JSON) {
        guard let transport = json["protocol"]?.string else { return nil }
        self.transport = transport
        // Without `from`, `range` stays nil: all ports.
        guard let from = json["from"]?.int else { return }
        guard let to = json["to"]?.int, from <= to else { return nil }
        range = from...to
    }
}
