import API
import APIServer
import Controllers
import Testing

extension StaticPoolProvider {
    /// `taken` has the addresses of Services that share none, by `namespace/name`.
    fileprivate func ensureLoadBalancer(
        _ service: JSON, nodes: [String], taken: [String: [String]]
    ) async throws(CloudError) -> [String]? {
        var sharing = AddressSharing()
        for (key, addresses) in taken { sharing.assign(addresses, to: key) }
        return try await ensureLoadBalancer(
            service, nodes: nodes, choice: sharing.choice(for: "default/\(service.name)"))
    }
}

struct CloudTests {
    private func service(_ name: String, wish: String? = nil) -> JSON {
        var service: JSON = [
            "metadata": ["name": .string(name), "namespace": "default"], "spec": ["type": "LoadBalancer"]
        ]
        if let wish { service["spec", "loadBalancerIP"] = .string(wish) }
        return service
    }

    @Test func `the pool gives each service an address of its own and keeps it`() async throws {
        let provider = try #require(StaticPoolProvider(pool: ["192.0.2.10-192.0.2.11"]))
        let first = try await provider.ensureLoadBalancer(service("a"), nodes: [], taken: [:])
        #expect(first == ["192.0.2.10"])
        let second = try await provider.ensureLoadBalancer(
            service("b"), nodes: [], taken: ["default/a": ["192.0.2.10"]])
        #expect(second == ["192.0.2.11"])
        let kept = try await provider.ensureLoadBalancer(service("b"), nodes: [], taken: ["default/b": ["192.0.2.11"]])
        #expect(kept == ["192.0.2.11"])
        await #expect(throws: CloudError.self) {
            _ = try await provider.ensureLoadBalancer(
                service("c"), nodes: [], taken: ["default/a": ["192.0.2.10"], "default/b": ["192.0.2.11"]])
        }
    }

    @Test func `a service gets an address of each of its families that the pool has`() async throws {
        let provider = try #require(StaticPoolProvider(pool: ["192.0.2.10-192.0.2.11", "fd00::a-fd00::1:0", "fd00::9"]))
        func addresses(_ families: JSON, wish: String? = nil, has: [String] = []) async throws -> [String]? {
            var service = service("a", wish: wish)
            service["spec", "ipFamilies"] = families
            return try await provider.ensureLoadBalancer(
                service, nodes: [], taken: ["default/a": has, "default/b": ["fd00::a"]])
        }
        #expect(try await addresses(["IPv6", "IPv4"]) == ["fd00::b", "192.0.2.10"])
        #expect(try await addresses(["IPv6", "IPv4"], has: ["192.0.2.11"]) == ["fd00::b", "192.0.2.11"])
        #expect(try await addresses(["IPv4"], has: ["192.0.2.11", "fd00::b"]) == ["192.0.2.11"])
        #expect(try await addresses(["IPv4", "IPv6"], wish: "fd00:0::f") == ["192.0.2.10", "fd00::f"])
        await #expect(throws: CloudError.self) { try await addresses(["IPv4"], wish: "fd00::f") }
        await #expect(throws: CloudError.self) { try await addresses(["IPv6"], wish: "fd00::a") }
        let old = try #require(StaticPoolProvider(pool: ["192.0.2.10"]))
        var both = service("a")
        both["spec", "ipFamilies"] = ["IPv6", "IPv4"]
        #expect(try await old.ensureLoadBalancer(both, nodes: [], taken: [:]) == ["192.0.2.10"])
        #expect(StaticPoolProvider(pool: ["192.0.2.1-fd00::1"]) == nil)
    }

    @Test func `a requested address must be in the pool and free`() async throws {
        let provider = try #require(StaticPoolProvider(pool: ["192.0.2.0/30"]))
        #expect(
            try await provider.ensureLoadBalancer(service("a", wish: "192.0.2.3"), nodes: [], taken: [:]) == [
                "192.0.2.3"
            ])
        await #expect(throws: CloudError.self) {
            _ = try await provider.ensureLoadBalancer(service("a", wish: "10.0.0.1"), nodes: [], taken: [:])
        }
        #expect(StaticPoolProvider(pool: ["nonsense"]) == nil)
    }

    @Test func `a node gets its provider ID, labels and addresses from the provider, and is initialised`() {
        let fresh: JSON = [
            "metadata": ["name": "w1", "resourceVersion": "4"],
            "spec": ["taints": [["key": "node.cloudprovider.kubernetes.io/uninitialized", "effect": "NoSchedule"]]]
        ]
        let instance = CloudInstance(
            providerID: "x://1", zone: "z1", addresses: [.init(type: "InternalIP", address: "10.0.0.1")])
        let target = Target(namespace: "", name: "w1", uid: "")
        let labels: JSON = ["topology.kubernetes.io/zone": "z1"]
        let addresses: JSON = [["type": "InternalIP", "address": "10.0.0.1"]]
        #expect(
            CloudPlan.node(NodeView(fresh), .found(instance)) == [
                .patch(
                    .nodes, target, .merge,
                    [
                        "metadata": ["labels": labels, "resourceVersion": "4"],
                        "spec": ["taints": .null, "providerID": "x://1"]
                    ]),
                .patch(.nodes, target, subresource: "status", .strategic, ["status": ["addresses": addresses]])
            ])
    }

    @Test func `a node that is gone in the cloud is deleted only when it is not ready`() {
        let ready: JSON = [
            "metadata": ["name": "w1", "uid": "u"], "status": ["conditions": [["type": "Ready", "status": "True"]]]
        ]
        #expect(CloudPlan.node(NodeView(ready), .gone) == [])
        let dead: JSON = [
            "metadata": ["name": "w1", "uid": "u", "resourceVersion": "7"],
            "status": ["conditions": [["type": "Ready", "status": "Unknown"]]]
        ]
        let target = Target(namespace: "", name: "w1", uid: "u")
        #expect(
            CloudPlan.node(NodeView(dead), .gone).first
                == .delete(.nodes, target, DeleteOptions(uid: "u", resourceVersion: "7")))
        #expect(CloudPlan.node(NodeView(dead), .notManaged) == [])
    }

    @Test func `a Service is kept until its balancer is gone, and workers learn which addresses are theirs`() {
        let fresh = service("a")
        var claimed = fresh
        claimed["metadata", "finalizers"] = ["service.kubernetes.io/load-balancer-cleanup"]
        var served = claimed
        served["status", "loadBalancer"] = ["ingress": [["ip": "192.0.2.1", "ipMode": "VIP"]]]
        served["status", "conditions"] = [
            [
                "type": "tern.local/Announced", "status": "True", "reason": "ByWorkers", "message": "192.0.2.1",
                "lastTransitionTime": "1970-01-01T00:00:01Z"
            ]
        ]
        #expect(AnnouncedAddress.all(of: served) == ["192.0.2.1"])
        func writes(_ changes: [Change]) -> [Change] {
            changes.filter { if case .event = $0 { false } else { true } }
        }
        #expect(
            writes(CloudPlan.assign(fresh, ["192.0.2.1"], .inStatus, now: 1000)) == [
                .update(.services, claimed), .updateStatus(.services, served)
            ])
        #expect(CloudPlan.assign(served, ["192.0.2.1"], .inStatus, now: 9000) == [])
        let released = writes(CloudPlan.release(served))
        guard case .update(_, let free, nil)? = released.last else { Issue.record("no update"); return }
        #expect(free.finalizers.isEmpty && free.annotations.isEmpty && CloudPlan.addresses(of: free).isEmpty)
        #expect(released.count == 2 && AnnouncedAddress.textInStatus(of: free) == nil)
        // A Service that another finalizer keeps must not show an address that another one gets.
        var kept = served
        kept["metadata", "deletionTimestamp"] = "2026-01-31T12:00:00Z"
        #expect(writes(CloudPlan.release(kept)).count == 1)
        kept["metadata", "finalizers"] = .array((kept.finalizers + ["foregroundDeletion"]).map(JSON.string))
        #expect(writes(CloudPlan.release(kept)).count == 2)
    }

    @Test func `an address that was allocated counts as taken before the Service shows it`() {
        var (sharing, shown) = (AddressSharing(), service("a"))
        shown["status"] = ["loadBalancer": ["ingress": [["ip": "192.0.2.1"]]]]
        sharing.assign(["192.0.2.2"], to: "default/b")
        sharing.assign(["192.0.2.3"], to: "default/gone")
        sharing.set(shown, key: "default/a")
        sharing.set(service("b"), key: "default/b")
        sharing.set(.none, key: "default/gone")
        #expect(
            ["192.0.2.1", "192.0.2.2", "192.0.2.3"].map(sharing.choice(for: "default/c").isBarred) == [
                true, true, false
            ])
    }

    @Test func `the static provider knows its own nodes and leaves those of others alone`() async throws {
        let provider = try #require(StaticPoolProvider(pool: []))
        #expect(
            try await provider.instance(node: "w1", providerID: "")
                == .found(CloudInstance(providerID: "static://w1")))
        #expect(try await provider.instance(node: "w1", providerID: "aws:///i-1") == .notManaged)
    }

    @Test(.timeLimit(.minutes(3)))
    func `on the real server services get addresses and give them back, and nodes are initialised`() async throws {
        let provider = try #require(StaticPoolProvider(pool: ["192.0.2.10-192.0.2.11"]))
        let cluster = try await LoopsCluster(cloud: provider)
        try await cluster.join("n1")
        try await cluster.until("the node is initialised") {
            try await cluster.client.get(.nodes, namespace: nil, name: "n1")["spec", "providerID"] == "static://n1"
        }
        func create(_ name: String) async throws {
            _ = try await cluster.make(
                .services,
                [
                    "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name), "namespace": "default"],
                    "spec": ["type": "LoadBalancer", "ports": [["port": 80]], "selector": ["app": "x"]]
                ])
        }
        for name in ["z", "a"] { try await create(name) }
        let both = try await cluster.wait("both have an address") { () async throws -> Set<String>? in
            var found: Set<String> = []
            for name in ["z", "a"] {
                let service = try await cluster.client.get(.services, namespace: "default", name: name)
                guard let address = CloudPlan.addresses(of: service).first else { return nil }
                #expect(AnnouncedAddress.all(of: service) == [address])
                found.insert(address)
            }
            return found
        }
        #expect(both == ["192.0.2.10", "192.0.2.11"])
        try await create("waiting")
        try await cluster.until("the third one gets no address") {
            try await cluster.client.list(.events, namespace: "default", ListOptions()).items.contains {
                $0["reason"] == "SyncLoadBalancerFailed"
            }
        }
        try await cluster.client.delete(.services, namespace: "default", name: "z", DeleteOptions())
        try await cluster.until("it gets the released address") {
            let services = try await cluster.client.list(.services, namespace: "default", ListOptions()).items
            return Set(services.filter { $0.name != "z" }.flatMap(CloudPlan.addresses)) == both
        }
        try await cluster.until("the service is gone") {
            try await cluster.client.list(.services, namespace: "default", ListOptions()).items.allSatisfy {
                $0.name != "z"
            }
        }
        let lease = try await cluster.client.get(.leases, namespace: "kube-system", name: "cloud-controller-manager")
        #expect(lease["spec", "holderIdentity"] == "m1")
        await cluster.stop()
    }
}
