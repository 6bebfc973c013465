// The rules of Services, as values: which endpoints, which chains, which elements, and what is left out.
import API
import KernelNetwork
import ServiceRules
import Testing

/// Services and slices as the API shows them, and the state that they make.
enum Sample {
    static let pods = "10.244.0.0/16"
    static let podsV6 = "fd00:10:244::/56"

    static func service(_ name: String, ip: String, ports: JSON? = nil, _ more: JSON = [:], labels: JSON = [:]) -> JSON
    {
        let one: JSON = [["name": "http", "port": 80, "protocol": "TCP"]]
        var spec: JSON = ["clusterIP": .string(ip), "clusterIPs": [.string(ip)], "ports": ports ?? one]
        for member in more.object?.members ?? [] { spec[member.key] = member.value }
        return ["metadata": ["name": .string(name), "namespace": "default", "labels": labels], "spec": spec]
    }

    static func slice(_ name: String, _ endpoints: [JSON], port: Int64 = 8080, proto: String = "TCP") -> JSON {
        [
            "metadata": [
                "name": .string("\(name)-1"), "namespace": "default",
                "labels": ["kubernetes.io/service-name": .string(name)]
            ],
            "addressType": isV6(endpoints) ? "IPv6" : "IPv4", "endpoints": .array(endpoints),
            "ports": [["name": "http", "port": .int(port), "protocol": .string(proto)]]
        ]
    }

    private static func isV6(_ endpoints: [JSON]) -> Bool {
        endpoints.first?["addresses"]?[0]?.string?.contains(":") ?? false
    }

    static func endpoint(_ address: String, node: String = "w1", _ conditions: JSON = ["ready": true]) -> JSON {
        ["addresses": [.string(address)], "nodeName": .string(node), "conditions": conditions]
    }

