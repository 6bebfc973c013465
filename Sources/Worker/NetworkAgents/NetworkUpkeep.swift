// Keeps a worker's network true while it runs: it tries the paths, compares the machine with what it should be, and
// saves what the worker knows for its next start.
import API
import Health
import KernelNetwork
import Logging
import NodeSetup
import NodeTrials
import ServiceRules

package struct NetworkUpkeep: Sendable {
    package let configuration: WorkerConfiguration
    package let tables: KeptTables
    package let proxy: NodeProxyLink
    package let network: NetworkAgent
    package let hostPorts: HostPortAgent
    package let lastKnown: LastKnown
    package let board: TrialBoard
    package let logger: Logger

    package init(
        configuration: WorkerConfiguration, tables: KeptTables, proxy: NodeProxyLink, network: NetworkAgent,
        hostPorts: HostPortAgent, lastKnown: LastKnown, board: TrialBoard, logger: Logger
    ) {
        self.configuration = configuration
        self.tables = tables
        self.proxy = proxy
        self.network = network
        self.hostPorts = hostPorts
        self.lastKnown = lastKnown
        self.board = board
        self.logger = logger
    }

    /// Loads the table against address spoofing by pods, and takes over those that depend on the running pods, which
    /// the kubelet knows only once a master answers. Throws if it cannot keep pods' packets from leaving in clear text.
    package func begin(_ client: any ObjectClient) throws {
        if configuration.hasTunnel {
            try tables.load(configuration.network.podNetworks.map(TunnelKeeper.guardScript).joined())
        }
        board.recordEvents(through: client)
        for family in configuration.network.families {
            for name in [PolicyScript.table, HostPortScript.table] {
                do { try tables.adopt(TableID(family, name)) } catch {
                    logger.warning("cannot read the nftables table \(name), so it is not repaired yet: \(error)")
                }
            }
        }
        // Skip the anti-spoofing rules if another network plugin creates the pods' links.
        guard configuration.overlay != .foreign else { return }
        do { try tables.load(NodeTable.antiSpoofingScript(configuration.localServices), isOptional: true) } catch {
            logger.warning("cannot load the anti-spoofing rules, so pods can use any source address: \(error)")
        }
        let own: [IPAddress] = configuration.localServices.map(\.address)
        let script: String = configuration.network.podNetworks.map { OutsideTable.script(pods: $0, own: own) }.joined()
        do { try tables.load(script, isOptional: true) } catch {
            logger.warning(
                "cannot load the table \(OutsideTable.name), so no lost way to the outside is noticed: \(error)")
        }
    }

    /// Runs until the task is cancelled.
    package func run() async throws {
        let trials = TrialAgent(
            configuration: configuration, tables: tables, proxy: proxy, network: network, board: board, logger: logger)
        try await withThrowingTaskGroup(of: Void.self) { tasks in
            tasks.addTask { try await trials.run() }
            tasks.addTask { try await keepComparing() }
            tasks.addTask { try await lastKnown.keepSaving() }
            try await tasks.next()
            tasks.cancelAll()
        }
    }

    private func keepComparing() async throws {
        try await Repeater.run {
            (setup: SetupCheck(self), reserves: ReserveWatch(files: configuration.files, logger: logger))
        } step: { checks in
            checks.setup.round()
            board.record(.reserves, checks.reserves.round())
            return SetupCheck.interval
        }
    }
}

extension WorkerConfiguration {
    /// The folder of `LastKnown`.
    package var knownFolder: String { "\(dataDirectory)/known" }

    /// nil if another program enforces NetworkPolicies.
    package func makePolicyAgent(
        _ client: any ObjectClient, _ lastKnown: LastKnown, _ tables: KeptTables, _ logger: Logger
    ) -> PolicyAgent? {
        guard enforcesPolicies else { return nil }
        // A table that has outlived the last worker knows more than the masters' rules: the pods' current addresses.
        let recalling = RecallingClient(client, lastKnown) { !tables.has(PolicyScript.table) }
        return PolicyAgent(
            node: name, families: network.families, services: localServices, client: recalling, logger: logger,
            isCurrent: { recalling.isCurrent }, load: { try tables.load($0) })
    }
}
