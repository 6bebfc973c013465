// Builds the initial flags of the service `tern-worker`, for `tern join` and `tern init --worker`.
import Operations
import Program

package enum WorkerService {
    /// The taint that keeps pods off masters unless they tolerate it.
    private static let taint: String = "node-role.kubernetes.io/control-plane=:NoSchedule"
    /// A new worker stops its pods gracefully at a reboot.
    private static let shutdownFlags: [String] = [
        "--shutdown-grace-period", "30s", "--shutdown-grace-period-critical-pods", "10s"
    ]

    /// Combines the worker's own flags, the cluster's flags and the operator's flags; later ones take precedence.
    /// Throws if the worker would reject the result.
    package static func flags(
        _ ownFlags: [String], _ cluster: ClusterSettings, _ operatorFlags: [String],
        kept: MachineConfig = MachineConfig(), check: ServiceCheck
    ) throws -> [String] {
        if let path = KubeletSettings.path(operatorFlags), !path.hasPrefix("/") {
            throw CommandFailure.usage("--config \(path): the service needs the whole path, from / on")
        }
        let settings: KubeletSettings = try KubeletSettings(operatorFlags)
        let namesShutdown: Bool = settings.arguments.contains { $0.hasPrefix("--shutdown-grace-period") }
        let shutdown: [String] = namesShutdown || !MachineServices.hasSystemd ? [] : shutdownFlags
        let flags: [String] =
            ownFlags + kept.omitted(from: shutdown + cluster.workerFlags(without: settings.flagNamesFromFile))
            + operatorFlags
        try check.require(.worker, try KubeletSettings(flags).arguments)
        return flags
    }

    /// Flags of a worker beside the master `name`, for a cluster with these settings.
    package static func flags(name: String, address: String, directory: String, cluster: ClusterSettings) -> [String] {
        ownFlags(name: name, address: address, directory: directory, cluster: cluster) + cluster.workerFlags
    }

    /// The flags that are specific to this worker, without those that all of the cluster's workers share.
    package static func ownFlags(name: String, address: String, directory: String, cluster: ClusterSettings) -> [String]
    {
        [
            "--name", name, "--data-dir", directory, "--node-ip", address, "--masters",
            cluster.masters.joined(separator: ","), "--register-with-taints", taint
        ]
    }

}
