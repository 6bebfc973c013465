// The cloud controller with a provider whose calls fail.
import API
import APIServer
import Controllers
import Testing

private struct FailingProvider: CloudProvider {
    let name = "failing"
    let isAnnouncedByWorkers = false

    func instance(node: String, providerID: String) async throws(CloudError) -> InstanceLookup {
        throw CloudError("down")
    }

    func ensureLoadBalancer(
        _ service: JSON, nodes: [String], choice: BalancerChoice
    ) async throws(CloudError) -> [String]? {
        throw CloudError("down")
    }

    func deleteLoadBalancer(namespace: String, name: String, uid: String) async throws(CloudError) {
        throw CloudError("down")
    }

    func ensureRoutes(_ routes: @Sendable () -> [CloudRoute]) async throws(CloudError) { throw CloudError("down") }
}

@Suite(.timeLimit(.minutes(5)))
struct CloudFailureTests {
    @Test func `failed calls for instances and routes become events`() async throws {
        let cluster = try await LoopsCluster(cloud: FailingProvider())
        try await cluster.join("n1")
        try await cluster.until("both failures are reported") {
            let events = try await cluster.client.list(.events, namespace: nil, ListOptions()).items
            let reasons = Set(events.compactMap { $0["reason"]?.string })
            return reasons.isSuperset(of: ["FailedToGetInstance", "FailedToCreateRoute"])
        }
        await cluster.stop()
    }
}
