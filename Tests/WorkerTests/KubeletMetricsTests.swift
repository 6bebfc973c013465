// A kubelet's own metrics over HTTPS, with a pod that has a claim, on a runtime in memory.
import API
import Health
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
        addPod(["metadata": ["name": "v"], "spec": ["hostPath": ["path": .string(path)]]])
    }

    /// A pod with a claim of 1Mi that is bound to this PersistentVolume.
    func addPod(_ given: JSON) {
        var volume = given
        volume["spec", "claimRef", "uid"] = "claim"
        client.put(
            .persistentVolumeClaims,
            [
                "metadata": ["name": "data", "namespace": "default", "uid": "claim"],
                "spec": ["volumeName": .string(volume.name)],
                "status": ["phase": "Bound", "capacity": ["storage": "1Mi"]]
            ])
        client.put(.persistentVolumes, volume)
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
    @Test(.enabled(if: Abilities.canMakeHosts, "needs root"))
    func `a claim of the class local has its own usage, and its Node lists it above its size`() async throws {
        try await inScratch { root in
            let bench = try MetricsBench(root: root)
            let directory = "\(root)/lib/\(LocalStorage.folder)/pvc-1"
            try Files.makeDirectory(directory)
            try Files.write([UInt8](repeating: 1, count: 3 << 20), to: directory + "/big")
            let used = try DirectoryUsage.measure(directory).bytes
            bench.addPod([
                "metadata": [
                    "name": "pvc-1",
                    "annotations": ["pv.kubernetes.io/provisioned-by": .string(LocalStorage.provisioner)]
                ]
            ])
            let running = Task { try await bench.kubelet.run() }
            let wanted = [("capacity_bytes", 1 << 20), ("available_bytes", 0), ("used_bytes", used), ("inodes_used", 2)]
            try await eventually("the pod runs") {
                bench.client.object(.pods, "default", "web")?["status", "phase"] == "Running"
            }
            try await eventually("the claim has its own figures") {
                let lines = try await bench.page("/metrics").split(separator: "\n")
                return wanted.allSatisfy { name, value in
                    let line = lines.first { $0.hasPrefix("kubelet_volume_stats_\(name){") }
                    return line?.split(separator: " ").last.flatMap { Double($0) } == Double(value)
                }
            }
            try await eventually("the summary has them") {
                let volume = try JSON.parse(Array(try await bench.page("/stats/summary").utf8))["pods"]?[0]?["volume"]?[
                    0]
                return volume?["pvcRef", "name"] == "data" && volume?["usedBytes"]?.int == used
            }
            try await eventually("the Node lists the claim") {
                let node: JSON = try await bench.client.get(.nodes, namespace: nil, name: "n")
                return OverSizeClaim.listed(in: node).map(\.key) == ["default/data"]
            }
            bench.kubelet.stop()
            try await running.value
            await bench.http.shutdown()
            try await bench.group.shutdownGracefully()
            for path in try Files.mountPoints(below: root).reversed() { try Files.unmount(path) }
        }
    }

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
