// Masters that run a worker beside them: nodes with a role and a taint, which run the pods that tolerate it.
import API
import System
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct MasterWorkerTests {
    @Test func `masters are nodes that run only pods which tolerate them`() async throws {
        let cluster = try TestCluster()
        do {
            try cluster.tern("up", "--master-workers", timeoutSeconds: 180)
            try await checkNodes(cluster)
            try await checkPods(cluster)
            try checkDirectories(cluster)
        } catch { Issue.record("\(error)") }
        try cluster.remove()
    }

    private func checkNodes(_ cluster: TestCluster) async throws {
        try await cluster.eventually("the masters' role") {
            let nodes = try cluster.kubectl("get", "nodes", "--no-headers").split(separator: "\n")
            return nodes.count == 5 && nodes.count { $0.contains("control-plane") } == 3
        }
        for name in ["m1", "m2", "m3"] {
            let taints = try cluster.json("node", name)["spec", "taints"]?.elements ?? []
            #expect(taints.contains { $0["key"] == "node-role.kubernetes.io/control-plane" })
        }
    }

    private func checkPods(_ cluster: TestCluster) async throws {
        try Files.write(Self.everywhere, to: "\(cluster.folder)/everywhere.yaml")
        try cluster.kubectl("apply", "-f", "everywhere.yaml")
        try cluster.kubectl("create", "deployment", "usual", "--image=tern.local/web:1", "--replicas=6")
        try cluster.kubectl("rollout", "status", "daemonset/everywhere", "--timeout=90s")
        try cluster.kubectl("rollout", "status", "deployment/usual", "--timeout=90s")
        #expect(try places(cluster, "everywhere") == ["m1", "m2", "m3", "w1", "w2"])
        #expect(try Set(places(cluster, "usual")).isSubset(of: ["w1", "w2"]))
        // A master's restart leaves its containers alone.
        try cluster.tern("restart", "m1")
        try cluster.kubectl("wait", "--for=condition=Ready", "node/m1", "--timeout=60s")
        let restarts = try cluster.kubectl(
            "get", "pods", "-l", "app=everywhere", "-o", "jsonpath={.items[*].status.containerStatuses[*].restartCount}"
        )
        #expect(restarts == "0 0 0 0 0")
    }

    /// Velero's node agent does not start without them.
    private func checkDirectories(_ cluster: TestCluster) throws {
        let pods = try cluster.json("pods", "-A", "--field-selector=spec.nodeName=m2")["items"]?.elements ?? []
        let names = pods.map { $0.annotations["kubernetes.io/config.mirror"] ?? $0.uid }
        let listing = try cluster.tern("host", "m2", "--", "ls", "/var/lib/kubelet/pods")
        #expect(names.count > 4)
        #expect(Set(names).subtracting(listing.split(separator: "\n").map(String.init)) == [])
    }

    private func places(_ cluster: TestCluster, _ app: String) throws -> [String] {
        (try cluster.json("pods", "-l", "app=\(app)")["items"]?.elements ?? [])
            .compactMap { $0["spec", "nodeName"]?.string }.sorted()
    }

    private static let everywhere = """
        apiVersion: apps/v1
        kind: DaemonSet
        metadata: {name: everywhere}
        spec:
          selector: {matchLabels: {app: everywhere}}
          template:
            metadata: {labels: {app: everywhere}}
            spec:
              tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists, effect: NoSchedule}]
              containers: [{name: web, image: "tern.local/web:1"}]
        """
}
