// The trial pod on a real kernel: its attempts cross forwarding, the tunnel and the rules for Services.
import API
import CLinux
import Glibc
import Health
import KernelNetwork
import Logging
import NetDNS
import NodeHost
import NodeTrials
import ServiceRules
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct PathTrialTests {
    private static func node(_ number: Int, _ address: String) -> JSON {
        let ranges: JSON = [.string("10.244.\(number).0/24"), .string("fd00:10:244:\(number)::/64")]
        let conditions: JSON = [
            ["type": "Ready", "status": "True"], ["type": "PodNetworkUnreachable", "status": "False"]
        ]
        let addresses: JSON = [["type": "InternalIP", "address": .string(address)]]
        return [
            "metadata": ["name": .string("w\(number)")], "spec": ["podCIDRs": ranges],
            "status": ["conditions": conditions, "addresses": addresses]
        ]
    }

    /// Makes rounds until `isDone`, and returns the outcomes then.
    private static func settle(
        _ trials: PathTrials, _ plan: TrialPlan, _ isDone: ([NodeTrial: TrialOutcome]) -> Bool
    ) -> [NodeTrial: TrialOutcome] {
        var outcomes: [NodeTrial: TrialOutcome] = [:]
        for _ in 0..<200 {
            outcomes = trials.round(plan).compactMapValues { $0 }
            if isDone(outcomes) { break }
        }
        return outcomes
    }

    @Test func `a blocked tunnel, forwarding that is off and missing DNS fail their trials, until they are mended`()
        throws
    {
        try Self.withTwoNodes(Self.check)
    }

    @Test func `lost large packets, partial loss, closed node ports and a blocked API fail their trials`() throws {
        try Self.withTwoNodes(Self.checkHardness)
    }

    private static func withTwoNodes(_ body: @escaping @Sendable (TrialPlan) throws -> Void) throws {
        let node = try TestNode(pods: [], isDual: true)
        let nodes = [Self.node(1, TestNode.address), Self.node(2, TestNode.outside)]
        let peers = nodes.compactMap { OverlayPeer($0) }
        let far = try node.inside(.outside) {
            try Overlay(me: peers[1], backend: .vxlan).reconcile(peers)
            for name in ["ipv4/ip_forward", "ipv6/conf/all/forwarding"] { try writeKernelSetting("net/\(name)", "1") }
            return Unguarded(try TrialPod(ranges: peers[1].podNetworks))
        }
        try node.inside {
            let overlay = try Overlay(me: peers[0], backend: .vxlan)
            try overlay.reconcile(peers)
            var plan = TrialPlan(ranges: peers[0].podNetworks)
            plan.mtu = overlay.mtu
            (plan.peers, plan.service) = ([try #require(TrialPeer(nodes[1], peers[1]))], IPAddress("10.96.0.0"))
            var state = ServiceState()
            let (service, pod) = (try #require(plan.service), try #require(IPAddress("10.244.1.255")))
            TrialService.add(at: service, pod: pod, node: "w1", to: &state)
            try RuleKeeper(place: try Sample.place(), logger: Logger(label: "test")).apply(state, changed: [])
            try body(plan)
        }
        withExtendedLifetime(far) {}
    }

    private static let well: [NodeTrial: TrialOutcome] = [
        .service: .passed, .podNetwork: .passed, .loss: .passed, .nodePorts: .passed, .masters: .passed
    ]

    private static func run(_ line: String) throws { try Subprocess.run(["sh", "-c", line]) }

    private static func checkHardness(_ base: TrialPlan) throws {
        var plan: TrialPlan = base
        (plan.api, plan.spareNodePort) = (IPAddress(TestNode.address), 30_081)
        plan.peers[0].podAddresses.removeAll { !$0.isV4 }
        let api: Int32 = try bound(SOCK_STREAM, TestNode.address, 443)
        defer { close(api) }
        listen(api, 1024)
        let trials = PathTrials(
            name: try #require(DNSName("a.test")), silentNodeRepeats: 6, answerWait: .milliseconds(400),
            abilities: NodeAbilities(path: nil, logger: Logger(label: "test")), logger: Logger(label: "test"))
        #expect(settle(trials, plan) { $0 == well } == well)
        // The peer's kubelet is this node's stand-in for the API, so that the peer's machine counts as up.
        let kubelet: String = "ip daddr \(TestNode.outside) tcp dport 10250 dnat to \(TestNode.address):443"
        try run("nft 'table ip up { chain c { type nat hook output priority 0; \(kubelet); }; }'")
        for (match, trial, text) in [
            ("udp dport 8472 meta length > 1499", NodeTrial.podNetwork, "small packets arrive, but none of 1450 bytes"),
            ("udp dport 8472 meta length > 1499 numgen inc mod 2 == 0", .loss, "packets are often lost"),
            ("udp dport 8472 numgen random mod 10 < 5", .podNetwork, "so many packets are lost that requests fail"),
            ("tcp dport 30000-32767", .nodePorts, "node ports on w2 (\(TestNode.outside):30081): no answer"),
            ("ip daddr 10.244.1.255 tcp sport 443", .service, "the Service kubernetes at \(TestNode.address)")
        ] {
            try run("nft 'table ip wall { chain c { type filter hook postrouting priority 0; \(match) drop; }; }'")
            let outcomes = settle(trials, plan) { $0[trial] != .passed }
            #expect("\(outcomes[trial] ?? .unknown)".contains(text), "\(outcomes)")
            try run("nft delete table ip wall")
            #expect(settle(trials, plan) { $0 == well } == well)
        }
    }

    private static func check(_ plan: TrialPlan) throws {
        let trials = PathTrials(
            name: try #require(DNSName("a.test")), silentNodeRepeats: 6, answerWait: .milliseconds(50),
            abilities: NodeAbilities(path: nil, logger: Logger(label: "test")), logger: Logger(label: "test"))
        let well: [NodeTrial: TrialOutcome] = Self.well
        #expect(settle(trials, plan) { $0 == well } == well)

        try run("nft 'table ip wall { chain c { type filter hook input priority 0; udp dport 8472 drop; }; }'")
        let blocked = settle(trials, plan) { _ in trials.reachesNoPeer }
        let text = "\(blocked[.podNetwork] ?? .unknown)"
        #expect(blocked[.service] == .passed && blocked[.podNetwork]?.failures.map(\.peer) == ["w2", "w2"])
        #expect(text.contains("pods on w2 (10.244.2.255): no answer") && text.contains("(fd00:10:244:2:ffff:"))

        var bypassing = plan
        bypassing.bypassedNodes = ["w2"]
        let bypassed = trials.round(bypassing).compactMapValues { $0 }
        #expect(bypassed[.podNetwork] == .passed && "\(bypassed[.loss] ?? .unknown)".contains("pods on w2"))

        try run("nft delete table ip wall; echo 0 >/proc/sys/net/ipv4/ip_forward")
        let stopped = settle(trials, plan) { $0[.service] != .passed }
        #expect(
            stopped[.service] == .failing([TrialFailure("the probe Service at 10.96.0.0: no answer", path: .service)]))

        try run("echo 1 >/proc/sys/net/ipv4/ip_forward; ip link delete \(TrialPod.device)")
        #expect(settle(trials, plan) { $0 == well } == well)

        var withDNS = plan
        withDNS.nameServers = [try #require(IPAddress(TestNode.address))]
        let deaf = settle(trials, withDNS) { $0[.dns] != nil }
        #expect("\(deaf[.dns] ?? .unknown)".contains("DNS at \(TestNode.address): "))
        let overTCP = settle(trials, withDNS) { "\($0[.dns] ?? .unknown)".contains("over TCP") }
        #expect("\(overTCP[.dns] ?? .unknown)".contains("over TCP"))
    }

    @Test(arguments: ["10.244.1.0/31", "fd00::/120"])
    func `a range whose last address a pod could get has no trial pod`(_ range: String) throws {
        #expect(TrialPod.address(in: try #require(CIDR(range))) == nil)
    }
}
