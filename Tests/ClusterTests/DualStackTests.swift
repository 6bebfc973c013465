// A cluster with IPv4 gets IPv6 as its second family: nodes, Services and pods have addresses of both, and traffic
// takes either.
import API
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .cluster, .timeLimit(.minutes(10)))
struct DualStackTests {
    private func ranges(_ cluster: TestCluster) throws -> [String: [String]] {
        let nodes = try cluster.json("nodes")["items"]?.elements ?? []
        let all = nodes.map { ($0.name, ($0["spec", "podCIDRs"]?.elements ?? []).compactMap(\.string)) }
        return Dictionary(all, uniquingKeysWith: { $1 })
    }

    @Test func `an IPv4 cluster becomes dual stack and keeps its addresses`() async throws {
        let cluster = try #require(TestCluster.current)
        try cluster.kubectl("create", "deployment", "web", "--image=tern.local/web:1", "--replicas=2")
        try cluster.kubectl("expose", "deployment", "web", "--port=8080")
        try cluster.kubectl("rollout", "status", "deployment/web", "--timeout=60s")
        let (before, service) = (try ranges(cluster), try cluster.json("service", "web")["spec", "clusterIP"])
        #expect(before.count == 2 && before.values.allSatisfy { $0.count == 1 })
        #expect(throws: (any Error).self) { try cluster.tern("up", "--ip-families", "IPv4,IPv6") }
        try cluster.tern("down")
        #expect(throws: (any Error).self) { try cluster.tern("up", "--ip-families", "IPv6") }
        try cluster.tern("up", "--ip-families", "IPv4,IPv6", timeoutSeconds: 180)
        try await cluster.eventually("each node has a range of both families") {
            try self.ranges(cluster).allSatisfy { $1.count == 2 && $1.first == before[$0]?.first }
        }
        try cluster.kubectl("patch", "service", "web", "-p", #"{"spec":{"ipFamilyPolicy":"RequireDualStack"}}"#)
        let addresses = (try cluster.json("service", "web")["spec", "clusterIPs"]?.elements ?? []).compactMap(\.string)
        #expect(addresses.count == 2 && addresses.first == service?.string)
        try cluster.kubectl("rollout", "restart", "deployment/web")
        try cluster.kubectl("rollout", "status", "deployment/web", "--timeout=90s")
        for address in addresses {
            try await cluster.eventually("the Service at \(address)") {
                let url = "http://\(address.bracketed):8080"
                return try cluster.tern("host", "w1", "--", "curl", "-g", "-s", "-m", "5", url).contains("version 1")
            }
        }
    }
}
