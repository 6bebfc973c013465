// The name under which a second profile of the scheduler reports.
import API
import APIServer
import Scheduler
import Testing

@Suite struct ProfileEventTests {
    @Test func `a pod's events come from the profile that it names`() async throws {
        let file: JSON = [
            "kind": "KubeSchedulerConfiguration", "apiVersion": "kubescheduler.config.k8s.io/v1",
            "profiles": [["schedulerName": "default-scheduler"], ["schedulerName": "packer"]]
        ]
        let cluster = try await LoopsCluster(profiles: try SchedulerConfiguration(file: file))
        do { try await walk(cluster) } catch { Issue.record(error) }
        await cluster.stop()
    }

    private func walk(_ cluster: LoopsCluster) async throws {
        try await cluster.join("w1")
        try await cluster.wait("the default account") {
            try await cluster.client.get(.serviceAccounts, namespace: "default", name: "default")
        }
        for name in ["default-scheduler", "packer"] {
            let spec: JSON = ["containers": [["name": "c", "image": "i"]], "schedulerName": .string(name)]
            let pod: JSON = ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)], "spec": spec]
            _ = try await cluster.make(.pods, pod)
            try await cluster.until("\(name) reports the binding") {
                try await cluster.client.list(.events, namespace: "default", ListOptions()).items.contains {
                    $0["reason"] == "Scheduled" && $0["involvedObject", "name"]?.string == name
                        && $0["reportingComponent"]?.string == name
                }
            }
        }
    }
}