    static func place(
        _ reserved: ReservedAddresses = ReservedAddresses(), _ family: IPFamily = .v4
    ) throws -> ProxySettings {
        ProxySettings(
            node: "w1", nodeAddress: IPAddress(family == .v4 ? TestNode.address : TestNode.addressV6),
            podNetwork: try #require(CIDR(family == .v4 ? pods : podsV6)), reserved: reserved)
    }

    static func state(_ services: [JSON], _ slices: [JSON], _ family: IPFamily = .v4) -> ServiceState {
        var state = ServiceState()
        for service in services {
            state.set(ProxyService(service, family), key: "\(service.namespace)/\(service.name)")
        }
        for slice in slices.compactMap({ ProxySlice($0, node: "w1") }) { state.set(slice) }
        return state
    }

    static func rules(
        _ service: JSON, _ slices: [JSON], _ reserved: ReservedAddresses = ReservedAddresses()
    ) throws -> ServiceRules {
        let state = state([service], slices)
        return try state.service("default/\(service.name)").map { ServiceRules($0, state, try place(reserved)) }
            ?? ServiceRules()
    }
}

struct ServiceRulesTests {
    func key(_ map: ServiceMap, _ address: String, _ port: UInt16) throws -> MapKey {
        MapKey(map: map, address: try #require(IPAddress(address)), transport: .tcp, port: port)
    }

    func target(_ address: String, _ port: UInt16 = 8080) throws -> ServiceTarget {
        ServiceTarget(address: try #require(IPAddress(address)), port: port)
    }

    @Test func `a confirmed loss changes no rule, so the clients of a returning machine keep their pods`() throws {
        let service = Sample.service("web", ip: "10.96.0.7", ["sessionAffinity": "ClientIP"])
        func rules(_ conditions: JSON, manager: String = "endpointslice-controller.k8s.io") throws -> ServiceRules {
            var slice = Sample.slice(
                "web", [Sample.endpoint("10.244.1.2"), Sample.endpoint("10.244.2.2", node: "w2", conditions)])
            slice["metadata", "labels", "endpointslice.kubernetes.io/managed-by"] = .string(manager)
            return try Sample.rules(service, [slice])
        }
        let withdrawn: JSON = ["ready": false, "serving": true, "terminating": false]
        let (ready, unready) = (try rules(["ready": true]), try rules(["ready": false]))
        #expect(ready != unready)
        #expect(try rules(withdrawn) == ready)
        #expect(try rules(withdrawn, manager: "example.com") == unready)
    }

    @Test func `a service without endpoints refuses, with endpoints it spreads connections over them`() throws {
        let service = Sample.service("web", ip: "10.96.0.50")
        let empty = try Sample.rules(service, [])
        #expect(empty.elements[try key(.noEndpointServices, "10.96.0.50", 80)] == .verdict(.goto("refuse")))
        let served = try Sample.rules(
            service, [Sample.slice("web", [Sample.endpoint("10.244.1.5"), Sample.endpoint("10.244.2.5", node: "w2")])])
        let targets = [try target("10.244.1.5"), try target("10.244.2.5")]
        #expect(served.elements[try key(.services, "10.96.0.50", 80)] == .spread(targets, .cluster))
    }

    @Test func `only affinity and external policy Local need chains of a service's own`() throws {
        let slices = [Sample.slice("web", [Sample.endpoint("10.244.1.5")])]
        func chains(_ more: JSON) throws -> Set<String> {
            let ports: JSON = [["name": "http", "port": 80, "nodePort": 30080]]
            let service = Sample.service("web", ip: "10.96.0.50", ports: ports, more)
            let rules = try Sample.rules(service, slices)
            return Set(rules.chains.keys.compactMap { $0.split(separator: "/").first.map(String.init) })
        }
        #expect(try chains(["type": "LoadBalancer", "externalIPs": ["192.0.2.7"]]) == [])
        #expect(try chains(["type": "NodePort", "internalTrafficPolicy": "Local"]) == [])
        #expect(try chains(["type": "NodePort", "externalTrafficPolicy": "Local"]) == ["cluster", "external", "local"])
        #expect(try chains(["type": "NodePort", "sessionAffinity": "ClientIP"]) == ["cluster", "endpoint", "external"])
    }

    @Test(arguments: [
        (["1"], ["1", "2"]), (["1", "2", "3"], ["1", "3"]), (["3", "1", "2"], ["1", "2", "4"]), (["2", "1"], ["3"]),
        ([], ["1", "2"]), (["1", "2", "3", "4"], ["4", "5"]), (["1"], [])
    ])
    func `endpoints keep their places in the kernel's map when others come and go`(
        _ old: [String], _ new: [String]
    )
        throws
    {
        func targets(_ names: [String]) throws -> [ServiceTarget] { try names.map { try target("10.244.1.\($0)") } }
        let (before, after) = (try targets(old), try targets(new))
        let reordered = after.reordered(like: before)
        #expect(reordered.sorted() == after.sorted())
        for (at, target) in before.prefix(after.count).enumerated() where after.contains(target) {
            #expect(reordered[at] == target)
        }
    }

    @Test func `endpoints that end serve only while none is ready`() throws {
        let ready = ProxyEndpoint(try target("10.244.1.1"), isLocal: true)
        let ending = ProxyEndpoint(try target("10.244.1.2"), isReady: false, isTerminating: true, isLocal: true)
        let silent = ProxyEndpoint(try target("10.244.1.3"), isReady: false, isServing: false, isTerminating: true)
        #expect(EndpointChoice([ready, ending, silent], node: "w1", zone: "").cluster == [ready])
        #expect(EndpointChoice([ending, silent], node: "w1", zone: "").cluster == [ending])
        #expect(EndpointChoice([silent], node: "w1", zone: "").hasEndpointOnAnyNode == false)
    }

    @Test func `hints keep traffic on the node, else in the zone, and count only when every ready endpoint has one`()
        throws
    {
        func endpoint(_ address: String, zone: String, node: String) throws -> ProxyEndpoint {
            ProxyEndpoint(try target(address), zoneHints: [zone], nodeHints: [node])
        }
        let here = try endpoint("10.244.1.1", zone: "a", node: "w1")
        let near = try endpoint("10.244.2.1", zone: "a", node: "w2")
        let far = try endpoint("10.244.3.1", zone: "b", node: "w3")
        let plain = ProxyEndpoint(try target("10.244.4.1"))
        #expect(EndpointChoice([here, near, far], node: "w1", zone: "a").cluster == [here])
        #expect(EndpointChoice([near, far], node: "w1", zone: "a").cluster == [near])
        #expect(EndpointChoice([near, far], node: "w1", zone: "c").cluster == [near, far])
        #expect(EndpointChoice([here, near, plain], node: "w1", zone: "a").cluster == [here, near, plain])
    }

    @Test
    func
        `without an endpoint here policy Local drops what comes from outside, and serves pods and node from anywhere`()
        throws
    {
        let service = Sample.service(
            "web", ip: "10.96.0.50",
            ["type": "LoadBalancer", "externalTrafficPolicy": "Local", "externalIPs": ["192.0.2.7"]])
        let rules = try Sample.rules(service, [Sample.slice("web", [Sample.endpoint("10.244.2.5", node: "w2")])])
        #expect(rules.elements[try key(.noEndpointServices, "192.0.2.7", 80)] == .verdict(.drop))
        let cluster = "cluster/default/web/tcp/http"
        let pods = try #require(CIDR(Sample.pods))
        #expect(
            rules.chains["external/default/web/tcp/http"] == [
                .follow(cluster, .within(pods)), .masquerade(.node), .follow(cluster, .node)
            ])
    }

    @Test(arguments: [
        "127.0.0.1", "169.254.169.254", "0.0.0.0", "224.0.0.1", "10.96.0.10", "010.0.0.1", "+1.2.3.4", "1.2.3"
    ])
    func `an address that no Service may have gets into no rule`(_ address: String) throws {
        let reserved = ReservedAddresses(addresses: [try #require(IPAddress("10.96.0.10"))])
        let service = Sample.service(
            "web", ip: "10.96.0.50",
            ["type": "NodePort", "externalIPs": [.string(address)], "clusterIPs": ["10.96.0.50", .string(address)]])
        let rules = try Sample.rules(service, [Sample.slice("web", [Sample.endpoint("10.244.1.5")])], reserved)
        #expect(
            Set(rules.elements.keys.map(\.address)) == [
                try #require(IPAddress("10.96.0.50")), try #require(IPAddress("10.244.1.5"))
            ])
        if address == "10.96.0.10" { return }
        let endpoint = try Sample.rules(
            Sample.service("web", ip: "10.96.0.50"), [Sample.slice("web", [Sample.endpoint(address)])])
        #expect(endpoint.elements[try key(.services, "10.96.0.50", 80)] == nil)
    }

    @Test func `no Service takes over the ports of masters or of the node itself`() throws {
        let reserved = ReservedAddresses(places: [try target("10.89.0.11", 6443)], nodePorts: [10250])
        let service = Sample.service(
            "web", ip: "10.96.0.50",
            ports: [
                ["name": "http", "port": 6443, "nodePort": 10250], ["name": "http2", "port": 80, "nodePort": 30080]
            ],
            ["type": "NodePort", "externalIPs": ["10.89.0.11"]])
        let rules = try Sample.rules(service, [], reserved)
        #expect(rules.elements[try key(.noEndpointServices, "10.89.0.11", 6443)] == nil)
        #expect(rules.elements[try key(.noEndpointServices, "10.89.0.11", 80)] != nil)
        #expect(Set(rules.elements.keys.filter { $0.map == .noEndpointNodePorts }.map(\.port)) == [30080])
    }

    @Test func `addresses behind None, and a second one of the same family, are ignored`() {
        #expect(ProxyService(Sample.service("a", ip: "None", ["clusterIPs": ["None", "10.96.0.7"]])) == nil)
        let two = ProxyService(Sample.service("a", ip: "10.96.0.6", ["clusterIPs": ["10.96.0.6", "10.96.0.7"]]))
        #expect(two?.clusterAddress == IPAddress("10.96.0.6"))
        let dual = ProxyService(Sample.service("a", ip: "fd00::1", ["clusterIPs": ["fd00::1", "10.96.0.7"]]))
        #expect(dual?.clusterAddress == IPAddress("10.96.0.7"))
        let other = Sample.service("a", ip: "10.96.0.7", ["clusterIPs": ["10.96.0.7", "fd00::1"]])
        #expect(ProxyService(other, .v6)?.clusterAddress == IPAddress("fd00::1"))
        #expect(ProxyService(Sample.service("a", ip: "10.96.0.7"), .v6) == nil)
    }

    @Test(arguments: ["service.kubernetes.io/service-proxy-name", "service.kubernetes.io/headless"])
    func `a Service of another proxy gets no rules`(_ label: String) {
        #expect(ProxyService(Sample.service("a", ip: "10.96.0.6", labels: [label: "other"])) == nil)
    }

    @Test func `only changed services are looked at again, and a slice that says the same changes none`() {
        let slice = Sample.slice("a", [Sample.endpoint("10.244.1.1")])
        var state = Sample.state([Sample.service("a", ip: "10.96.0.6"), Sample.service("b", ip: "10.96.0.7")], [slice])
        #expect(state.takeChanges() == ["default/a", "default/b"])
        if let same = ProxySlice(slice, node: "w1") { state.set(same) }
        #expect(state.takeChanges() == [])
        if let other = ProxySlice(Sample.slice("a", [Sample.endpoint("10.244.1.2")]), node: "w1") { state.set(other) }
        #expect(state.takeChanges() == ["default/a"])
        state.set(zone: "a")
        #expect(state.takeChanges() == ["default/a", "default/b"])
    }

    @Test func `two services that ask for one address: the first keeps it, the other follows when it goes`() throws {
        func made(
            _ name: String, _ ip: String, _ created: String, endpoint: String
        ) throws -> (JSON, ServiceState) {
            var service = Sample.service(name, ip: ip, ["externalIPs": ["192.0.2.7"]])
            service["metadata", "creationTimestamp"] = .string(created)
            return (service, Sample.state([service], [Sample.slice(name, [Sample.endpoint(endpoint)])]))
        }
        func change(_ name: String, _ made: (JSON, ServiceState)) throws -> ServiceChange {
            let service = try #require(made.1.service("default/\(name)"))
            return ServiceChange(
                key: service.key, service: service, rules: ServiceRules(service, made.1, try Sample.place()))
        }
        var (ledger, batch) = (RuleLedger(), RuleBatch(table: "t"))
        let young = try change("young", try made("young", "10.96.0.8", "2026-01-02T00:00:00Z", endpoint: "10.244.1.6"))
        let old = try change("old", try made("old", "10.96.0.9", "2026-01-01T00:00:00Z", endpoint: "10.244.1.5"))
        let contested = try key(.services, "192.0.2.7", 80)
        let (first, second) = (try target("10.244.1.5"), try target("10.244.1.6"))
        _ = ledger.update([young], &batch)
        #expect(ledger.value(contested) == .spread([second], .external))
        _ = ledger.update([old], &batch)
        #expect(ledger.value(contested) == .spread([first], .external))
        _ = ledger.update([ServiceChange(key: "default/old", service: nil, rules: ServiceRules())], &batch)
        #expect(ledger.value(contested) == .spread([second], .external))
    }

    @Test func `the node serves a balancer's address that the masters gave, with policy Local only beside a pod`()
        throws
    {
        func service(_ name: String, _ address: String, named: String?, _ spec: JSON = [:]) -> JSON {
            var service = Sample.service(name, ip: "10.96.0.50", ["type": "LoadBalancer"])
            for member in spec.object?.members ?? [] { service["spec", member.key] = member.value }
            service["status"] = ["loadBalancer": ["ingress": [["ip": .string(address), "ipMode": "VIP"]]]]
            service["status", "conditions"] = named.map { [["type": "tern.local/Announced", "message": .string($0)]] }
            return service
        }
        let local: JSON = ["externalTrafficPolicy": "Local"]
        let ending: JSON = ["ready": false, "serving": true, "terminating": true]
        let state = Sample.state(
            [
                service("all", "192.0.2.1", named: "192.0.2.1"),
                service("here", "192.0.2.2", named: "192.0.2.2", local),
                service("there", "192.0.2.3", named: "192.0.2.3", local), service("other", "192.0.2.4", named: nil),
                service("ending", "192.0.2.7", named: "192.0.2.7", local),
                service("ended", "192.0.2.8", named: "192.0.2.8", local),
                service("forged", "192.0.2.5", named: "192.0.2.6"), service("master", "192.0.2.9", named: "192.0.2.9")
            ],
            [
                Sample.slice("here", [Sample.endpoint("10.244.1.2"), Sample.endpoint("10.244.1.3", ending)]),
                Sample.slice("ending", [Sample.endpoint("10.244.1.4", ending)]),
                Sample.slice("ended", [Sample.endpoint("10.244.1.5", ["ready": false, "terminating": true])]),
                Sample.slice("there", [Sample.endpoint("10.244.2.2", node: "w2")])
            ])
        let master = ServiceTarget(address: try #require(IPAddress("192.0.2.9")), port: 6443)
        let found = state.announcedAddresses(except: ReservedAddresses(places: [master]))
        let texts = Dictionary(uniqueKeysWithValues: found.map { ($0.key.description, $0.value) })
        let wanted: [String: AddressSupport] = [
            "192.0.2.1": .served, "192.0.2.2": .served, "192.0.2.3": .unserved, "192.0.2.7": .draining,
            "192.0.2.8": .unserved
        ]
        #expect(texts == wanted)
    }

    @Test func `a load balancer gets the number of the node's ready endpoints, in kube-proxy's words`() {
        let service = Sample.service(
            "web", ip: "10.96.0.50",
            ["type": "LoadBalancer", "externalTrafficPolicy": "Local", "healthCheckNodePort": 31000])
        let ending = Sample.endpoint("10.244.1.6", ["ready": false, "serving": true, "terminating": true])
        let state = Sample.state(
            [service],
            [Sample.slice("web", [Sample.endpoint("10.244.1.5"), Sample.endpoint("10.244.2.5", node: "w2"), ending])])
        let health = ServiceHealth(namespace: "default", name: "web", port: 31000, localEndpoints: 1)
        #expect(state.healthChecks == [health])
    }
}
