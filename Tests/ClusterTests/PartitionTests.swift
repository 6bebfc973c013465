// A leader that its clients reach and the other masters do not: the balancers leave it, and clients see no refusal.
import API
import System
import Testing

extension ClusterTests {
    @Test func `a leader that is cut off from the other masters loses its clients to them`() async throws {
        let cluster = try cluster()
        let leader = try await cluster.leader()
        let members = try cluster.status()["members"]?.elements ?? []
        let addresses = members.compactMap { $0["address"]?.string }.joined(separator: ", ")
        try cluster.tern("host", leader, "--", "nft", Self.partition(addresses))
        do {
            #expect(try await cluster.leader(besides: leader) != leader)
            // Each is a new connection, which the gateway may still lead to the old leader at first.
            for number in 0..<20 {
                let result = try cluster.attempt("create", "configmap", "apart-\(number)")
                #expect(result.status == 0, "\(number): \(result.output)")
            }
        } catch { Issue.record(error) }
        try cluster.tern("host", leader, "--", "nft", "delete table inet apart")
        try await cluster.eventually("the old leader follows the new one") {
            let status = try cluster.status()
            return (status["members"]?.elements ?? []).allSatisfy { $0["status", "leader"] == status["leader"] }
        }
    }

    /// Drops what a master sends to the others and receives from them.
    private static func partition(_ addresses: String) -> String {
        """
        table inet apart {
          chain incoming { type filter hook prerouting priority -500; iifname "eth0" ip saddr { \(addresses) } drop; }
          chain outgoing { type filter hook postrouting priority 500; oifname "eth0" ip daddr { \(addresses) } drop; }
        }
        """
    }
}
