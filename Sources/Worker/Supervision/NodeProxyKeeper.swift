// Keeps a node proxy running for the worker (decision 0081). It adopts one that fits, starts a successor for one with
// another program or other settings, and starts one again that has ended or stands still.
import API
import Glibc
import Logging
import NodeSetup
import Polling
import ProcessLog
import System

package actor NodeProxyKeeper {
    private static let interval: Duration = .milliseconds(500)
    /// Beyond this number of replaced node proxies, the oldest loses its connections.
    private static let replacedMax: Int = 3

    private let configuration: WorkerConfiguration
    private let link: NodeProxyLink
    private let keeper: SocketKeeper
    private let logger: Logger
    /// The worker's copies keep the ports open when the node proxy crashes.
    private var sockets: [ListenEndpoint: Int32] = [:]
    /// The processes that this worker has started, and must reap.
    private var children: [pid_t] = []
    private var pid: pid_t?
    private var pulse: NodeProxyPulse = NodeProxyPulse()
    private var copiedLogLines: Int64 = 0

    package init(_ configuration: WorkerConfiguration, link: NodeProxyLink, logger: Logger) {
        (self.configuration, self.link, self.logger) = (configuration, link, logger)
        keeper = SocketKeeper(dataDirectory: configuration.dataDirectory, logger: logger)
    }

    /// Returns when a node proxy reports, or after some seconds. Throws if a port is taken.
    package func start() async throws {
        sockets = try keeper.open(
            configuration.apiEndpoints() + configuration.dnsEndpoints(.udp) + configuration.dnsEndpoints(.tcp),
            optional: configuration.tunnelEndpoints())
        if keeper.holder.runs(configuration.nodeProxyCommand) { pid = keeper.holder.pid } else { try launch() }
        for _ in 0..<500 {
            if let pid, let report = try link.files.report(of: pid) { return link.note(report) }
            try await Task.sleep(for: .milliseconds(10))
        }
    }

    /// Runs until the task is cancelled, and leaves the node proxy running. `giveOrders` is called before each look.
    package func run(giveOrders: @Sendable (inout NodeProxyOrders) -> Void) async {
        await Periodic(every: Self.interval).run {
            link.order(giveOrders)
            try look()
        } onNewFailure: {
            logger.error("the node proxy cannot be kept running: \($0)")
        }
    }

    private func look() throws {
        children.removeAll(where: Subprocess.hasEnded)
        guard let pid, kill(pid, 0) == 0, !pulse.isLate || !keeper.holder.isGone else {
            if pid.take() != nil { logger.warning("the node proxy has ended and is started again") }
            link.note(nil)
            return try launch()
        }
        let report = try link.files.report(of: pid)
        let isNew: Bool = report?.writtenAt != link.report?.writtenAt
        link.note(report)
        if let report, report.logLines > copiedLogLines { try copyLog(of: pid) }
        guard try pulse.look(hasReport: report != nil, isNew: isNew, requireRoom: link.files.requireRoom) else {
            return
        }
        logger.error("the node proxy stands still and is killed")
        keeper.release()
    }

    private func launch() throws {
        let running = NodeProxyProcesses(dataDirectory: configuration.dataDirectory).all
        for ended in link.files.reporters where !running.contains(ended) { try link.files.remove(of: ended) }
        let child = try keeper.startHolder(configuration.nodeProxyCommand, sockets)
        children.append(child)
        (pid, pulse, copiedLogLines) = (child, NodeProxyPulse(), 0)
        // A node proxy retires by itself when it sees its successor.
        for oldest in running.dropLast(Self.replacedMax) { kill(oldest, SIGKILL) }
    }

    /// `kubectl logs` shows the node proxy's lines for the pod `kube-proxy`.
    private func copyLog(of pid: pid_t) throws {
        for line in try link.files.log(of: pid) {
            guard let number = line[0]?.int, number >= copiedLogLines else { continue }
            configuration.log.append(
                ProcessLog.LogLine(component: "kube-proxy", time: line[1]?.int ?? 0, text: line[2]?.string ?? ""))
            copiedLogLines = number + 1
        }
    }
}
