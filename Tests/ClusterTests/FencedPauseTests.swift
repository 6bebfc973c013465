// A fenced pod with an attached disk must acknowledge nothing while its node may be cut off from the disk's replicas.
import API
import System
import TestSupport
import Testing

@Suite(
    .serialized,
    .enabled(if: TestCluster.isPossible, "needs root, the program beside the tests, and a kubectl on PATH"),
    .timeLimit(.minutes(10)))
struct FencedPauseTests {
    private func start(_ name: String, in cluster: TestCluster) throws -> String {
        let probe: JSON = ["httpGet": ["port": 8080], "periodSeconds": 1, "timeoutSeconds": 2, "failureThreshold": 2]
        let container: JSON = [
            "name": "web", "image": "tern.local/web:1", "livenessProbe": probe,
            "startupProbe": ["tcpSocket": ["port": 8080], "periodSeconds": 1, "failureThreshold": 60]
        ]
        let selector: JSON = ["tern.local/fencing": "true", "kubernetes.io/hostname": "w1"]
        let pod: JSON = [
            "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)],
            "spec": ["nodeSelector": selector, "containers": [container]]
        ]
        try Files.write(pod.serialized(), to: "\(cluster.folder)/pod.json")
        try cluster.kubectl("create", "-f", "pod.json")
        try cluster.kubectl("wait", "pod/\(name)", "--for=condition=Ready", "--timeout=90s")
        return try cluster.json("pod", name)["status", "podIP"]?.string ?? ""
    }

    @Test func `a cut-off worker pauses a pod with a disk, and resumes it without a restart`() async throws {
        let cluster = try TestCluster()
        do {
            try cluster.tern("up", "--masters", "1", "--worker-options", "--fencing-watchdog none", timeoutSeconds: 180)
            let (withDisk, without) = (try start("with-disk", in: cluster), try start("without", in: cluster))
            // The guard knows a raw disk by this directory.
            let uid = try cluster.json("pod", "with-disk").uid
            try cluster.tern("host", "w1", "--", "mkdir", "/var/lib/kubelet/pods/\(uid)/volumeDevices")
            try await cluster.eventually("w1 has a witness") {
                try cluster.json("lease", "w1", "-n", "kube-node-lease").annotations["tern.local/witnesses"] == "w2"
            }
            func answers(_ address: String) throws -> Bool {
                let request = "curl -s -m 2 http://\(address):8080; true"
                return try cluster.tern("host", "w1", "--", "sh", "-c", request).contains("version 1")
            }
            try cluster.tern("isolate", "w1")
            try await cluster.eventually("the pod with a disk is silent") { try !answers(withDisk) }
            #expect(try answers(without), "the permit has ended, so both pods were killed")
            #expect(try !answers(withDisk))
            try cluster.tern("heal")
            try await cluster.eventually("the pod answers again") { try answers(withDisk) }
            let restarts = "jsonpath={.items[*].status.containerStatuses[*].restartCount}"
            #expect(try cluster.kubectl("get", "pods", "-o", restarts) == "0 0")
        } catch { Issue.record("\(error)") }
        try cluster.remove()
    }
}
