// Builds the initial flags of the service `tern-worker`, for `tern join` and `tern init --worker`.
import ArgumentParser
import Operations

enum WorkerService {
    /// A new worker stops its pods gracefully at a reboot.
    private static let shutdownFlags: [String] = [
        "--shutdown-grace-period", "30s", "--shutdown-grace-period-critical-pods", "10s"
    ]

    /// Combines the worker's own flags, the cluster's flags and the operator's flags; later ones take precedence.
    /// Throws if the worker would reject the result.
    static func flags(
        _ ownFlags: [String], _ cluster: ClusterSettings, _ operatorFlags: [String],
        kept: MachineConfig = MachineConfig()
    ) throws -> [String] {
        if let path = KubeletSettings.path(operatorFlags), !path.hasPrefix("/") {
            throw ValidationError("--config \(path): the service needs the whole path, from / on")
        }
        let settings: KubeletSettings = try KubeletSettings(operatorFlags)
        let namesShutdown: Bool = settings.arguments.contains { $0.hasPrefix("--shutdown-grace-period") }
        let shutdown: [String] = namesShutdown || !MachineServices.hasSystemd ? [] : shutdownFlags
        let flags: [String] =
            ownFlags + kept.omitted(from: shutdown + cluster.workerFlags(without: settings.flagNamesFromFile))
            + operatorFlags
        _ = try WorkerCommand.parse(try KubeletSettings(flags).arguments)
        return flags
    }
}
