// A node that has other pod CIDRs than before keeps nothing of the earlier ones.
import API
import CRI
import KernelNetwork
import Kubelet
import NodeSetup
import Pods
import Synchronization
import System
import TestSupport
import Testing

struct LostAddressTests {
    private static func ranges(_ text: String) -> [CIDR] { CIDR.list(text) ?? [] }

    private func stageWithLostAddress(restartPolicy: JSON) -> PodStage {
        var stage = PodStage(testPod(["restartPolicy": restartPolicy, "containers": [["name": "c", "image": "img"]]]))
        stage.settle()
        _ = stage.takeLog()
        var observed = ObservedPod(sandboxes: stage.sandboxes, ips: ["10.244.0.2"], containers: stage.containers)
        stage.life.observe(observed)
        observed.hasLostAddress = true
        let needsDecision = stage.life.observe(observed)
        #expect(needsDecision)
        return stage
    }

    @Test func `a pod withdraws a lost address at once, and gets a new sandbox`() {
        var stage = stageWithLostAddress(restartPolicy: "Always")
        #expect(stage.status["podIP"] == nil && stage.condition("Ready") == "False")
        stage.settle()
        #expect(
            stage.takeLog() == [
                "event PodAddressLost: The node's pod CIDRs no longer cover 10.244.0.2",
                "kill c grace 30 sandboxChanged", "stop sandbox",
                "event SandboxChanged: Pod sandbox changed, it will be killed and re-created.", "sandbox 1",
                "start c#1"
            ])
        #expect(stage.status["podIP"] == "10.244.1.5" && stage.condition("Ready") == "True")
    }

    @Test func `a pod that never restarts fails with its lost address, and its sandbox stops`() {
        var stage = stageWithLostAddress(restartPolicy: "Never")
        stage.settle()
        #expect(stage.takeLog().dropFirst() == ["kill c grace 30 sandboxChanged", "stop sandbox"])
        #expect(stage.status["phase"] == "Failed")
    }

    @Test func `only an address of Tern's own network is lost, and only by the masters' word`() async throws {
        try await inScratch { folder in
            let leased = ["10.244.1.2", "fd00:0:0:1::2"]
            try Files.makeDirectory("\(folder)/cni-addresses/tern", mode: 0o755)
            for address in leased { try Files.write("sandbox", to: "\(folder)/cni-addresses/tern/\(address)") }
            func lost(_ assignment: RangeAssignment) -> [String] {
                (leased + ["10.244.1.3"]).filter { AddressLeases(dataDirectory: folder).isLost($0, under: assignment) }
            }
            #expect(lost(.unknown) == [])
            #expect(lost(.assigned(Self.ranges("10.244.1.0/24"))) == [])
            #expect(lost(.assigned(Self.ranges("10.244.1.0/24,fd00:0:0:2::/64"))) == [leased[1]])
            #expect(lost(.assigned(Self.ranges("10.244.2.0/24,fd00:0:0:2::/64"))) == leased)
            #expect(lost(.pending(ofOthers: Self.ranges("10.244.2.0/24"))) == [])
            #expect(lost(.pending(ofOthers: Self.ranges("10.244.1.0/24"))) == [leased[0]])
        }
    }

    @Test func `a new sandbox with a lost address is removed before any container starts`() async throws {
        try await ExecutorBench.with { bench in
            bench.runtime.state.withLock { $0.sandboxAddresses = [ExecutorBench.lostAddress] }
            let context = bench.context(testPod(["containers": [["name": "c", "image": "img"]]]))
            let outcome = await bench.executor.run(.runSandbox(attempt: 0), context)
            #expect(outcome == .sandboxFailed(message: "its address 10.244.9.9 is not in a pod CIDR of this node"))
            #expect(bench.runtime.log.suffix(2) == ["stopSandbox sandbox", "removeSandbox sandbox"])
        }
    }

    @Test(.enabled(if: canMakeNamespaces, "needs root and ip"))
    func `a tunnel device that is kept loses the addresses and entries of earlier ranges`() throws {
        func peer(_ ranges: String, _ address: String) throws -> OverlayPeer {
            let addresses = [address].compactMap { IPAddress($0) }
            return try #require(OverlayPeer(node: address, podNetworks: Self.ranges(ranges), addresses: addresses))
        }
        let before = [
            try peer("10.244.1.0/24,fd00:0:0:1::/64", TestNode.address),
            try peer("10.244.3.0/24,fd00:0:0:3::/64", "10.89.77.3")
        ]
        let after = [
            try peer("10.244.1.0/24,fd00:0:0:2::/64", TestNode.address),
            try peer("10.244.2.0/24,fd00:0:0:1::/64", TestNode.outside)
        ]
        let listing = """
            ip -o addr show tern.1 scope global | awk '{print $4}'; ip route; ip -6 route show dev tern.1
            ip neigh show dev tern.1 nud permanent; bridge fdb show dev tern.1
            """
        let states = try [[before, after], [after]].map { history in
            try TestNode(pods: []).inside { () throws -> [Substring] in
                for peers in history { try Overlay(me: peers[0], backend: .vxlan).reconcile(peers) }
                return try Subprocess.run(["sh", "-ec", listing]).split(separator: "\n").sorted()
            }
        }
        #expect(states[0] == states[1] && states[0].contains("fd00:0:0:2::/128"))
    }
}
