import API
import Controllers
import Testing

/// Everything that policies can refer to.
struct PolicyPeers {
    var pods: [String: [PolicyPod]] = [:]
    var namespaces: [String: [String: String]] = [:]
    var api: APIServerService?
}

extension PolicyPlan {
    /// A plan that computes everything at once.
    init(_ policies: [JSON], _ peers: PolicyPeers) {
        self.init()
        for (name, pods) in peers.pods { set(pods: pods, key: name, in: name) }
        for (name, labels) in peers.namespaces { set(labels: labels, of: name) }
        for (name, own) in Dictionary(grouping: policies, by: \.namespace) {
            for (index, policy) in own.enumerated() { set(policy: policy, key: "\(index)", in: name) }
        }
        set(api: peers.api)
        compile()
    }
}

struct NetworkPolicyTests {
    private static func view(
        _ name: String, _ address: String, on node: String, _ labels: JSON, namespace: String = "shop",
        port: (String, Int64)? = nil
    ) -> (String, PolicyPod)? {
        var spec: JSON = [:]
        if let port {
            spec["containers"] = [["name": "c", "ports": [["name": .string(port.0), "containerPort": .int(port.1)]]]]
        }
        let tree = pod(
            name, on: node, labels: labels, spec: spec,
            status: ["phase": "Running", "podIPs": [["ip": .string(address)]]], namespace: namespace)
        return PolicyPod.all(PodView(tree)).first.map { (namespace, $0) }
    }

    private static let peers: PolicyPeers = {
        var peers = PolicyPeers()
        let pods = [
            view("web", "10.244.0.2", on: "w1", ["app": "web"], port: ("http", 8080)),
            view("web-2", "10.244.1.2", on: "w2", ["app": "web"], port: ("http", 9090)),
            view("db", "10.244.1.3", on: "w2", ["app": "db"], port: ("sql", 5432)),
            view("spy", "10.244.0.9", on: "w1", ["app": "web"], namespace: "other"),
            ("kube-system", PolicyPod(address: "10.96.0.10", node: "", labels: ["k8s-app": "kube-dns"], ports: []))
        ]
        for case let (namespace, pod)? in pods { peers.pods[namespace, default: []].append(pod) }
        for name in ["shop", "other", "kube-system"] { peers.namespaces[name] = ["kubernetes.io/metadata.name": name] }
        peers.api = APIServerService(address: "10.96.0.1", others: ["192.0.2.11"], port: 443, otherPort: 6443)
        return peers
    }()

    private func policy(_ spec: JSON, namespace: String = "shop") -> JSON {
        ["metadata": ["name": "p", "namespace": .string(namespace)], "spec": spec]
    }

    private func firewalls(_ specs: JSON...) -> [String: PodFirewall] {
        PolicyPlan(specs.map { policy($0) }, Self.peers).firewalls
    }

    @Test func `rules that do not fit close their own namespace, and leave the others as they are`() throws {
        let blocks: [JSON] = (0..<65_536).map { ["ipBlock": ["cidr": .string("172.100.\($0 / 256).\($0 % 256)/32")]] }
        let large = policy(["ingress": [["from": .array(blocks)]]], namespace: "other")
        let plan = PolicyPlan([large, policy(["ingress": [["from": [blocks[0]]]]])], Self.peers)
        let node = try #require(plan.firewalls["w1"])
        #expect(plan.closedNamespaces == ["other"] && PodFirewall.fitsConfigMap(node.data))
        #expect(node.pods["10.244.0.9"] == PodFirewall.Pod(ingress: []))
        #expect(node.pods["10.244.0.2"]?.ingress == [0] && node.rules[0].peers == ["172.100.0.0/32"])
    }

    @Test func `a policy without rules closes the pods that it selects, and no others`() {
        let found = firewalls(["podSelector": ["matchLabels": ["app": "db"]], "policyTypes": ["Ingress"]])
        #expect(found.keys.sorted() == ["w2"])
        #expect(found["w2"]?.pods == ["10.244.1.3": .init(ingress: [])])
        let both = firewalls(["podSelector": [:], "policyTypes": ["Ingress", "Egress"]])
        #expect(both["w1"]?.pods == ["10.244.0.2": .init(ingress: [], egress: [])])
        #expect(both["w2"]?.pods.count == 2)
    }

