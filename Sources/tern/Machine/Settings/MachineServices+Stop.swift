// Ends everything of the cluster on this machine, its containers too. `systemctl stop tern-worker` leaves
// them running, so that a new version of the worker finds them. The package runs this before it is removed.
import Dispatch
import Logging
import NodeSetup
import Operations
import PodStorage
import Program
import Supervision
import System

extension MachineServices {
    /// `graceSeconds` is the time that containers have between SIGTERM and SIGKILL.
    package func stopEverything(graceSeconds: Int = 10) throws {
        try requireRoot("to stop services and containers")
        if Self.hasSystemd {
            for role in [ServiceFlags.Role.worker, .master] {
                let unit = Self.unit(role)
                // A service that starts, or fails again and again, is "activating".
                guard try !["inactive", "failed"].contains(state(role)) else { continue }
                try Subprocess.run(["systemctl", "stop", unit])
                printLine("stopped \(unit)")
            }
        }
        guard let settings = try settings(.worker)?.withKubeletFile() else { return }
        let directory = settings["--data-dir"] ?? "\(dataDir)/worker"
        if let runningWorker = WorkerTeardown.runningWorker(directory) {
            throw CommandFailure("the worker still runs as process \(runningWorker): stop it first")
        }
        if let runtime = settings["--container-runtime-endpoint"] {
            NodeProxyProcesses(dataDirectory: directory).endAll(Logger(label: "tern.stop"))
            try dismissGuard()
            try WorkerTeardown.unmountPersistentVolumes()
            try NodeFence.releasePods()
            return printLine("the containers go on in \(runtime): stop them there")
        }
        // The addresses of the Services `kubernetes` and `kube-dns`, which the worker has added to this machine.
        let addresses = [settings["--service-address"] ?? "10.96.0.1", settings["--cluster-dns"] ?? "10.96.0.10"]
            .flatMap { $0.split(separator: ",").map(String.init) }
        // The permit of fenced pods ends 20 s after the worker.
        let seconds: Int = NodeFence.hasPods ? min(graceSeconds, 10) : graceSeconds
        if seconds < graceSeconds { printLine("containers get only \(seconds) s, because fenced pods run here") }
        let stop: OpenFile? = NodeFence.hasPods ? try NodeFence.beginStop() : nil
        defer { withExtendedLifetime(stop) {} }
        let began: ContinuousClock.Instant = .now
        Self.releaseServedVolumes(graceSeconds: seconds)
        // Only the permit makes the other containers share that time.
        let spent: Int = stop == nil ? 0 : Int((ContinuousClock.now - began).components.seconds)
        let secondsLeft: Int = max(min(seconds, 2), seconds - spent)
        if secondsLeft < seconds {
            printLine("the remaining containers get only \(secondsLeft) s, because fenced pods run here")
        }
        let failures = WorkerTeardown(dataDirectory: directory, ownAddresses: addresses).run(
            graceSeconds: secondsLeft)
        if failures.isEmpty { try NodeFence.releasePods() }
        try dismissGuard()
        // Kills any other process of the service.
        if Self.hasSystemd {
            _ = try Subprocess.attempt(["systemctl", "kill", "--signal=KILL", Self.unit(.worker)])
        }
        guard failures.isEmpty else { throw CommandFailure(failures.joined(separator: "\n")) }
        printLine("stopped the containers and removed their network")
    }

    /// Ends the pods with CSI or NFS volumes and writes their cached data, while the pods that serve them still run.
    private static func releaseServedVolumes(graceSeconds: Int) {
        let folder: String = "/var/lib/kubelet/pods"
        let uids: [String] = Files.names(in: folder).filter { !ServedVolumes(podDirectory: "\(folder)/\($0)").isEmpty }
        guard !uids.isEmpty else { return }
        WorkerTeardown.stop(pods: uids, graceSeconds: graceSeconds)
        let written: DispatchSemaphore = DispatchSemaphore(value: 0)
        // Both calls block while a volume's server does not answer.
        DispatchQueue.global().async {
            func attempt(_ step: () throws -> Void) {
                do { try step() } catch { printError("warning: a volume may lack its last writes: \(error)") }
            }
            for uid in uids { attempt { try ServedVolumes(podDirectory: "\(folder)/\(uid)").sync() } }
            attempt(WorkerTeardown.unmountPersistentVolumes)
            written.signal()
        }
        if written.wait(timeout: .now() + 30) == .timedOut {
            printError("warning: a volume does not answer, and may lack its last writes")
        }
    }

    private func dismissGuard() throws {
        guard NodeFence.dismissGuard() else {
            throw CommandFailure("fenced pods do not stop, so the watchdog will reset this machine")
        }
    }
}
