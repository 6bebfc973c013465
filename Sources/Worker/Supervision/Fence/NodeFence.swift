// Runs fencing in a worker: keeps the guard process alive, and carries the agent's questions to other kubelets.
import API
import Fencing
import Glibc
import Kubelet
import Logging
import NIOCore
import NetHTTP
import NodeSetup
import NodeTrials
import Polling
import System

package struct NodeFence: Sendable {
    private static let pidFile: String = "\(FenceFolder().path)/guard.pid"

    package let gate: FenceGate
    private let command: [String]?
    private let logger: Logger

    /// `command` starts the guard; nil if this worker does not fence.
    package init(node: String, guard command: [String]?, logger: Logger) throws {
        gate = command == nil ? FenceGate() : try FenceGate(node: node, logger: logger)
        (self.command, self.logger) = (command, logger)
    }

    @Sendable package func isCutOff() -> Bool { gate.agent?.isCutOff == true }

    /// Asks the guard to stop the fenced pods and to disarm the watchdog. Returns whether it has ended.
    package static func dismissGuard() -> Bool { endGuard(SIGTERM) }

    /// While the result lives, the guard pauses no pod, so that all can end in order.
    package static func beginStop() throws -> OpenFile? { try FenceFolder().lock(.stopping, LOCK_EX) }

    package static var hasPods: Bool { !Files.names(in: FenceFolder().pods).isEmpty }

    /// Tells the guard that all pods were stopped and unmounted without the worker.
    package static func releasePods() throws {
        for uid in Files.names(in: FenceFolder().pods) { try FenceFolder().update(uid, isReleased: true) }
    }

    private static func endGuard(_ signal: Int32) -> Bool {
        let process: TrackedProcess = TrackedProcess(pidFile: pidFile)
        if let pid = process.pid { kill(pid, signal) }
        return Wait(seconds: 5, every: .milliseconds(5)).blocking { process.pid == nil }
    }

    /// Runs until the task is cancelled. The guard stays.
    package func run(_ client: any ObjectClient, _ http: HTTPClient, _ board: TrialBoard) async {
        guard let agent = gate.agent, let command else { return }
        // After an upgrade the new guard takes over the armed watchdog, and the pods go on.
        // Another device must be disarmed instead, which `SupervisedProcess` asks for.
        if case let process = TrackedProcess(pidFile: Self.pidFile), !process.runs(command), let pid = process.pid,
            ProcessTable.read().entries.first(where: { $0.pid == pid })?.arguments.last == command.last
        {
            _ = Self.endGuard(SIGKILL)
        }
        async let guarding: Void = SupervisedProcess("fencing guard", command, pidFile: Self.pidFile, logger: logger)
            .keepRunning(crashLoopPause: .seconds(10))
        async let trying: Void = GuardTrial(process: TrackedProcess(pidFile: Self.pidFile), board: board).run()
        await agent.run(client) { witness in
            let endpoint: HTTPEndpoint = HTTPEndpoint(host: witness.host, port: witness.port, isSecure: true)
            do {
                let response: HTTPClientResponse = try await http.send(
                    HTTPClientRequest(
                        method: "POST", endpoint: endpoint, target: FenceTerms.vouchPath, timeout: .seconds(2)))
                return response.status == 200 && String(buffer: response.body) == witness.name
            } catch {
                logger.info("fencing: the witness \(witness.name) does not answer: \(error)")
                return false
            }
        }
        await guarding
        await trying
    }
}
