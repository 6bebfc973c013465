// The firewalls that follow changes one by one, against those that are computed at once.
import API
import APIServer
import Controllers
import Raft
import Testing

struct PolicyChangeTests {
    private static let web: JSON = ["matchLabels": ["app": "a0"]]
    private static let team: JSON = ["matchLabels": ["team": "t0"]]
    private static let podRange: JSON = ["ipBlock": ["cidr": "10.244.0.0/29"]]
    private static let sameNamespace: JSON = ["podSelector": [:], "ingress": [["from": [["podSelector": [:]]]]]]
    private static let specs: [JSON] = [
        sameNamespace, ["podSelector": web],
        ["podSelector": [:], "ingress": [["from": [["namespaceSelector": team]], "ports": [["port": "http"]]]]],
        ["ingress": [["from": [["namespaceSelector": [:], "podSelector": web]]]]],
        ["ingress": [["from": [["ipBlock": ["cidr": "fd00::/8"]]]]]],
        ["policyTypes": ["Egress"], "egress": [["ports": [["port": "http"]]]]],
        ["policyTypes": ["Egress"], "egress": [["to": [["namespaceSelector": team, "podSelector": web]]]]],
        ["policyTypes": ["Egress"], "egress": [["to": [["ipBlock": ["cidr": "192.0.2.0/24"]]]]]],
        ["policyTypes": ["Egress"], "egress": [["to": [podRange], "ports": [["port": "http"]]]]]
    ]

    private static func policy(_ spec: JSON, in namespace: String) -> JSON {
        [
            "apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
            "metadata": ["name": "p", "namespace": .string(namespace)], "spec": spec
        ]
    }

    private static func entries(_ name: String, _ address: String, node: Int = 0, app: Int = 0) -> [PolicyPod] {
        let ports: JSON = [["name": "http", "containerPort": .int(Int64(8080 + app))]]
        let tree = pod(
            name, on: "w\(node)", labels: ["app": .string("a\(app)")],
            spec: ["containers": [["name": "c", "ports": ports]]],
            status: ["phase": "Running", "podIPs": address.isEmpty ? [] : [["ip": .string(address)]]])
        return PolicyPod.all(PodView(tree))
    }

    @Test(arguments: 1...4) func `a plan that follows changes equals a new one`(_ seed: UInt64) throws {
        var dice = SeededGenerator(seed: seed)
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        var (plan, peers, seen) = (PolicyPlan(), PolicyPeers(), Set<[String: PodFirewall]>())
        var (pods, policies): ([String: [String: [PolicyPod]]], [String: [JSON]]) = ([:], [:])
        for step in 0..<300 {
            let namespace = "n\(roll(3))"
            switch roll(10) {
            case 0, 1:
                policies[namespace] = (0..<roll(3)).map { _ in Self.policy(Self.specs[roll(9)], in: namespace) }
                for index in 0..<2 {
                    plan.set(policy: policies[namespace]?.dropFirst(index).first, key: "\(index)", in: namespace)
                }
            case 2, 3:
                peers.namespaces[namespace] = roll(4) == 0 ? nil : ["team": "t\(roll(2))"]
                plan.set(labels: peers.namespaces[namespace], of: namespace)
            case 4:
                peers.api = APIServerService(
                    address: "10.96.0.1", others: ["192.0.\(roll(3)).1"], port: 443, otherPort: 1)
                plan.set(api: peers.api)
            default:
                let name = "\(namespace)-p\(roll(3))"
                let address = roll(8) > 1 ? "10.244.0.\(roll(12))" : ["", "fd00::1"][roll(2)]
                let new = roll(4) == 0 ? [] : Self.entries(name, address, node: roll(3), app: roll(2))
                pods[namespace, default: [:]][name] = new
                plan.set(pods: new, key: name, in: namespace)
            }
            guard roll(4) > 0 else { continue }
            plan.compile()
            peers.pods = pods.mapValues { Array($0.values.joined()) }
            let plain = PolicyPlan(Array(policies.values.joined()), peers)
            try #require(plan.firewalls == plain.firewalls && plan.data == plain.data, "step \(step)")
            seen.insert(plan.firewalls)
        }
        #expect(seen.count > 30)
    }

    @Test func `a pod costs only the namespaces whose policies can see it`() {
        var plan = PolicyPlan()
        plan.set(policy: Self.policy(Self.sameNamespace, in: "shop"), key: "p", in: "shop")
        plan.set(policy: Self.policy(Self.specs[3], in: "bank"), key: "p", in: "bank")
        func add(_ number: Int, app: Int, to namespace: String) -> Set<String> {
            plan.set(labels: [:], of: namespace)
            plan.set(pods: Self.entries("p\(number)", "10.244.0.\(number)", app: app), key: "\(number)", in: namespace)
            return plan.compile()
        }
        let computed = [
            add(1, app: 1, to: "shop"), add(2, app: 1, to: "shop"), add(3, app: 1, to: "other"),
            add(4, app: 0, to: "other")
        ]
        #expect(computed == [["shop", "bank"], ["shop"], [], ["bank"]])
    }

    @Test func `a pod and a policy that do not match cost nothing`() {
        var plan = PolicyPlan()
        let spec: JSON = ["podSelector": ["matchLabels": ["app": "none"]], "ingress": []]
        plan.set(policy: Self.policy(spec, in: "shop"), key: "p", in: "shop")
        plan.set(pods: Self.entries("a", "10.244.0.1", app: 0), key: "a", in: "shop")
        plan.compile()
        plan.set(pods: Self.entries("b", "10.244.0.2", app: 1), key: "b", in: "shop")
        #expect(plan.compile() == [])
        plan.set(policy: Self.policy(spec, in: "shop"), key: "another", in: "shop")
        #expect(plan.compile() == [])
    }

    @Test func `the ConfigMap follows pods, namespaces and policies, also across a change of leader`() async throws {
        let cluster = try await LoopsCluster()
        try await cluster.join("w1")
        func expect(_ what: String, peers count: Int?) async throws {
            try await cluster.until(what) {
                let options = ListOptions(labelSelector: "\(PodFirewall.label.key)=\(PodFirewall.label.value)")
                let maps = try await cluster.client.list(.configMaps, namespace: "kube-system", options).items
                return maps.first.flatMap { PodFirewall($0) }.map { $0.rules.first?.peers?.count ?? 0 } == count
            }
        }
        func makePod(_ name: String) async throws {
            let spec: JSON = ["nodeName": "w1", "containers": [["name": "c", "image": "i"]]]
            _ = try await cluster.make(
                .pods, ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)], "spec": spec])
        }
        try await makePod("a")
        let spec: JSON = ["podSelector": [:], "ingress": [["from": [["namespaceSelector": Self.team]]]]]
        _ = try await cluster.make(.networkPolicies, Self.policy(spec, in: "default"))
        try await expect("the pod is closed", peers: 0)
        _ = try await cluster.client.patch(
            .namespaces, namespace: nil, name: "default", subresource: nil, type: .merge,
            ["metadata": ["labels": ["team": "t0"]]])
        try await expect("the namespace is a peer", peers: 1)
        try await makePod("b")
        try await expect("a new pod is a peer", peers: 2)
        try await cluster.deactivate()
        try await cluster.client.delete(.pods, namespace: "default", name: "a", DeleteOptions(gracePeriodSeconds: 0))
        cluster.activate()
        try await expect("a deleted pod is no peer", peers: 1)
        try await cluster.client.delete(.networkPolicies, namespace: "default", name: "p", DeleteOptions())
        try await expect("the rules are gone", peers: nil)
        await cluster.stop()
    }
}
