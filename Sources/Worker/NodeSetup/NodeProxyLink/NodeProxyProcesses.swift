// Finds and ends the node proxies of one worker. Beside the present one, replaced ones may still serve connections.
import Glibc
import Logging
import Polling
import System

package struct NodeProxyProcesses: Sendable {
    /// The hidden command of a node proxy.
    package static let command: String = "node-proxy"
    private static let stopMilliseconds: Int = 2000

    private let dataDirectory: String

    package init(dataDirectory: String) { self.dataDirectory = dataDirectory }

    /// The running ones, the oldest first.
    package var all: [pid_t] {
        ProcessTable.read().entries
            .filter { $0.arguments.dropFirst().starts(with: [Self.command, "--data-dir", dataDirectory]) }
            .map { (pid: $0.pid, start: TrackedProcess.startTime(of: $0.pid).flatMap { Int($0) } ?? 0) }
            .sorted { $0.start < $1.start }.map(\.pid)
    }

    /// Ends them all, so that the node's ports are free and other nodes announce the addresses of load balancers.
    package func endAll(_ logger: Logger) {
        let pids = all
        for pid in pids { kill(pid, SIGTERM) }
        func survivors() -> [pid_t] { pids.filter { TrackedProcess.startTime(of: $0) != nil } }
        Wait(.milliseconds(Self.stopMilliseconds), every: .milliseconds(5)).blocking { survivors().isEmpty }
        for pid in survivors() { kill(pid, SIGKILL) }
        SocketKeeper(dataDirectory: dataDirectory, logger: logger).release()
    }
}
