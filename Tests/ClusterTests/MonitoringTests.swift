// The metrics that kube-prometheus' rules and dashboards use, on the pages where it looks for them. The list says which
// ones Tern does not have, and why.
import API
import Foundation
import TestSupport
import Testing

extension ClusterTests {
    private struct Wanted {
        var name: String
        var page: String
        var note: String
    }

    private static func wanted() throws -> [Wanted] {
        let path = #filePath.split(separator: "/").dropLast(2).reduce("") { "\($0)/\($1)" }
        let text = try String(contentsOfFile: "\(path)/Data/Golden/metrics/kube-prometheus.tsv", encoding: .utf8)
        return text.split(separator: "\n").filter { !$0.hasPrefix("#") }.map { line in
            let cells = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            return Wanted(name: cells[0], page: cells[2], note: cells.count > 3 ? cells[3] : "")
        }
    }

    /// A pod with a claim for storage; returns its node.
    private func startClaimingPod(_ cluster: TestCluster) throws -> String {
        let objects = """
            apiVersion: v1
            kind: PersistentVolumeClaim
            metadata: {name: figures}
            spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Mi}}}
            ---
            apiVersion: v1
            kind: Pod
            metadata: {name: figures}
            spec:
              terminationGracePeriodSeconds: 0
              containers:
              - {name: c, image: "tern.local/tools:1", command: [sleep, "3600"], volumeMounts: [{name: v, mountPath: /v}]}
              volumes: [{name: v, persistentVolumeClaim: {claimName: figures}}]
            """
        try objects.write(toFile: "\(cluster.folder)/figures.yaml", atomically: true, encoding: .utf8)
        try cluster.kubectl("apply", "-f", "figures.yaml")
        try cluster.kubectl("wait", "--for=condition=Ready", "--timeout=120s", "pod/figures")
        return try cluster.kubectl("get", "pod", "figures", "-o", "jsonpath={.spec.nodeName}")
    }

    @Test func `each metric of kube-prometheus' rules is on its page, or is left out for a reason`() async throws {
        let cluster = try cluster()
        let packaging = #filePath.split(separator: "/").dropLast(3).reduce("") { "\($0)/\($1)" } + "/packaging"
        try cluster.kubectl("apply", "-f", "\(packaging)/monitoring/prometheus-access.yaml")
        let token = try cluster.kubectl("create", "token", "prometheus", "-n", "kube-system")
            .filter { !$0.isWhitespace }
        let home = try startClaimingPod(cluster)
        func component(_ port: Int, _ path: String) throws -> String {
            // Only the leading master has decided about pods.
            try (11...13).map { host in
                try cluster.shell(
                    """
                    ip netns exec tern-\(cluster.hash)-w2 curl -sk --max-time 20 -H 'authorization: Bearer \(token)' \
                    https://10.89.0.\(host):\(port)\(path)
                    """)
            }.joined()
        }
        let target = #"{"targets":["10.89.0.21:10250"],"labels":{"node":"w1"}}"#
        #expect(try component(6443, "/tern/targets").components(separatedBy: target).count == 4)
        let node = "/api/v1/nodes/\(home)/proxy/metrics"
        let pages = [
            "master": try cluster.kubectl("get", "--raw", "/metrics"),
            "kubelet": try cluster.kubectl("get", "--raw", node),
            "cadvisor": try cluster.kubectl("get", "--raw", "\(node)/cadvisor"),
            "controllers": try component(10257, "/metrics"), "scheduler": try component(10259, "/metrics"),
            "proxy": try cluster.shell(
                "ip netns exec tern-\(cluster.hash)-w1 curl -s --max-time 20 http://127.0.0.1:10249/metrics")
        ]
        for metric in try Self.wanted() {
            if metric.page == "none" {
                #expect(!metric.note.isEmpty, "\(metric.name)")
            } else if metric.note != "later" {
                let page = try #require(pages[metric.page], "\(metric.name)")
                #expect(page.contains("\n\(metric.name){") || page.contains("\n\(metric.name) "), "\(metric.name)")
            }
        }
        // Another test may have made the kubelet measure shortly before.
        try await eventually("the claim has figures") {
            try cluster.kubectl("get", "--raw", node).contains(
                #"kubelet_volume_stats_capacity_bytes{namespace="default",persistentvolumeclaim="figures"} "#)
        }
        try cluster.kubectl("delete", "--wait=false", "-f", "figures.yaml")
        for page in [
            try cluster.kubectl("get", "--raw", "\(node)/slis"), try component(10257, "/metrics/slis"),
            try component(10259, "/metrics/slis")
        ] { #expect(page.contains("kubernetes_healthcheck{"), "\(page)") }
    }
}
