// The one rule by which every command chooses its cluster (decision 0079). A flag comes first, then the development
// cluster of this directory, then this machine's master, and last a kubeconfig that is at hand. No I/O.
import DevCluster
import Machine
import Operations
import Program

/// A command states here which access it needs, and which flags name its cluster.
package struct ClusterRequest {
    package enum Need: Sendable {
        /// The cluster's keys, which only a master or an identity directory has.
        case keys
        /// Only the API, so a kubeconfig serves too.
        case api
        /// The API with the user's own rights, so it is always a kubeconfig.
        case user
    }

    package var need: Need
    /// Whether the command changes the cluster. It then names its choice also to a script.
    package var changes: Bool
    package var machine: MachineServices
    package var pkiDir: String?
    /// Each as `host:port`.
    package var servers: [String]?
    /// The client URL of a master's store.
    package var storeURL: String?
    package var kubeconfig: String?
    package var context: String?

    package init(_ need: Need, changes: Bool, machine: MachineServices = MachineServices()) {
        (self.need, self.changes, self.machine) = (need, changes, machine)
    }
}

/// The clusters that are at hand where a command runs.
struct Surroundings {
    var development: Layout?
    var master: InstalledMaster?
    /// The identity in the data directory of a master that has no settings there.
    var identityWithoutSettings: String?
    var hasWorker: Bool = false
    /// Whether this user may read the keys of `master`.
    var mayReadKeys: Bool = true
    /// The files of `$KUBECONFIG` that exist.
    var variableKubeconfigs: [String] = []
    /// The files of `$KUBECONFIG` if none of them exists. No other kubeconfig may stand in for them.
    var missingKubeconfigs: [String] = []
    /// `~/.kube/config`, if it exists.
    var homeKubeconfig: String?
    /// The administrator's kubeconfig of this machine, if it exists.
    var machineKubeconfig: String?
}

enum ClusterSource {
    case development(Layout)
    case installed(InstalledMaster)
    /// A directory with a cluster's CAs and keys.
    case identity(String)
    /// The files to merge.
    case kubeconfig([String])

    var title: String {
        switch self {
        case .development(let layout): "the development cluster in \(layout.baseDirectory)"
        case .installed: "the cluster of this machine's master"
        case .identity(let directory): "the cluster of \(directory)"
        case .kubeconfig(let files): "the cluster of \(files.joined(separator: ":"))"
        }
    }
}

struct ClusterChoice {
    let source: ClusterSource
    /// Another cluster that was at hand while no flag named one, and how to get it.
    var alternative: String?

    /// nil if there is no cluster. Throws if the flags contradict each other.
    static func make(_ request: ClusterRequest, in place: Surroundings) throws(CommandFailure) -> ClusterChoice? {
        let namesKubeconfig = request.kubeconfig != nil || request.context != nil
        guard !namesKubeconfig || (request.pkiDir == nil && request.servers == nil && !request.machine.isNamed) else {
            throw .usage("--kubeconfig and --context exclude --pki-dir, --server, --data-dir and --config-dir")
        }
        if namesKubeconfig || request.need == .user {
            let files = request.kubeconfig.map { [$0] } ?? place.kubeconfigs(withLocal: true)
            return files.isEmpty ? nil : ClusterChoice(source: .kubeconfig(files))
        }
        if let directory = request.pkiDir { return ClusterChoice(source: .identity(directory)) }
        if request.machine.isNamed { return place.machine(request).map { ClusterChoice(source: $0) } }
        return unnamed(request, in: place)
    }

    private static func unnamed(_ request: ClusterRequest, in place: Surroundings) -> ClusterChoice? {
        if let layout = place.development {
            let other = "For this machine's master, add --config-dir \(request.machine.configDir)"
            return ClusterChoice(source: .development(layout), alternative: place.master == nil ? nil : other)
        }
        let files = request.need == .api && request.servers == nil ? place.kubeconfigs(withLocal: false) : []
        if let source = place.machine(request), place.mayReadKeys || files.isEmpty {
            return ClusterChoice(source: source)
        }
        if files.isEmpty { return nil }
        let other = "For this machine's master, run this with sudo"
        return ClusterChoice(source: .kubeconfig(files), alternative: place.master == nil ? nil : other)
    }

    /// The error for a command that has found no cluster.
    static func absence(_ request: ClusterRequest, in place: Surroundings) -> CommandFailure {
        if request.need != .keys, !place.missingKubeconfigs.isEmpty, !request.machine.isNamed {
            return CommandFailure(
                "there is no cluster here, and KUBECONFIG names no file that exists: \(place.missingKubeconfigs.joined(separator: ":"))"
            )
        }
        if request.need == .user || request.context != nil {
            return CommandFailure("there is no kubeconfig: name one with --kubeconfig, or set KUBECONFIG")
        }
        let flag = request.need == .api ? "name a cluster with --kubeconfig" : "name a cluster's keys with --pki-dir"
        if place.hasWorker {
            return CommandFailure("this machine is a worker, not a master: run this on one, or \(flag)")
        }
        if request.machine.isNamed { return CommandFailure("this machine has no master: run this on one, or \(flag)") }
        return CommandFailure(
            "there is no cluster here: run this on a master or where 'tern up' or 'make up' was run, or \(flag)")
    }
}

extension Surroundings {
    /// As kubectl finds them. `withLocal` adds the files that Tern has written for the clusters of this place.
    fileprivate func kubeconfigs(withLocal: Bool) -> [String] {
        guard variableKubeconfigs.isEmpty, missingKubeconfigs.isEmpty else { return variableKubeconfigs }
        let candidates = withLocal ? [development?.kubeconfig, homeKubeconfig, machineKubeconfig] : [homeKubeconfig]
        return Array(candidates.compactMap(\.self).prefix(1))
    }

    fileprivate func machine(_ request: ClusterRequest) -> ClusterSource? {
        guard let master else {
            let isMeant = request.machine.isNamed || request.storeURL != nil || request.servers != nil
            return isMeant ? identityWithoutSettings.map { .identity($0) } : nil
        }
        // An edited timer may pass the default directory to a master that has another one.
        let own: [String?] = [nil, MachineServices.defaultDataDirectory, master.settings["--data-dir"]]
        return own.contains(request.machine.givenDataDir)
            ? .installed(master) : .identity("\(request.machine.dataDir)/pki")
    }
}
