// Keeps the node's table for the Services `kubernetes` and `kube-dns` as `PublishedEndpoints` decides. Until the
// Services are known it leaves the table of the last node proxy alone, so that a restart moves no traffic.
import API
import KernelNetwork
import Logging
import NetBalancer
import NodeSetup
import ServiceRules
import Synchronization

package final class OwnServiceAgent: Sendable {
    private static let retryDelay: Duration = .seconds(1)

    private let services: [LocalService]
    private let includesAPI: Bool
    private let endpoints: Mutex<PublishedEndpoints>
    private let balancer: Balancer
    private let tables: KeptTables
    private let logger: Logger
    private let wakeUps: AsyncStream<Void>
    private let wakeUpSignal: AsyncStream<Void>.Continuation

    package init(_ configuration: WorkerConfiguration, balancer: Balancer, tables: KeptTables, logger: Logger) {
        (services, includesAPI) = (configuration.localServices, !configuration.enforcesPolicies)
        endpoints = Mutex(PublishedEndpoints(node: configuration.name, includesAPI: includesAPI))
        (self.balancer, self.tables, self.logger) = (balancer, tables, logger)
        (wakeUps, wakeUpSignal) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
    }

    /// Takes over the table, or loads one in which the node answers both Services.
    package func begin() throws {
        for family in NodeTable.families(services) {
            do { if try tables.adopt(TableID(family, NodeTable.name)) { continue } } catch {
                logger.warning("cannot read the nftables table \(NodeTable.name): \(error)")
            }
            try tables.load(NodeTable.text(services.filter { $0.address.family == family }))
        }
    }

    /// `read` is empty after a deletion.
    package func set(_ read: [ProxyService], key: String) {
        guard endpoints.withLock({ $0.follows(key) }) else { return }
        endpoints.withLock { $0.set(read, key: key) }
        wakeUpSignal.yield()
    }

    func avoid(_ suspicion: NodeSuspicion) {
        endpoints.withLock { $0.avoid(suspicion) }
        wakeUpSignal.yield()
    }

    func replace(_ old: ProxySlice?, by new: ProxySlice?) {
        guard endpoints.withLock({ $0.follows(old?.service ?? "") || $0.follows(new?.service ?? "") }) else { return }
        endpoints.withLock { $0.replace(old, by: new) }
        wakeUpSignal.yield()
    }

    /// Runs until the task is cancelled. The Services and their slices must be known.
    package func run() async {
        async let watcher: Void = watchMasters()
        var loaded: [LocalService]?
        wakeUpSignal.yield()
        for await _ in wakeUps {
            let failed: Set<ServiceTarget> = failedMasters
            let wanted = endpoints.withLock { $0.applied(to: services, failed: failed) }
            guard wanted != loaded else { continue }
            do {
                try load(wanted)
                loaded = wanted
            } catch {
                logger.error("the Services kubernetes and kube-dns keep their old rules: \(error)")
                loaded = nil
                do { try await Task.sleep(for: Self.retryDelay) } catch { break }
                wakeUpSignal.yield()
            }
        }
        await watcher
    }

    private func load(_ wanted: [LocalService]) throws {
        try tables.load(NodeTable.text(wanted))
        var stale = StaleFlows()
        for service in wanted { stale.add(service) }
        for family in NodeTable.families(wanted) { ConntrackCleaner.run(stale, family, logger) }
    }

    private var failedMasters: Set<ServiceTarget> {
        let failed: [Backend] = balancer.backends.filter { $0.state == .failed }.map(\.backend)
        return Set(
            failed.compactMap { master in
                IPAddress(master.host).map { ServiceTarget(address: $0, port: UInt16(clamping: master.port)) }
            })
    }

    /// A master that the balancer has given up gets no more connections.
    private func watchMasters() async {
        guard includesAPI else { return }
        for await _ in balancer.followFailures() { wakeUpSignal.yield() }
    }
}
