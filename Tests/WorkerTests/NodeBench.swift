// A kubelet's loop over a runtime in memory, with the pods that a test tells it.
import API
import CRI
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NodeHost
import Pods

struct NodeBench {
    let executor: PodExecutor
    let loop: KubeletLoop
    let client: MemoryClient
    let logger: Logger

    static func with(
        _ runtime: any ContainerRuntime, _ change: (inout KubeletConfiguration) -> Void = { _ in },
        _ body: (NodeBench) async throws -> Void
    ) async throws {
        try await inScratch { root in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
            var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
            configuration.rootDirectory = root + "/lib"
            configuration.podLogsDirectory = root + "/pods"
            configuration.containerLogsDirectory = root + "/containers"
            configuration.makesPodCgroups = false
            change(&configuration)
            let client = MemoryClient()
            let prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
            let executor = PodExecutor(
                configuration: configuration, machine: MachineFacts(), runtime: runtime, client: client,
                prober: prober, logger: logger)
            let loop = KubeletLoop(executor: executor, relistEvery: .seconds(1), logger: logger)
            let running = Task { await loop.run() }
            try await body(NodeBench(executor: executor, loop: loop, client: client, logger: logger))
            loop.stop()
            await running.value
            await prober.shutdown()
            try await group.shutdownGracefully()
        }
    }
}
