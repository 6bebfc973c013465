// Adds a worker to a master's machine, for `tern init --worker` and `tern join --worker`.
import Machine
import NodeSetup
import Operations
import Program

extension MachineServices {
    /// Makes this master's machine a worker too, with a service of its own. It is idempotent. `options` are flags of
    /// `tern worker`, separated by spaces.
    func addWorker(
        beside name: String, address: String, _ connection: ClusterConnection, options: String, check: ServiceCheck
    ) async throws {
        let extraFlags = options.split(separator: " ").map(String.init)
        if let existing = try settings(.worker) {
            guard existing.contains(extraFlags) else {
                throw CommandFailure(
                    "this machine is a worker already, with other flags: 'tern config set' changes them")
            }
            // Starts the existing worker if necessary, because an interrupted command may not have got that far.
            _ = try startUnlessActive(.worker)
            return
        }
        let directory = "\(dataDir)/worker"
        let node = try NodeName.normalized(name)
        try await connection.requireNodeNameAvailable(node, for: address)
        try NodeCertificate.ensure(
            name: node, address: address, dataDirectory: directory, identityDirectory: try identity())
        let cluster = try await connection.settings()
        let nodeFlags = WorkerService.ownFlags(name: node, address: address, directory: directory, cluster: cluster)
        let kept: MachineConfig = try await connection.config(of: .worker, node, identity: try identity())
        let settings = ServiceFlags(
            .worker, flags: try WorkerService.flags(nodeFlags, cluster, extraFlags, kept: kept, check: check))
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
