// Keeps one IP family's Service table in the kernel in sync with the Services. Each batch of changes is one incremental
// transaction. If the kernel refuses it, or another program has removed the table, the whole table is rewritten in one
// transaction.
import Logging
import Network

package final class RuleKeeper {
    /// How long a chain that nothing refers to stays before it is deleted.
    static let chainsStay: Duration = .seconds(1)

    private let socket: NetfilterSocket
    private let place: ProxyPlace
    private let logger: Logger
    private var ledger = RuleLedger()
    /// Whether the kernel's table matches `ledger`, so that incremental updates are possible.
    private var isInPlace = false
    /// The unreferenced chains that await deletion, each with the time at which it was emptied.
    private var stale: [String: ContinuousClock.Instant] = [:]

    package init(place: ProxyPlace, logger: Logger) throws(NetlinkError) {
        socket = try NetfilterSocket()
        self.place = place
        self.logger = logger
    }

    /// Whether `apply` must be called again soon even without changes, because the table is not installed or chains
    /// await deletion.
    package var hasWork: Bool { !isInPlace || !stale.isEmpty }

    /// Updates the kernel's table to match `state`. `changed` has the keys of the Services that changed since the last
    /// call.
    package func apply(_ state: ServiceState, changed: Set<String>) throws(NetlinkError) {
        guard isInPlace else { return try makeAfresh(state) }
        do {
            try deleteStale()
            var batch = RuleBatch(table: ServiceTable.name, family: place.family)
            let chains = ledger.update(changes(changed, state), &batch)
            try commit(&batch)
            for chain in chains.written { stale[chain] = nil }
            for chain in chains.gone { stale[chain] = .now }
        } catch {
            logger.warning("proxy: the change was refused, making the table afresh: \(error)")
            try makeAfresh(state)
        }
    }

    /// Recreates the table if another program has removed it. Returns whether it did.
    package func repair(_ state: ServiceState) throws(NetlinkError) -> Bool {
        guard isInPlace, try !socket.hasTable(ServiceTable.name, place.family) else { return false }
        try makeAfresh(state)
        return true
    }

    private func makeAfresh(_ state: ServiceState) throws(NetlinkError) {
        isInPlace = false
        stale = [:]
        ledger = RuleLedger()
        var batch = RuleBatch(table: ServiceTable.name, family: place.family)
        ServiceTable(podNetwork: place.podNetwork, localAddresses: Array(place.reserved.addresses)).write(&batch)
        // Ignore the returned chains: a new table has no stale ones.
        _ = ledger.update(changes(state.keys, state), &batch)
        try commit(&batch)
        isInPlace = true
    }

    private func changes(_ keys: Set<String>, _ state: ServiceState) -> [ServiceChange] {
        keys.sorted().map { key in
            let service = state.service(key)
            let rules = service.map { ServiceRules($0, state, place) } ?? ServiceRules()
            return ServiceChange(key: key, service: service, rules: rules)
        }
    }

    private func commit(_ batch: inout RuleBatch) throws(NetlinkError) {
        guard !batch.isEmpty else { return }
        let (bytes, last) = batch.finish()
        try socket.commit(bytes, last: last)
    }

    private func deleteStale() throws(NetlinkError) {
        let due = stale.filter { ContinuousClock.now - $0.value >= Self.chainsStay }.keys.sorted()
        guard !due.isEmpty else { return }
        var batch = RuleBatch(table: ServiceTable.name, family: place.family)
        for chain in due { batch.deleteChain(chain) }
        try commit(&batch)
        for chain in due { stale[chain] = nil }
    }
}
