// Runs a worker on a master's machine. It is a separate process, so that pods add no latency to the master and a crash
// of one does not affect the other. `tern master --worker` supervises it. The worker outlives the master; the next
// master adopts it, or replaces it if its binary or flags differ.
import ArgumentParser
import Logging
import NodeSetup
import Operations
import Recovery
import System

struct MasterWorker {
    /// The taint that keeps pods off masters unless they tolerate it.
    static let taint = "node-role.kubernetes.io/control-plane=:NoSchedule"
    private let process: SupervisedProcess

    /// `directory` holds the worker's data, and `flags` are those of `tern worker`.
    init(directory: String, flags: [String], logger: Logger) throws {
        try Files.makeDirectory(directory, mode: 0o700)
        process = SupervisedProcess(
            "worker", [executablePath(), "worker"] + flags, pidFile: "\(directory)/worker.pid", logger: logger)
    }

    /// Flags of a worker beside the master `name`, for a cluster with these settings.
    static func flags(name: String, address: String, directory: String, cluster: ClusterSettings) -> [String] {
        ownFlags(name: name, address: address, directory: directory, cluster: cluster) + cluster.workerFlags
    }

    /// The flags that are specific to this worker, without those that all of the cluster's workers share.
    static func ownFlags(name: String, address: String, directory: String, cluster: ClusterSettings) -> [String] {
        [
            "--name", name, "--data-dir", directory, "--node-ip", address, "--masters",
            cluster.masters.joined(separator: ","), "--register-with-taints", taint
        ]
    }

    /// Starts the worker, and restarts it whenever it ends, until the task is cancelled.
    func keepRunning() async { await process.keepRunning() }

    /// Stops the worker gracefully; containers keep running.
    func stop() async { await process.stop() }
}

extension MachineServices {
    func requireWorkerPrerequisites() throws { try WorkerPrerequisites.require() }

    /// Makes this master's machine a worker too, with a service of its own. It is idempotent. `options` are flags of
    /// `tern worker`, separated by spaces.
    func addWorker(
        beside name: String, address: String, _ connection: ClusterAccess.Connection, options: String = ""
    ) async throws {
        if try settings(.worker) != nil {
            // Starts the existing worker if necessary, because an interrupted command may not have got that far.
            _ = try startUnlessActive(.worker)
            return
        }
        let directory = "\(dataDir)/worker"
        let node = try NodeName.normalized(name)
        try await connection.requireNodeNameAvailable(node, for: address)
        try NodeCertificate.ensure(
            name: node, address: address, dataDirectory: directory, identityDirectory: "\(dataDir)/pki")
        let cluster = try await connection.settings()
        let nodeFlags = MasterWorker.ownFlags(name: node, address: address, directory: directory, cluster: cluster)
        let extraFlags = options.split(separator: " ").map(String.init)
        let kept: MachineConfig = try await connection.config(of: .worker, node, identity: "\(dataDir)/pki")
        let settings = ServiceFlags(.worker, flags: try WorkerService.flags(nodeFlags, cluster, extraFlags, kept: kept))
        try ConfigFolder(dataDirectory: directory).install(kept)
        try write(settings)
        if try restart(.worker) {
            printLine("This machine also runs a worker, for pods that tolerate masters.")
        } else {
            printLine("Start this machine's worker, too, as root:\n  \(manualStartCommand(.worker))")
        }
        MachineFirewall.printProblems(settings)
    }
}