    @Test func `rules of several policies add up`() {
        let web: JSON = ["podSelector": ["matchLabels": ["app": "web"]]]
        let db: JSON = ["podSelector": ["matchLabels": ["app": "db"]], "policyTypes": ["Ingress"]]
        var (first, second) = (db, db)
        first["ingress"] = [["from": [web], "ports": [["port": 5432]]]]
        second["ingress"] = [["from": [["ipBlock": ["cidr": "192.0.2.0/24", "except": ["192.0.2.7/32"]]]]]]
        let found = firewalls(first, second)["w2"]
        #expect(found?.pods["10.244.1.3"]?.ingress == [0, 1])
        #expect(
            found?.rules == [
                .init(peers: ["10.244.0.2", "10.244.1.2"], ports: [.init(transport: "TCP", range: 5432...5432)]),
                .init(peers: ["192.0.2.0/24"], except: ["192.0.2.7/32"], ports: nil)
            ])
    }

    @Test func `a namespace selector reaches other namespaces, a pod selector alone does not`() {
        let spec: JSON = [
            "podSelector": ["matchLabels": ["app": "db"]],
            "ingress": [["from": [["namespaceSelector": ["matchLabels": ["kubernetes.io/metadata.name": "other"]]]]]]
        ]
        #expect(firewalls(spec)["w2"]?.rules.first?.peers == ["10.244.0.9"])
    }

    @Test func `a port's name stands for each pod's own number`() {
        let into: JSON = [
            "podSelector": ["matchLabels": ["app": "web"]], "ingress": [["ports": [["port": "http"]]]]
        ]
        let found = firewalls(into)
        #expect(found["w1"]?.rules == [.init(peers: nil, ports: [.init(transport: "TCP", range: 8080...8080)])])
        #expect(found["w2"]?.rules == [.init(peers: nil, ports: [.init(transport: "TCP", range: 9090...9090)])])
        let out: JSON = [
            "podSelector": ["matchLabels": ["app": "db"]], "policyTypes": ["Egress"],
            "egress": [["to": [["podSelector": [:]]], "ports": [["port": "http"]]]]
        ]
        #expect(
            firewalls(out)["w2"]?.rules == [
                .init(peers: ["10.244.0.2"], ports: [.init(transport: "TCP", range: 8080...8080)]),
                .init(peers: ["10.244.1.2"], ports: [.init(transport: "TCP", range: 9090...9090)])
            ])
    }

    @Test func `a port's name also applies to the pods in a block`() {
        let block: JSON = ["ipBlock": ["cidr": "10.244.0.0/16", "except": ["10.244.1.0/24"]]]
        let out: JSON = [
            "podSelector": ["matchLabels": ["app": "db"]], "policyTypes": ["Egress"],
            "egress": [["to": [block], "ports": [["port": "http"]]]]
        ]
        #expect(
            firewalls(out)["w2"]?.rules == [
                .init(peers: ["10.244.0.2"], ports: [.init(transport: "TCP", range: 8080...8080)])
            ])
    }

    @Test func `the way to a master's port opens the way to the Service of the API`() {
        func rules(_ cidr: JSON, _ port: JSON) -> [PodFirewall.Rule]? {
            firewalls([
                "podSelector": ["matchLabels": ["app": "db"]], "policyTypes": ["Egress"],
                "egress": [["to": [["ipBlock": ["cidr": cidr]]], "ports": [["port": port]]]]
            ])["w2"]?.rules
        }
        let api = PodFirewall.Rule(peers: ["10.96.0.1"], ports: [.init(transport: "TCP", range: 443...443)])
        #expect(rules("192.0.2.11/32", 6443)?.contains(api) == true)
        #expect(rules("192.0.2.11/32", 80)?.contains(api) == false)
        #expect(rules("192.0.3.0/24", 6443)?.contains(api) == false)
    }

    @Test func `a pod that has no address yet is named with its rules, and is no peer`() throws {
        var peers = Self.peers
        let coming = pod("late", on: "w2", labels: ["app": "web"], status: ["phase": "Pending"], namespace: "shop")
        peers.pods["shop"]? += PolicyPod.all(PodView(coming))
        let web: JSON = ["podSelector": ["matchLabels": ["app": "web"]]]
        var spec = web
        spec["policyTypes"] = ["Ingress", "Egress"]
        spec["ingress"] = [["from": [web]]]
        spec["egress"] = [["ports": [["port": "http"]]]]
        let found = try #require(PolicyPlan([policy(spec)], peers).firewalls["w2"])
        #expect(found.pods.keys.sorted() == ["10.244.1.2"])
        #expect(found.named?.keys.sorted() == ["uid-late", "uid-web-2"])
        #expect(found.named?["uid-late"] == found.named?["uid-web-2"])
        #expect(found.rules.allSatisfy { $0.peers?.contains("") != true })
    }

    @Test func `a static pod is known by its name, since its mirror has another uid`() {
        var mirror = pod("web-w1", on: "w1", status: ["phase": "Pending"], namespace: "shop")
        mirror["metadata", "annotations"] = ["kubernetes.io/config.mirror": "0123"]
        let own = NetworkedPod(uid: "0123", namespace: "shop", name: "web-w1", isStatic: true, addresses: [])
        #expect(PolicyPod.all(PodView(mirror)).map(\.id) == [own.id])
    }

    @Test func `pods without a node or a network of their own have no rules`() {
        #expect(PolicyPod.all(PodView(pod("a"))).isEmpty)
        #expect(PolicyPod.all(PodView(pod("a", on: "w1", spec: ["hostNetwork": true]))).isEmpty)
    }

    @Test func `each node with restricted pods has one map, which says the same when it is read`() throws {
        let wanted = firewalls([
            "podSelector": [:], "ingress": [["from": [["podSelector": [:]]], "ports": [["port": 1]]]]
        ])
        let made = PolicyLoop.changes(wanted.mapValues(\.data), [])
        #expect(made.count == 2)
        guard case .create(_, let map)? = made.first else { return #expect(Bool(false)) }
        #expect(PodFirewall(map) == wanted["w1"])
        #expect(PolicyLoop.changes(["w1": try #require(wanted["w1"]).data], [map]) == [])
        #expect(PolicyLoop.changes([:], [map]) == [.delete(.configMaps, Target(map), DeleteOptions())])
    }

    @Test func `the name of a node's map is a valid name, however long the node's is`() {
        let name = PodFirewall.name(of: String(repeating: "a-.", count: 84))
        #expect(name.utf8.count <= 253 && !name.contains("..") && !name.contains(".-"))
    }
}
