// Parts of a worker that other programs take over: Flannel, Calico or Cilium connect the pods, enforce NetworkPolicies
// or answer for Services. The worker removes its own earlier setup of these parts once, and never another program's.
import API
import Logging
import Network
import Proxy

package struct ForeignParts: Sendable {
    private static let bridgeSettings = ["bridge-nf-call-iptables", "bridge-nf-call-ip6tables"]

    private let configuration: WorkerConfiguration
    private let directory: String
    private let logger: Logger

    package init(
        _ configuration: WorkerConfiguration, directory: String = NetworkFile.directory, logger: Logger
    ) {
        self.configuration = configuration
        self.directory = directory
        self.logger = logger
    }

    /// Removes this worker's own network setup for the parts that another program now provides.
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

    /// The reason why the node cannot run pods yet; nil once another program has written a CNI configuration.
    package var problem: String? {
        let isTold = Files.names(in: directory).contains { name in
            [".conf", ".conflist", ".json"].contains { name.hasSuffix($0) }
        }
        return isTold
            ? nil
            : "this worker has --overlay none, and no other network has written its configuration to \(directory) yet"
    }

    /// Makes bridged traffic pass through netfilter. Most other networks connect a node's pods by a bridge, and the
    /// rules for Services and policies see that traffic only with these settings of the module `br_netfilter`.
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
