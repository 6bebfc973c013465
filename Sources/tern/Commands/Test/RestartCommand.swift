// `tern restart`: gracefully restarts `tern` on a host of the development cluster, like `systemctl restart` on a real
// machine. The host's pid 1 starts it again, with whatever binary is installed by then.
import API
import APIClient
import ArgumentParser
import Glibc
import NetHTTP
import System

struct RestartCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "restart",
        abstract: "Stop the program of a host gracefully and start it again; returns when the host is ready.",
        discussion: "Containers keep running. If the binary was replaced, the new version starts.")
    @OptionGroup var host: HostArgument
    @Option(help: "How long to wait until the host is ready: 2m, or seconds.")
    var timeout = DurationArgument(seconds: 60)

    func run() async throws {
        let process = try host.process()
        guard let oldPid = process.programPid else { throw CommandFailure("\(process.host.name) does not run") }
        try process.layout.enterNetwork()
        let deadline = monotonicMilliseconds() + timeout.seconds * 1000
        let restartedAt = NodeReadiness.now
        guard kill(oldPid, SIGTERM) == 0 else { throw CommandFailure("\(process.host.name) cannot be stopped") }
        // A frozen program would never act on the signal.
        if process.isFrozen { try process.setFrozen(false) }
        var newPid: pid_t?
        while newPid == nil {
            guard monotonicMilliseconds() < deadline else {
                throw CommandFailure("\(process.host.name) did not restart in time; see \(logPath(process))")
            }
            try await Task.sleep(for: .milliseconds(20))
            if let pid = process.programPid, pid != oldPid { newPid = pid }
        }
        // A worker's readiness is read from any master. A master is asked directly.
        let connection =
            process.host.role == .worker
            ? try process.layout.connectToMasters()
            : try ClusterAccess(
                identity: process.layout.pki, servers: ["\(process.host.address.bracketed):\(process.layout.apiPort)"]
            ).open()
        let processStartedAt = newPid.flatMap { NodeReadiness.startTime(of: $0) } ?? restartedAt
        var lastError = ""
        while monotonicMilliseconds() < deadline {
            do {
                if try await isReady(
                    process.host, connection.client, since: restartedAt, processStartedAt: processStartedAt)
                {
                    return await connection.client.shutdown()
                }
            } catch { lastError = ": \(error)" }
            try await Task.sleep(for: .milliseconds(50))
        }
        throw CommandFailure("\(process.host.name) is not ready again\(lastError); see \(logPath(process))")
    }

    private func logPath(_ process: HostProcess) -> String { process.layout.log(process.host.name) }

    /// A master is ready when `/readyz` succeeds. A worker must have reported Ready since `processStartedAt`, and
    /// been heard since `restartedAt`, so that reports of the old process do not count.
    private func isReady(
        _ host: Host, _ client: RESTClient, since restartedAt: WallTime, processStartedAt: WallTime
    ) async throws -> Bool {
        guard host.role == .worker else { return try await client.raw("GET", "/readyz").status == 200 }
        let node = try await client.get(.nodes, namespace: nil, name: host.name)
        let reports: [Double] = try await client.reportTimes(of: host.name)
        return NodeReadiness.isReady(node, reports: reports, since: restartedAt, processStartedAt: processStartedAt)
    }
}
