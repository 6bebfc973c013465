// A worker as an operator of other clusters sets it up: the file of a kubelet, a cloud controller, a runtime for a
// RuntimeClass. It stands beside a master, so that no other test meets its settings.
import API
import NodeSetup
import System
import Testing

extension ClusterTests {
    private static let file = """
        apiVersion: kubelet.config.k8s.io/v1beta1
        kind: KubeletConfiguration
        maxPods: 50
        containerLogMaxSize: 20Mi
        systemReserved: {cpu: 100m, memory: 64Mi}
        podsPerCore: 5
        imageMaximumGCAge: 168h
        crashLoopBackOff: {maxContainerRestartPeriod: 1m}
        """

    @Test func `a worker takes a kubelet's file, and what others write into its Node stays`() async throws {
        let cluster = try cluster()
        let folder = "\(cluster.folder)/s1"
        try Files.makeDirectory("\(folder)/containerd/conf.d")
        try Files.write(Self.file, to: "\(folder)/kubelet.yaml")
        try Files.write("#!/bin/sh\ntouch \(folder)/used\nexec runc \"$@\"\n", to: "\(folder)/runc", mode: 0o755)
        let runtime = """
            [plugins."io.containerd.grpc.v1.cri".containerd.runtimes.other]
              runtime_type = "io.containerd.runc.v2"
              options = {BinaryName = "\(folder)/runc"}
            """
        try Files.write(runtime, to: "\(folder)/containerd/conf.d/other.toml")
        let flags = """
            --name s1 --data-dir \(folder) --identity-dir \(cluster.folder)/.tern/pki --masters 10.89.0.11:6443 \
            --node-ip 10.89.0.13 --cloud-provider external --node-labels disk=fast --config \(folder)/kubelet.yaml \
            --max-pods 40 --eviction-hard 'memory.available<10Mi'
            """
        let command = "echo $$ > \(folder)/pid; exec \(cluster.binary) worker \(flags)"
        _ = try cluster.launch([cluster.binary, "host", "m3", "--", "sh", "-c", command], log: "s1")
        do {
            try await checkNode(cluster)
            try await checkEdits(cluster)
            try await checkRuntime(cluster)
            #expect(Files.exists("\(folder)/used"))
        } catch { Issue.record(error) }
        try cluster.kubectl("delete", "runtimeclass", "other", "--ignore-not-found")
        try cluster.kubectl("delete", "pod", "other", "--ignore-not-found", "--timeout=60s")
        let end = "p=$(cat \(folder)/pid); kill $p; while kill -0 $p 2> /dev/null; do sleep 0.1; done"
        try cluster.tern("host", "m3", "--", "sh", "-c", end)
        try cluster.kubectl("delete", "node", "s1", "--ignore-not-found")
    }

    private func checkNode(_ cluster: TestCluster) async throws {
        try await cluster.eventually("the node is ready") {
            try Self.condition(cluster.json("node", "s1"), "Ready")?["status"] == "True"
        }
        let node = try cluster.json("node", "s1")
        #expect(node.labels["disk"] == "fast")
        #expect(node["status", "capacity", "pods"] == "40", "the flag wins")
        // The cloud controller of the masters initialises nodes that wait for it.
        try await cluster.eventually("the cloud controller takes the node in") {
            try cluster.json("node", "s1")["spec", "providerID"] == "static://s1"
        }
        #expect(node.annotations["alpha.kubernetes.io/provided-node-ip"] == "10.89.0.13")
        let shown = try cluster.kubectl("get", "--raw", "/api/v1/nodes/s1/proxy/configz")
        let settings = try JSON.parse(shown)["kubeletconfig"]
        #expect(settings?["containerLogMaxSize"] == "20Mi")
        #expect(settings?["imageMaximumGCAge"] == "604800s")
        #expect(settings?["crashLoopBackOff", "maxContainerRestartPeriod"] == "60s")
        #expect(settings?["systemReserved"] == ["cpu": "100m", "memory": "64Mi"])
        #expect(try cluster.tern("host", "m3", "--", "curl", "-s", "http://127.0.0.1:10248/healthz") == "ok")
        #expect(try Files.text("\(cluster.folder)/.tern/log/s1.log").contains("without effect here: podsPerCore\n"))
    }

    private func checkEdits(_ cluster: TestCluster) async throws {
        let addresses = """
            [{"type": "InternalIP", "address": "10.89.0.13"}, {"type": "ExternalIP", "address": "203.0.113.7"}]
            """
        func patch(_ status: String) throws {
            try cluster.kubectl(
                "patch", "node", "s1", "--subresource=status", "--type=merge", "-p", "{\"status\": \(status)}")
        }
        try patch("{\"addresses\": \(addresses)}")
        try patch("{\"capacity\": {\"example.com/dongle\": \"4\"}}")
        try await cluster.eventually("pods can request the resource") {
            try cluster.json("node", "s1")["status", "allocatable", "example.com/dongle"] == "4"
        }
        #expect(try cluster.json("node", "s1")["status", "addresses"] == JSON.parse(addresses))
    }

    private func checkRuntime(_ cluster: TestCluster) async throws {
        let manifest = """
            apiVersion: node.k8s.io/v1
            kind: RuntimeClass
            metadata: {name: other}
            handler: other
            ---
            apiVersion: v1
            kind: Pod
            metadata: {name: other}
            spec:
              runtimeClassName: other
              nodeName: s1
              terminationGracePeriodSeconds: 1
              containers: [{name: c, image: "\(PauseImage.reference)", imagePullPolicy: Never}]
            """
        try Files.write(manifest, to: "\(cluster.folder)/other.yaml")
        try cluster.kubectl("apply", "-f", "other.yaml")
        try cluster.kubectl("wait", "--for=condition=Ready", "pod/other", "--timeout=60s")
    }
}
