// A kubelet's own metrics over HTTPS, with a pod that has a claim, on a runtime in memory.
import API
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import NodeHost
import Pods
import System
import TestSupport
import Testing

private struct MetricsBench {
    let client = MemoryClient()
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let port = FreePort.take()
    let kubelet: Kubelet
    let http: HTTPClient

    init(root: String) throws {
        let authority = try CertificateAuthority.make(commonName: "kubernetes-ca")
        let serving = try authority.issue(
            CertificateSpec(commonName: "node", ipAddresses: ["127.0.0.1"], usages: [.server]))
        let master = try authority.issue(
            CertificateSpec(commonName: "master", organizations: ["system:masters"], usages: [.client]))
        var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
        configuration.rootDirectory = root + "/lib"
        configuration.podLogsDirectory = root + "/pods"
        configuration.containerLogsDirectory = root + "/containers"
        configuration.makesPodCgroups = false
        configuration.listenHost = "127.0.0.1"
        configuration.port = port
        configuration.serverTLS = try ServerTLS(identity: TLSIdentity(serving), clientCAPEM: authority.certificatePEM)
        kubelet = try Kubelet(
            configuration: configuration, client: client, runtime: ActingRuntime(), group: group,
            logger: Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
        let tls = try ClientTLS(trustRootsPEM: authority.certificatePEM, identity: TLSIdentity(master))
        http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group)
    }

    func page(_ path: String) async throws -> String {
        let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: true)
        let answer = try await http.send(HTTPClientRequest(method: "GET", endpoint: endpoint, target: path))
        return String(buffer: answer.body)
    }

    /// A bound claim whose volume is a directory of this machine, and a pod that uses it.
    func addPod(volume path: String) {
        client.put(
            .persistentVolumeClaims,
            [
                "metadata": ["name": "data", "namespace": "default", "uid": "claim"], "spec": ["volumeName": "v"],
                "status": ["phase": "Bound"]
            ])
        client.put(
            .persistentVolumes,
            ["metadata": ["name": "v"], "spec": ["claimRef": ["uid": "claim"], "hostPath": ["path": .string(path)]]])
        var pod = testPod([
            "nodeName": "n",
            "containers": [["name": "c", "image": "i", "volumeMounts": [["name": "d", "mountPath": "/d"]]]],
            "volumes": [["name": "d", "persistentVolumeClaim": ["claimName": "data"]]]
        ])
        pod["status"] = ["phase": "Pending"]
        client.put(.pods, pod)
    }
}

@Suite(.timeLimit(.minutes(2))) struct KubeletMetricsTests {
    @Test func `the volume of a claim, the start of a pod and the kubelet's health have their figures`() async throws {
        try await inScratch { root in
            let bench = try MetricsBench(root: root)
            bench.addPod(volume: root)
            let running = Task { try await bench.kubelet.run() }
            let claim = #"{namespace="default",persistentvolumeclaim="data"} "#
            let wanted =
                ["capacity_bytes", "available_bytes", "used_bytes", "inodes", "inodes_free", "inodes_used"]
                .map { "\nkubelet_volume_stats_\($0)\(claim)" } + [
                    #"kubelet_pod_worker_duration_seconds_count{operation_type="create"}"#,
                    "kubelet_pleg_relist_duration_seconds_count", "kubelet_pleg_relist_interval_seconds_count",
                    #"plugin_name="kubernetes.io/persistentvolumeclaim",state="actual_state_of_world"} 1"#,
                    "storage_operation_duration_seconds_count", "kubernetes_build_info{"
                ]
            // The figures of claims are a few seconds old: the first look must find the pod.
            try await eventually("the pod runs") {
                bench.client.object(.pods, "default", "web")?["status", "phase"] == "Running"
            }
            try await eventually("every figure is there") {
                let page = try await bench.page("/metrics")
                return wanted.allSatisfy(page.contains)
            }
            #expect(try await bench.page("/metrics/slis").contains(#"healthcheck{name="syncloop",type="healthz"} 1"#))
            bench.kubelet.stop()
            try await running.value
            await bench.http.shutdown()
            try await bench.group.shutdownGracefully()
        }
    }
}
