// Builds the initial flags of the service `tern-worker`, for `tern join` and `tern init --worker`.
import ArgumentParser
import Operations

enum WorkerService {
    /// Combines the worker's own flags, the cluster's flags and the operator's flags; later ones take precedence.
    /// Throws if the worker would reject the result.
    static func flags(_ own: [String], _ cluster: ClusterSettings, _ given: [String]) throws -> [String] {
        if let path = KubeletSettings.path(given), !path.hasPrefix("/") {
            throw ValidationError("--config \(path): the service needs the whole path, from / on")
        }
        let flags = own + cluster.workerFlags(without: try KubeletSettings(given).fromFile) + given
        _ = try WorkerCommand.parse(try KubeletSettings(flags).arguments)
        return flags
    }
}
