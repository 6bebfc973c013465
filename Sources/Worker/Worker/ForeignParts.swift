// Handles the functions that a worker can leave to another program, such as Flannel, Calico or Cilium: the pod network,
// NetworkPolicies and the Service proxy. The worker removes what it set up for them in earlier runs, and never touches
// the other program's setup.
import API
import Logging
import Network
import Proxy

package struct ForeignParts: Sendable {
    private static let bridgeSettings = ["bridge-nf-call-iptables", "bridge-nf-call-ip6tables"]

    private let configuration: WorkerConfiguration
    /// The directory of the CNI configuration files.
    private let directory: String
    private let logger: Logger

    package init(
        _ configuration: WorkerConfiguration, directory: String = NetworkFile.directory, logger: Logger
    ) {
        self.configuration = configuration
        self.directory = directory
        self.logger = logger
    }

    /// Removes the worker's own devices, routes, CNI file and nftables tables for each function that is left to another
    /// program.
    package func makeWay() throws {
        var tables: [String] = []
        if configuration.overlay == .foreign {
            try Overlay.remove()
            try NetworkFile(in: directory, logger: logger).remove()
            tables += ["tern-network", "tern-tunnel", NodeTable.originName]
            if configuration.hasProxy || configuration.hasPolicies { filterBridges() }
        }
        if !configuration.hasPolicies { tables.append(PolicyScript.table) }
        if !configuration.hasProxy { tables.append(ServiceTable.name) }
        if !tables.isEmpty { try NFTables().remove(tables, configuration.network.families) }
    }

    /// The reason why the node cannot run pods yet, or nil once the directory contains a CNI configuration file.
    package var problem: String? {
        let isTold = Files.names(in: directory).contains { name in
            [".conf", ".conflist", ".json"].contains { name.hasSuffix($0) }
        }
        return isTold
            ? nil
            : "this worker has --overlay none, and no other network has written its configuration to \(directory) yet"
    }

    /// Makes bridged traffic pass through netfilter (`br_netfilter`). Many network plugins connect a node's pods with a
    /// bridge, and the rules for Services and NetworkPolicies would otherwise not see that traffic.
    private func filterBridges() {
        let settings = Self.bridgeSettings.map { KernelSetting("net/bridge/\($0)") }
        do {
            if settings[0].value == nil { try Subprocess.run(["modprobe", "br_netfilter"]) }
            for setting in settings { try setting.set(1) }
        } catch {
            logger.warning("pods on a bridge may not reach Services whose pods are on the same node: \(error)")
        }
    }
}
