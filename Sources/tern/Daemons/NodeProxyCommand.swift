// The hidden command with which a worker runs its node proxy.
import ArgumentParser
import Glibc
import Logging
import NIOPosix
import NodeProxy
import NodeSetup
import ProcessLog
import Program
import System

package struct NodeProxyCommand: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: NodeProxyProcesses.command, abstract: "Serve DNS, Services and the API to this node's pods.",
        shouldDisplay: false)
    private static let logBytesMax: Int = 64 << 10

    @Option var dataDir: String
    @Option var settings: String
    @OptionGroup var tls: TLSArguments
    @OptionGroup var log: LogArguments

    package init() {}

    /// The command line for a worker with this configuration.
    static func line(_ worker: WorkerConfiguration, _ tls: TLSArguments, _ log: LogArguments) -> [String] {
        let flags = [
            ("data-dir", worker.dataDirectory), ("settings", worker.nodeProxySettings), ("log-level", log.logLevel),
            ("tls-min-version", tls.tlsMinVersion ?? ""), ("tls-cipher-suites", tls.tlsCipherSuites ?? "")
        ]
        return [executablePath(), NodeProxyProcesses.command] + flags.filter { !$1.isEmpty }.flatMap { ["--\($0)", $1] }
    }

    package func run() async throws {
        let sockets = SocketKeeper.inherited()
        Signals.installHandlers(exitsImmediately: true)
        ProcessMemory.limitMallocArenas()
        try SpareThreads.keep()
        ProcessMemory.startPeriodicTrimming(freeBytesMin: 0)
        var worker = try WorkerConfiguration(nodeProxySettings: settings, dataDirectory: dataDir)
        (worker.tlsRules, worker.log) = (try tls.rules(), LogBuffer(bytesMax: Self.logBytesMax))
        let logger = try log.logger("tern.node-proxy", buffer: worker.log).forComponent(ProxyNode.component)
        // As with the kubelet, the kernel must kill every pod before this process.
        do throws(FileError) { try Files.set("/proc/self/oom_score_adj", "-999") } catch {
            logger.debug("failed to set the node proxy's OOM score: \(error)")
        }
        let proxy = try ProxyNode(
            worker, sockets: sockets, group: MultiThreadedEventLoopGroup(numberOfThreads: 1), logger: logger)
        let task = Task { try await proxy.run() }
        Task {
            await Signals.wait()
            task.cancel()
        }
        do { try await task.value } catch is CancellationError { logger.info("node proxy stopped") }
        try NodeProxyFiles().remove(of: getpid())
        Glibc.exit(0)
    }
}
