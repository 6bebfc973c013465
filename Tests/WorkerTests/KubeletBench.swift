// A whole kubelet on a real container runtime, fed through an API in memory.
import API
import CRI
import Glibc
import Kubelet
import Logging
import NIOPosix
import NodeHost
import Pods
import System
import TestSupport
import Testing

/// One kubelet on the private runtime, with its directories in a place of its own.
final class KubeletBench: Sendable {
    let client = MemoryClient()
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let root: String
    let nodeName: String
    let kubelet: Kubelet
    let runtime: RuntimeClient

    /// `socket`: of the runtime, as a URL.
    init(
        _ nodeName: String, socket: String, root: String = "/tmp/tern-kubelet-test",
        _ change: (inout KubeletConfiguration) -> Void = { _ in }
    ) throws {
        self.root = root
        self.nodeName = nodeName
        var configuration = KubeletConfiguration(nodeName: nodeName, nodeIPs: ["127.0.0.1"])
        configuration.rootDirectory = root + "/lib"
        configuration.podLogsDirectory = root + "/pods"
        configuration.containerLogsDirectory = root + "/containers"
        configuration.cgroupRoot = "/tern-kubelet-test"
        let group = group
        runtime = RuntimeClient.connect(endpoint: socket, group: group).client
        configuration.runtimeEndpoint = socket
        change(&configuration)
        var logger = Logger(label: "kubelet")
        logger.logLevel = getenv("TERN_TEST_LOG") == nil ? .warning : .debug
        kubelet = try Kubelet(
            configuration: configuration, client: client, runtime: runtime, group: group, logger: logger)
        client.put(
            .services,
            [
                "metadata": ["name": "kubernetes", "namespace": "default"],
                "spec": ["clusterIP": "10.96.0.1", "ports": [["name": "https", "port": 443, "protocol": "TCP"]]]
            ])
    }

    func pod(_ name: String, _ spec: JSON) -> JSON {
        var spec = spec
        spec["nodeName"] = .string(nodeName)
        return [
            "apiVersion": "v1", "kind": "Pod",
            "metadata": [
                "name": .string(name), "namespace": "default", "uid": .string("uid-\(name)"),
                "labels": ["app": .string(name)]
            ], "spec": spec,
            "status": ["phase": "Pending"]
        ]
    }

    /// The pod's status, once it is as wanted.
    func wait(
        _ name: String, file: String = #fileID, line: Int = #line, _ isWanted: (JSON) -> Bool
    ) async throws -> JSON {
        func status() -> JSON? { client.object(.pods, "default", name).map { $0["status"] ?? [:] } }
        return try await eventualValue(
            "\(name) is as wanted, not \(status()?.text ?? "gone")", file: file, line: line
        ) { status().flatMap { isWanted($0) ? .some($0) : .none } }
    }

    func waitGone(_ name: String) async throws {
        try await eventually("\(name) is gone") { client.object(.pods, "default", name) == nil }
    }

    func delete(_ name: String, grace: Int64) {
        guard var pod = client.object(.pods, "default", name) else { return }
        pod["metadata", "deletionTimestamp"] = .string(TimeText.text(Clock.now() + .seconds(grace)))
        pod["metadata", "deletionGracePeriodSeconds"] = .int(grace)
        client.put(.pods, pod)
    }

    func exec(_ status: JSON, _ command: String...) async throws -> String {
        let id = (status["containerStatuses"]?[0]?["containerID"]?.string ?? "").split(separator: "://").last
        let result = try await runtime.execSync(String(id ?? ""), command: command, timeoutSeconds: 5)
        return String(decoding: result.stdout + result.stderr, as: UTF8.self)
    }

    /// Deletes every pod and waits until nothing of this bench is left.
    func clean() async throws {
        for pod in client.all(.pods) { delete(pod.name, grace: 0) }
        for pod in client.all(.pods) { try await waitGone(pod.name) }
    }
}

func running(_ status: JSON) -> Bool { status["phase"] == "Running" }
