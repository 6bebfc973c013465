// Builds the initial flags of the service `tern-worker`, for `tern join` and `tern init --worker`.
import ArgumentParser
import Operations

enum WorkerService {
    /// The worker's own flags, then the cluster's, then the operator's, which win. Throws if the worker would reject
    /// them.
    static func flags(_ own: [String], _ cluster: ClusterSettings, _ given: [String]) throws -> [String] {
        if let path = KubeletSettings.path(given), !path.hasPrefix("/") {
            throw ValidationError("--config \(path): the service needs the whole path, from / on")
        }
        let flags = own + cluster.workerFlags(without: try KubeletSettings(given).fromFile) + given
        _ = try WorkerCommand.parse(try KubeletSettings(flags).arguments)
        return flags
    }
}
