// Another program changes the content of the worker's tables or its tunnel on a real kernel, and the worker notices.
import API
import KernelNetwork
import Logging
import NetworkAgents
import ServiceRules
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct SetupRepairTests {
    private static let otherTable = "nft add table ip other; nft delete table ip other"

    @discardableResult private static func run(_ line: String) throws -> String {
        try Subprocess.run(["sh", "-ec", line])
    }

    private static func state(_ pod: String) -> ServiceState {
        let services = [
            Sample.service("web", ip: "10.96.0.50"),
            Sample.service("sticky", ip: "10.96.0.51", ["sessionAffinity": "ClientIP"])
        ]
        return Sample.state(services, ["web", "sticky"].map { Sample.slice($0, [Sample.endpoint(pod)]) })
    }

    @Test(arguments: [
        "nft flush map ip tern-proxy services", "nft add element ip tern-proxy cluster-addresses { 10.0.0.1 }",
        "nft flush chain ip tern-proxy nat-prerouting", "nft insert rule ip tern-proxy find-service drop",
        "nft 'chain ip tern-proxy filter-forward { policy drop; }'", "nft 'add table ip tern-proxy { flags dormant; }'"
    ])
    func `an edit of the table for Services is repaired, and the keeper's own changes are none`(_ edit: String) throws {
        let (node, place) = (try TestNode(pods: []), try Sample.place())
        try node.inside {
            let keeper = try RuleKeeper(place: place, logger: Logger(label: "test"))
            try keeper.apply(Self.state("10.244.1.2"), changed: [])
            let state = Self.state("10.244.1.3")
            try keeper.apply(state, changed: state.keys)
            try Self.run(edit)
            #expect(try keeper.repair(state))
            let last = Self.state("10.244.1.4")
            try keeper.apply(last, changed: last.keys)
            try Self.run(Self.otherTable)
            #expect(try !keeper.repair(last) && !keeper.isUnverified)
        }
    }

    @Test func `a reloaded file brings back neither old content nor a table that had gone`() throws {
        let (node, peer) = (try TestNode(pods: []), try #require(IPAddress("10.0.0.1")))
        let port = try #require(
            HostPortRule(transport: "tcp", hostAddress: "", hostPort: 80, podAddress: "10.244.1.2", podPort: 80))
        try node.inside {
            let (tables, reader) = (KeptTables(), try RuleReader())
            try tables.load(NetworkAgent.tunnelScript([], .v4) + HostPortScript.text([port]))
            let saved = try Self.run("nft list ruleset")
            try tables.load(NetworkAgent.tunnelScript([peer], .v4))
            try tables.load(HostPortScript.text([]))
            let wanted = try Self.run("nft list ruleset")
            try Self.run(Self.otherTable)
            #expect(try tables.repair(reader) == [])
            try runNft("flush ruleset\n\(saved)")
            #expect(try tables.repair(reader).map(\.name) == ["tern-host-ports", "tern-tunnel"])
            try Self.run("nft flush set ip tern-tunnel nodes")
            #expect(try tables.repair(reader).map(\.name) == ["tern-tunnel"])

            // The next worker keeps the table that it finds.
            let next = KeptTables()
            try next.adopt(TableID(.v4, "tern-tunnel"))
            try Self.run("nft flush ruleset")
            #expect(try next.repair(reader).map(\.name) == ["tern-tunnel"])
            #expect(try Self.run("nft list ruleset") == wanted && next.failures.isEmpty)
        }
    }

    @Test(arguments: [
        ("ip neigh delete 10.244.2.0 dev tern.1", Overlay.Loss.restored),
        ("bridge fdb replace 02:74:0a:f4:02:00 dev tern.1 dst 10.89.77.9", .restored),
        ("ip link set tern.1 mtu 1300", .gone)
    ])
    func `a change of the tunnel's entries or settings is noticed`(_ edit: String, _ wanted: Overlay.Loss) throws {
        let node = try TestNode(pods: [])
        let peers = [("10.244.1.0/24", TestNode.address), ("10.244.2.0/24", TestNode.outside)].compactMap {
            OverlayPeer(node: $1, podNetworks: CIDR.list($0) ?? [], addresses: [$1].compactMap { IPAddress($0) })
        }
        try node.inside {
            let overlay = try Overlay(me: peers[0], backend: .vxlan)
            try overlay.reconcile(peers)
            #expect(try overlay.restore() == .whole)
            let losses = try LinkLossMonitor(isForOwnDevice: true)
            try Self.run(edit)
            #expect(losses.hasLoss(on: Set(overlay.devices.values)))
            #expect(try overlay.restore() == wanted)
            if wanted == .restored { #expect(try overlay.restore() == .whole) }
        }
    }
}
