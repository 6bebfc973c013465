// Keeps one IP family's Service table in the kernel in sync with the Services. Each batch of changes is one incremental
// transaction. If the kernel refuses it, or another program has changed the table, the whole table is rewritten in one
// transaction.
import API
import KernelNetwork
import Logging

package final class RuleKeeper {
    /// How long a chain that nothing refers to stays before it is deleted.
    static let chainDeletionDelay: Duration = .seconds(1)
    /// After reading the whole table, the keeper waits so many times as long before it does so again.
    private static let readingPauseFactor = 50
    /// Up to so many changed chains are read back one by one.
    private static let singleChainsMax = 8

    private let socket: NetfilterSocket
    private let reader: RuleReader
    private let settings: ProxySettings
    private let logger: Logger
    /// The record of the table's contents, from which incremental updates are computed.
    private var ledger = RuleLedger()
    /// Whether the kernel's table matches `ledger`, so that incremental updates are possible.
    private var isInstalled = false
    /// The unreferenced chains that await deletion, each with the time at which it was emptied.
    private var staleChains: [String: ContinuousClock.Instant] = [:]
    /// The table as it was read back after the keeper's own changes, without elements.
    private var written: TableContent?
    /// The kernel's generation of rules up to which no other program has changed the table.
    private var verifiedGeneration: UInt32?
    private var nextReading = ContinuousClock.now
    /// Whether `repair` has put off reading a large table, so that it must be called again.
    package private(set) var isUnverified = false

    package var table: TableID { TableID(settings.family, ServiceTable.name) }

    package init(place settings: ProxySettings, logger: Logger) throws(NetlinkError) {
        socket = try NetfilterSocket()
        reader = try RuleReader()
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
            try readBack(chains.written + chains.gone)
        } catch {
            logger.warning("proxy: the kernel rejected an incremental update, rebuilding the table: \(error)")
            try rebuildTable(state)
        }
    }

    /// Recreates the table if another program has changed or removed it. Returns whether it did.
    package func repair(_ state: ServiceState) throws(NetlinkError) -> Bool {
        guard isInstalled, try differs() else { return false }
        try rebuildTable(state)
        return true
    }

    /// Compares the kernel's table with the keeper's own changes. That the table was removed or replaced shows at once.
    private func differs() throws(NetlinkError) -> Bool {
        let (generation, began) = (try reader.generation(), ContinuousClock.now)
        isUnverified = generation != verifiedGeneration
        guard isUnverified else { return false }
        guard var expected = written, try TableContent.identity(table, reader) == expected.identity else { return true }
        guard began >= nextReading else { return false }
        expected.elements = ledger.elementSums
        guard try TableContent.read(table, reader) == expected else { return true }
        (verifiedGeneration, isUnverified) = (generation, false)
        nextReading = began + (ContinuousClock.now - began) * Self.readingPauseFactor
        return false
    }

    /// Notes the rules of chains that the keeper has just changed.
    private func readBack(_ chains: [String]) throws(NetlinkError) {
        let all = chains.count > Self.singleChainsMax ? try TableContent.rules(table, reader) : nil
        for chain in chains {
            let rules = if let all { all } else { try TableContent.rules(table, of: chain, reader) }
            written?.rules[chain] = rules[chain]
        }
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
        verifiedGeneration = try reader.generation()
        try commit(&batch)
        written = try TableContent.read(table, reader, hasElements: false)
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
        // A transaction that follows the verified generation directly is the keeper's own.
        if let verified = verifiedGeneration, try reader.generation() == verified &+ 1 {
            verifiedGeneration = verified &+ 1
        }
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
