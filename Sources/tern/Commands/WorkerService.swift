// Builds the initial flags of the service `tern-worker`, for `tern join` and `tern init --worker`.
import ArgumentParser
import Operations

enum WorkerService {
    /// Combines the worker's own flags, the cluster's flags and the operator's flags; later ones take precedence.
    /// Throws if the worker would reject the result.
    static func flags(_ ownFlags: [String], _ cluster: ClusterSettings, _ operatorFlags: [String]) throws -> [String] {
        if let path = KubeletSettings.path(operatorFlags), !path.hasPrefix("/") {
            throw ValidationError("--config \(path): the service needs the whole path, from / on")
        }
        let flags =
            ownFlags + cluster.workerFlags(without: try KubeletSettings(operatorFlags).flagNamesFromFile)
            + operatorFlags
        _ = try WorkerCommand.parse(try KubeletSettings(flags).arguments)
        return flags
    }
}
