// Keeps one IP family's Service table in the kernel in sync with the Services. Each batch of changes is one incremental
// transaction. If the kernel refuses it, or another program has removed the table, the whole table is rewritten in one
// transaction.
import Logging
import Network

package final class RuleKeeper {
    /// How long a chain that nothing refers to stays before it is deleted.
    static let chainDeletionDelay: Duration = .seconds(1)

    private let socket: NetfilterSocket
    private let settings: ProxySettings
    private let logger: Logger
    /// The record of the table's contents, from which incremental updates are computed.
    private var ledger = RuleLedger()
    /// Whether the kernel's table matches `ledger`, so that incremental updates are possible.
    private var isInstalled = false
    /// The unreferenced chains that await deletion, each with the time at which it was emptied.
    private var staleChains: [String: ContinuousClock.Instant] = [:]

    package init(place settings: ProxySettings, logger: Logger) throws(NetlinkError) {
        socket = try NetfilterSocket()
        self.settings = settings
        self.logger = logger
    }

    /// Whether `apply` must be called again soon even without changes, because the table is not installed or chains
    /// await deletion.
    package var hasWork: Bool { !isInstalled || !staleChains.isEmpty }

    /// Updates the kernel's table to match `state`. `changed` has the keys of the Services that changed since the last
    /// call.
    package func apply(_ state: ServiceState, changed: Set<String>) throws(NetlinkError) {
        guard isInstalled else { return try rebuildTable(state) }
        do {
            try deleteStaleChains()
            var batch = RuleBatch(table: ServiceTable.name, family: settings.family)
            let chains = ledger.update(changes(changed, state), &batch)
            try commit(&batch)
            // A chain that is in use again must not be deleted. The chains in `gone` were only emptied.
            for chain in chains.written { staleChains[chain] = nil }
            for chain in chains.gone { staleChains[chain] = .now }
        } catch {
            logger.warning("proxy: the kernel rejected an incremental update, rebuilding the table: \(error)")
            try rebuildTable(state)
        }
    }

    /// Recreates the table if another program has removed it. Returns whether it did.
    package func repair(_ state: ServiceState) throws(NetlinkError) -> Bool {
        guard isInstalled, try !socket.hasTable(ServiceTable.name, settings.family) else { return false }
        try rebuildTable(state)
        return true
    }

    private func rebuildTable(_ state: ServiceState) throws(NetlinkError) {
        isInstalled = false
        staleChains = [:]
        ledger = RuleLedger()
        var batch = RuleBatch(table: ServiceTable.name, family: settings.family)
        // Start with the table's fixed chains and empty maps, which replace any existing table.
        ServiceTable(podNetwork: settings.podNetwork, localAddresses: Array(settings.reserved.addresses)).write(&batch)
        // Ignore the returned chains: a new table has no stale ones.
        _ = ledger.update(changes(state.keys, state), &batch)
        try commit(&batch)
        isInstalled = true
    }

    /// Computes the rules of these Services. A deleted Service gets empty rules.
    private func changes(_ keys: Set<String>, _ state: ServiceState) -> [ServiceChange] {
        keys.sorted().map { key in
            let service = state.service(key)
            let rules = service.map { ServiceRules($0, state, settings) } ?? ServiceRules()
            return ServiceChange(key: key, service: service, rules: rules)
        }
    }

    private func commit(_ batch: inout RuleBatch) throws(NetlinkError) {
        guard !batch.isEmpty else { return }
        let (bytes, last) = batch.finish()
        try socket.commit(bytes, last: last)
    }

    private func deleteStaleChains() throws(NetlinkError) {
        let due = staleChains.filter { ContinuousClock.now - $0.value >= Self.chainDeletionDelay }.keys.sorted()
        guard !due.isEmpty else { return }
        var batch = RuleBatch(table: ServiceTable.name, family: settings.family)
        for chain in due { batch.deleteChain(chain) }
        try commit(&batch)
        for chain in due { staleChains[chain] = nil }
    }
}
