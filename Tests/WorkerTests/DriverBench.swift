// A CSI driver with one claim, and kubelets that share their directories, for the tests of drivers' volumes.
import API
import Glibc
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetGRPC
import NodeHost
import PodStorage
import Pods
import System
import TestSupport
import Testing

private let driverClass = GroupVersionResource("storage.k8s.io", "v1", "csidrivers")

/// One life of a kubelet.
struct KubeletLife {
    let executor: PodExecutor
    private let prober: ProbeExecutor
    private let registry: Task<Void, Never>

    init(root: String, client: MemoryClient, group: MultiThreadedEventLoopGroup) throws {
        var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
        configuration.rootDirectory = root + "/lib"
        configuration.podLogsDirectory = root + "/logs"
        configuration.containerLogsDirectory = root + "/containers"
        configuration.makesPodCgroups = false
        let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
        let runtime = ActingRuntime()
        prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
        let executor = PodExecutor(
            configuration: configuration, machine: MachineFacts(), runtime: runtime, client: client, prober: prober,
            logger: logger)
        self.executor = executor
        executor.driverVolumes.restore()
        registry = Task { await executor.drivers.run() }
    }

    func run(_ action: PodAction, _ pod: JSON, isPaused: Bool = false) async -> PodOutcome {
        await executor.run(
            action,
            PodContext(
                pod: pod, spec: PodSpec(pod), ips: [], status: [:], sandbox: nil, containerIDs: [:], isRemoval: false,
                isPaused: isPaused))
    }

    /// Ends without a word to the driver.
    func kill() async {
        registry.cancel()
        await registry.value
        await prober.shutdown()
    }
}

struct DriverBench {
    let root: String
    let client = MemoryClient()
    let driver: FolderDriver
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)

    /// `spec`: of the CSIDriver.
    static func with(_ spec: JSON, _ body: (DriverBench) async throws -> Void) async throws {
        try await inScratch { root in
            let bench = DriverBench(root: root, driver: FolderDriver(directory: root + "/driver"))
            bench.fill(spec)
            try Files.makeDirectory(root + "/driver")
            defer {
                do {
                    for path in try Files.mountPoints(below: root).reversed() { try Files.unmount(path) }
                } catch { Issue.record("\(error)") }
            }
            try await bench.driver.serve(registry: root + "/lib/plugins_registry", bench.group) {
                try await body(bench)
            }
            try await bench.group.shutdownGracefully()
        }
    }

    private func fill(_ spec: JSON) {
        client.put(.nodes, ["metadata": ["name": "n", "uid": "uid-n"]])
        client.put(driverClass, ["metadata": ["name": .string(FolderDriver.name)], "spec": spec])
        client.put(.secrets, ["metadata": ["name": "s", "namespace": "kube-system"], "data": ["key": "b3Blbg=="]])
        client.put(
            .persistentVolumeClaims,
            [
                "metadata": ["name": "c", "namespace": "default", "uid": "uid-c"], "spec": ["volumeName": "pv"],
                "status": ["phase": "Bound", "capacity": ["storage": "1Gi"]]
            ])
        client.put(
            .persistentVolumes,
            [
                "metadata": ["name": "pv"],
                "spec": [
                    "claimRef": ["uid": "uid-c"], "capacity": ["storage": "1Gi"], "accessModes": ["ReadWriteOnce"],
                    "csi": [
                        "driver": .string(FolderDriver.name), "volumeHandle": "v-1", "fsType": "ext4",
                        "volumeAttributes": ["speed": "high"],
                        "nodePublishSecretRef": ["name": "s", "namespace": "kube-system"]
                    ]
                ]
            ])
    }

    /// A kubelet with which the driver has registered.
    func kubelet() async throws -> KubeletLife {
        let life = try KubeletLife(root: root, client: client, group: group)
        try await eventually("the driver is registered") {
            !life.executor.drivers.names.isEmpty && driver.registration == "true"
        }
        return life
    }

    func path(_ uid: String, _ volume: String = "pv") -> String {
        "\(root)/lib/pods/\(uid)/volumes/kubernetes.io~csi/\(volume)/mount"
    }
    func mounts() throws -> [String] { try Files.mountPoints(below: root) }
}
