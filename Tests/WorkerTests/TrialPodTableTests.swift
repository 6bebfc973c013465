// Another node's probe of the node ports, on a real kernel.
import API
import Glibc
import KernelNetwork
import NodeHost
import ServiceRules
import System
import Testing

@Suite(.serialized, .enabled(if: canMakeNamespaces, "needs root and ip"))
struct TrialPodTableTests {
    @Test func `only a probe reaches the trial pod, and it notices that large packets are dropped`() throws {
        let node = try TestNode(pods: ["10.244.1.2"])
        let address = try #require(IPAddress(TestNode.address))
        @Sendable func attempt(isProbe: Bool) throws -> (ending: PathAttempt.Ending?, isConnected: Bool) {
            try node.inside(.outside) {
                let attempt = PathAttempt(to: address, port: 30001, .fullPacket, isForTrialPod: isProbe)
                PathAttempt.wait(for: [[attempt]], limit: .seconds(2))
                return (attempt.ending, attempt.hasSentFullPacket)
            }
        }
        try node.inside {
            let pod = try TrialPod(ranges: [try #require(CIDR("10.244.1.0/24"))])
            #expect(try attempt(isProbe: true).ending == .failed(errno: ECONNREFUSED))
            try KeptTables().load(pod.addresses.map(TrialPodTable.script).joined())
            #expect(try attempt(isProbe: true).ending == .answered([]))
            #expect(try attempt(isProbe: false).ending == .failed(errno: ECONNREFUSED))
            let rule = "type filter hook prerouting priority -300; tcp dport 30001 meta length > 1000 drop"
            try Subprocess.run(["nft", "table ip wall { chain c { \(rule); }; }"])
            let dropped = try attempt(isProbe: true)
            #expect(dropped.ending == nil && dropped.isConnected)
            withExtendedLifetime(pod) {}
        }
    }
}
