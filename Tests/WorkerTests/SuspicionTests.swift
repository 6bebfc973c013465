// What a suspected machine changes in Services: where new connections go, and which state of clients stays.
import API
import KernelNetwork
import Logging
import NodeSetup
import ServiceRules
import System
import TestSupport
import Testing

private let (near, far, dead) = ("10.244.1.2", "10.244.1.3", "10.244.1.9")

private func state(_ nodes: [String: String], proto: String = "TCP", _ spec: JSON = [:]) -> ServiceState {
    let ports: JSON = [["name": "http", "port": 80, "protocol": .string(proto)]]
    let endpoints = nodes.sorted { $0.key < $1.key }.map { Sample.endpoint($0.key, node: $0.value) }
    return Sample.state(
        [Sample.service("web", ip: "10.96.0.50", ports: ports, spec)], [Sample.slice("web", endpoints, proto: proto)])
}

private func flow(
    _ transport: UInt8, to frontend: String, _ port: UInt16, via server: String, isAnswered: Bool
) throws
    -> TrackedFlow
{
    TrackedFlow(
        transport: transport, destination: try #require(IPAddress(frontend)), destinationPort: port,
        server: try #require(IPAddress(server)), serverPort: 8080, isAnswered: isAnswered)
}

struct SuspicionTests {
    @Test func `a machine that has returned is used before a silent one, and after one that answers`() throws {
        var state = state(["10.244.2.2": "w2", "10.244.3.2": "w3"])
        let port = try #require(state.service("default/web")?.ports.first?.key)
        let steps: [(avoided: Set<String>, returned: Set<String>, used: [String])] = [
            (["w2"], ["w2"], ["w3"]), (["w2", "w3"], ["w2"], ["w2"]), (["w2", "w3"], ["w2", "w3"], ["w2", "w3"])
        ]
        for step in steps {
            _ = state.takeChanges()
            state.avoid(NodeSuspicion(avoided: step.avoided, returned: step.returned))
            #expect(state.takeChanges() == ["default/web"])
            #expect(state.endpoints("default/web", port).map(\.node) == step.used)
        }
    }

    @Test func `the orders to a node proxy tell returned machines from silent ones`() async throws {
        try await inScratch { root in
            var orders = NodeProxyOrders()
            orders.silence = .init(nodes: ["w2", "w3"], returned: ["w2"], until: 10)
            try NodeProxyFiles(folder: root).write(orders)
            let read = try NodeProxyFiles(folder: root).orders()
            #expect(read.suspicion(at: 9) == NodeSuspicion(avoided: ["w2", "w3"], returned: ["w2"]))
            #expect(read.suspicion(at: 10) == NodeSuspicion())
        }
    }

    @Test(arguments: [("TCP", UInt8(6)), ("UDP", 17), ("SCTP", 132)])
    func `an avoided endpoint loses only its unanswered entries`(proto: String, number: UInt8) throws {
        func stale(_ state: ServiceState) throws -> [Bool] {
            var stale = StaleFlows()
            stale.add(try #require(state.service("default/web")), state)
            return try [(near, false), (near, true), (far, false), (far, true)].map {
                stale.isStale(try flow(number, to: "10.96.0.50", 80, via: $0, isAnswered: $1))
            }
        }
        var both = state([near: "w1", far: "w2"], proto: proto)
        #expect(try stale(both) == [false, false, false, false])
        both.avoid(NodeSuspicion(avoided: ["w2"]))
        #expect(try stale(both) == [false, false, true, false])
        #expect(try stale(state([near: "w1"], proto: proto)) == [false, false, true, proto == "UDP"])
        #expect(try stale(state([:], proto: proto)) == [true, false, true, false])
    }

    @Test func `an avoided endpoint of the cluster's DNS keeps its answered flows`() throws {
        var service = Sample.service(
            "kube-dns", ip: "10.96.0.10", ports: [["name": "http", "port": 53, "protocol": "UDP"]])
        var slice = Sample.slice("kube-dns", [Sample.endpoint(near), Sample.endpoint(far, node: "w2")], proto: "UDP")
        (service["metadata", "namespace"], slice["metadata", "namespace"]) = ("kube-system", "kube-system")
        var endpoints = PublishedEndpoints(node: "w1", includesAPI: false)
        endpoints.set(PublishedEndpoints.read(service), key: "kube-system/kube-dns")
        endpoints.replace(nil, by: ProxySlice(slice, node: "w1"))
        endpoints.avoid(NodeSuspicion(avoided: ["w2"]))
        let address = try #require(IPAddress("10.96.0.10"))
        var stale = StaleFlows()
        let own = LocalService(address: address, port: 53, transports: [.udp], listeningPort: 6453)
        for led in endpoints.applied(to: [own]) { stale.add(led) }
        #expect(try stale.isStale(flow(17, to: "10.96.0.10", 53, via: far, isAnswered: false)))
        #expect(try !stale.isStale(flow(17, to: "10.96.0.10", 53, via: far, isAnswered: true)))
    }

    @Test func `only the loss of an endpoint causes a search for TCP, and one in a pause is made up for`() {
        var sweeps = FlowSweeps()
        let start = ContinuousClock.now
        func isDue(_ nodes: [String: String], after milliseconds: Int) -> Bool {
            sweeps.note(["default/web"], state(nodes))
            return sweeps.take(state(nodes), now: start + .milliseconds(milliseconds)) != nil
        }
        #expect(!isDue([near: "w1"], after: 0))
        #expect(!isDue([near: "w1", far: "w2"], after: 0))
        #expect(isDue([near: "w1"], after: 0))
        sweeps.recordSearch(from: start, to: start + .milliseconds(10))
        #expect(!isDue([far: "w2"], after: 50))
        #expect(sweeps.dueAt == start + .milliseconds(100))
        #expect(isDue([far: "w2"], after: 100))
        #expect(sweeps.dueAt == nil)
    }
}

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct SuspicionTrafficTests {
    private let node: TestNode
    private let keeper: Unguarded<RuleKeeper>
    private let servers: [TestServer]

    init() throws {
        let (node, place) = (try TestNode(), try Sample.place())
        keeper = try node.inside { Unguarded(try RuleKeeper(place: place, logger: Logger(label: "test"))) }
        servers = try [near, far].map { try node.serve(.pod($0), "0.0.0.0", 8080, as: $0) }
        self.node = node
    }

    /// Writes the rules, and deletes the stale entries. Returns their number.
    @discardableResult
    private func apply(_ state: ServiceState) throws -> Int {
        try node.inside { [keeper] in
            try keeper.value.apply(state, changed: state.keys)
            var stale = StaleFlows()
            stale.add(try #require(state.service("default/web")), state)
            let table = try Conntrack()
            let flows = try table.flows(includesAnswered: stale.includesAnswered, where: stale.isStale)
            for flow in flows { try table.remove(flow) }
            return flows.count
        }
    }

    private func ask(udp: Bool = false, from port: UInt16? = nil) throws -> String {
        let answer = try node.ask(.outside, "10.96.0.50", 80, udp: udp, from: port.map { (TestNode.outside, $0) })
        return String(answer?.split(separator: " ").first ?? "-")
    }

    private func answers() throws -> Set<String> { Set(try (0..<12).map { _ in try ask() }) }

    @Test func `a source port whose connection went to a dead machine reaches another endpoint`() throws {
        try node.inside { try Subprocess.run(["ip", "route", "add", dead, "dev", "veth0"]) }
        try apply(state([dead: "w2"]))
        #expect(try ask(from: 20000) == "-")
        var both = state([dead: "w2", near: "w1"])
        #expect(try apply(both) == 0)
        #expect(try ask(from: 20000) == "-")
        both.avoid(NodeSuspicion(avoided: ["w2"]))
        #expect(try apply(both) == 1)
        #expect(try ask(from: 20000) == near)
    }

    @Test func `a UDP flow that has had an answer stays with an avoided endpoint`() throws {
        try apply(state([far: "w2"], proto: "UDP"))
        #expect(try ask(udp: true, from: 20000) == far)
        var both = state([far: "w2", near: "w1"], proto: "UDP")
        both.avoid(NodeSuspicion(avoided: ["w2"]))
        #expect(try apply(both) == 0)
        #expect(try [ask(udp: true, from: 20000), ask(udp: true, from: 20001)] == [far, near])
        // The kernel itself leaves out the answered entries.
        #expect(try node.inside { try Conntrack().flows(includesAnswered: false) { $0.isAnswered } } == [])
    }

    @Test func `a client with affinity returns to its endpoint, or stays with the stand-in if that is removed`() throws
    {
        let sticky: JSON = ["sessionAffinity": "ClientIP"]
        let nodes = [near: "w2", far: "w3"]
        var both = state(nodes, sticky)
        try apply(both)
        let own = try ask()
        let other = own == near ? far : near
        for avoided in [own, other, own] {
            both.avoid(NodeSuspicion(avoided: [try #require(nodes[avoided])]))
            try apply(both)
            #expect(try answers() == [avoided == own ? other : own])
            both.avoid(NodeSuspicion())
            try apply(both)
            #expect(try answers() == [own])
        }
        // No server has the further endpoints, so a client that was placed anew would probably fail.
        let rest = [Sample.endpoint(other, node: "w4")] + (20..<40).map { Sample.endpoint("10.244.1.\($0)") }
        both.set(try #require(ProxySlice(Sample.slice("web", rest), node: "w1")))
        try apply(both)
        #expect(try ask() == other)
    }
}
