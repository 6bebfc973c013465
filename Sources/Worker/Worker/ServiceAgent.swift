// Updates the proxy's rules and the DNS zone from shared watches on Services and EndpointSlices. The first change is
// applied immediately, and changes that follow within 20 ms are batched. If the kernel rejects an update, the error is
// logged and the update is retried.
import API
import DNSServer
import Logging
import Network
import Proxy
import Synchronization

/// One Service as the proxy and the DNS zone keep it.
struct WatchedService: Equatable {
    var key: String
    /// One for each family of the cluster in which the Service has an address.
    var proxies: [ProxyService]
    var dns: ServiceRecord?

    init(_ service: JSON, _ families: [IPFamily]) {
        key = "\(service.namespace)/\(service.name)"
        proxies = families.compactMap { ProxyService(service, $0) }
        dns = ServiceRecord(service)
    }
}

/// One EndpointSlice as the proxy and the DNS zone keep it. A field is nil if that consumer ignores the slice.
struct WatchedSlice: Equatable {
    var key: String
    var proxy: ProxySlice?
    var dns: SliceRecord?

    init(_ slice: JSON, node: String) {
        key = "\(slice.namespace)/\(slice.name)"
        proxy = ProxySlice(slice, node: node)
        dns = SliceRecord(slice)
    }
}

/// The fields of this worker's Node that the proxy uses.
struct WatchedNode: Equatable {
    static let deletionTaint = "ToBeDeletedByClusterAutoscaler"
    static let exclusion = "node.kubernetes.io/exclude-from-external-load-balancers"
    var zone: String
    var isEligible: Bool
    /// Whether the node is excluded from announcing load balancer addresses.
    var isExcluded: Bool
    /// Whether the node is cordoned. It then announces a load balancer address only if no other node can.
    var isUnschedulable: Bool

    init(_ node: JSON) {
        zone = node.labels["topology.kubernetes.io/zone"] ?? ""
        let taints = node["spec", "taints"]?.elements ?? []
        isEligible = !node.isBeingDeleted && !taints.contains { $0["key"]?.string == Self.deletionTaint }
        isExcluded = node.labels[Self.exclusion] != nil
        isUnschedulable = node["spec", "unschedulable"]?.bool ?? false
    }
}

final class ServiceAgent: Sendable {
    static let collectFor: Duration = .milliseconds(20)
    static let retryAfter: Duration = .seconds(1)

    private let services: Informer<WatchedService>
    private let slices: Informer<WatchedSlice>
    private let node: Informer<WatchedNode>
    private let states: Mutex<[IPFamily: ServiceState]>
    private let zone: SharedZone
    private let places: [ProxyPlace]
    private let wake: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    private let logger: Logger
    private let healthState: Mutex<ProxyHealth>
    private let wantsRepair = Mutex(false)
    let metrics = ProxyMetrics()
    /// Whether this node is excluded from, or preferred for, announcing load balancer addresses.
    private let role = Mutex((isExcluded: true, isPreferred: true))
    private let announcer: AddressAnnouncer?

    /// `places` describes the node `name` in each IP family of the cluster. `announcer` is nil if the node announces no
    /// load balancer addresses.
    init(
        client: any ObjectClient, node name: String, places: [ProxyPlace], zone: SharedZone,
        announcer: AddressAnnouncer? = nil, logger: Logger
    ) {
        let families = places.map(\.family)
        services = Informer(client, InformerScope(.services)) { WatchedService($0, families) }
        slices = Informer(client, InformerScope(.endpointSlices)) { WatchedSlice($0, node: name) }
        node = Informer(client, InformerScope(.nodes, fieldSelector: "metadata.name=\(name)")) { WatchedNode($0) }
        states = Mutex(Dictionary(families.map { ($0, ServiceState()) }) { first, _ in first })
        var health = ProxyHealth()
        health.families = families
        healthState = Mutex(health)
        self.zone = zone
        self.places = places
        self.announcer = announcer
        self.logger = logger
        (wake, waker) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        services.onChange { [weak self] in self?.serviceChanged($0) }
        slices.onChange { [weak self] in self?.sliceChanged($0) }
        node.onChange { [weak self] in self?.nodeChanged($0) }
    }

    var health: ProxyHealth { healthState.withLock { $0 } }

    /// Requests a check that the table still exists, because another program may have removed it.
    func repair() {
        wantsRepair.withLock { $0 = true }
        waker.yield()
    }

    /// Runs until the task is cancelled; the rules stay in the kernel, so that services work while the worker restarts.
    func run(_ checks: HealthCheckPorts) async throws {
        let keepers = try places.map { try RuleKeeper(place: $0, logger: logger) }
        services.start()
        slices.start()
        node.start()
        await services.waitForSync()
        await slices.waitForSync()
        zone.markComplete()
        await node.waitForSync()
        waker.yield()
        var (isFirst, next) = (true, ContinuousClock.now)
        for await _ in wake {
            do { try await Task.sleep(until: next) } catch { break }
            if apply(keepers, isFirst: isFirst) {
                isFirst = false
                announce()
            }
            next = .now + Self.collectFor
            await checks.sync(healthChecks)
        }
        services.stop()
        slices.stop()
        node.stop()
    }

    /// The health checks of all Services. For a dual-stack Service it uses the family with more local endpoints, so
    /// that no pod is counted twice.
    private var healthChecks: [ServiceHealth] {
        let all = states.withLock { states in places.flatMap { states[$0.family]?.healthChecks ?? [] } }
        let byKey = Dictionary(all.map { ("\($0.namespace)/\($0.name)", $0) }) {
            $0.localEndpoints < $1.localEndpoints ? $1 : $0
        }
        return byKey.sorted { $0.key < $1.key }.map(\.value)
    }

    /// Passes the load balancer addresses to the announcer. Call it only after their rules have been applied.
    private func announce() {
        guard let announcer else { return }
        let addresses = states.withLock { states in
            places.flatMap { states[$0.family]?.announcedAddresses(except: $0.reserved).map { ($0, $1) } ?? [] }
        }
        let role = role.withLock { $0 }
        let served = role.isExcluded ? [] : addresses.filter(\.1).map(\.0)
        announcer.set(
            AnnouncedAddresses(known: Set(addresses.map(\.0)), served: Set(served), isPreferred: role.isPreferred))
    }

    /// Applies the pending changes of each IP family, even if another family fails. Returns whether all succeeded.
    private func apply(_ keepers: [RuleKeeper], isFirst: Bool) -> Bool {
        let needsRepair = wantsRepair.withLock { wants in
            defer { wants = false }
            return wants
        }
        var isDone = true
        let change = metrics.takeChange()
        for (keeper, place) in zip(keepers, places) {
            do {
                try apply(keeper, place.family, isFirst: isFirst, needsRepair: needsRepair)
            } catch {
                logger.error("proxy: \(place.family.rawValue): \(error)")
                isDone = false
            }
        }
        if isDone { metrics.applied(change) }
        if isDone { healthState.withLock { $0.updated(at: wallMilliseconds()) } }
        if !isDone || keepers.contains(where: \.hasWork) { wakeLater() }
        return isDone
    }

    private func apply(
        _ keeper: RuleKeeper, _ family: IPFamily, isFirst: Bool, needsRepair: Bool
    ) throws(NetlinkError) {
        let (present, changed) = states.withLock { states in
            let changed = states[family]?.takeChanges() ?? []
            return (states[family] ?? ServiceState(), changed)
        }
        if needsRepair, try keeper.repair(present) { logger.notice("proxy: the table was missing and is restored") }
        if !changed.isEmpty || keeper.hasWork {
            let began = ContinuousClock.now
            try keeper.apply(present, changed: changed)
            metrics.synced(family.rawValue, since: began)
        }
        var stale = StaleFlows()
        for key in isFirst ? present.keys : changed {
            if let service = present.service(key) { stale.add(service, present) }
        }
        ConnectionCleaner.run(stale, family, logger)
    }

    private func wakeLater() {
        Task { [waker] in
            do { try await Task.sleep(for: Self.retryAfter) } catch { return }
            waker.yield()
        }
    }

    private func serviceChanged(_ change: InformerChange<WatchedService>) {
        switch change {
        case .added(_, let service): apply(service, isPresent: true)
        case .updated(_, let old, let new): if old != new { apply(new, isPresent: true) }
        case .deleted(_, let service): apply(service, isPresent: false)
        }
    }

    private func apply(_ service: WatchedService, isPresent: Bool) {
        states.withLock { states in
            for family in places.map(\.family) {
                let proxy = isPresent ? service.proxies.first { $0.clusterAddress.family == family } : nil
                states[family]?.set(proxy, key: service.key)
            }
        }
        zone.apply(isPresent ? service.dns : nil, serviceKey: service.key)
        noteWork()
    }

    private func sliceChanged(_ change: InformerChange<WatchedSlice>) {
        switch change {
        case .added(_, let slice): apply(nil, slice)
        case .updated(_, let old, let new): if old != new { apply(old, new) }
        case .deleted(_, let slice): apply(slice, nil)
        }
    }

    private func apply(_ old: WatchedSlice?, _ new: WatchedSlice?) {
        states.withLock { states in
            if let gone = old?.proxy, gone.service != new?.proxy?.service { states[gone.family]?.remove(gone) }
            if let slice = new?.proxy { states[slice.family]?.set(slice) }
        }
        if let key = new?.key ?? old?.key { zone.apply(old: old?.dns, new: new?.dns, sliceKey: key) }
        noteWork()
    }

    private func nodeChanged(_ change: InformerChange<WatchedNode>) {
        switch change {
        case .updated(_, let old, let new) where old == new: return
        case .added(_, let node), .updated(_, _, let node):
            states.withLock { states in for place in places { states[place.family]?.set(zone: node.zone) } }
            healthState.withLock { $0.isNodeEligible = node.isEligible }
            role.withLock { $0 = (node.isExcluded, node.isEligible && !node.isUnschedulable) }
        case .deleted:
            healthState.withLock { $0.isNodeEligible = false }
            role.withLock { $0 = (true, false) }
        }
        noteWork()
    }

    private func noteWork() {
        metrics.sawChange()
        healthState.withLock { $0.queued(at: wallMilliseconds()) }
        waker.yield()
    }
}

/// Deletes the conntrack entries of UDP flows whose endpoints no longer serve.
enum ConnectionCleaner {
    static func run(_ stale: StaleFlows, _ family: IPFamily, _ logger: Logger) {
        guard !stale.isEmpty else { return }
        do {
            let stale = stale.at(nodeAddresses: try LocalAddresses.all())
            let table = try Conntrack()
            for flow in try table.flows(family, where: stale.isStale) { try table.remove(flow) }
        } catch {
            logger.warning("proxy: stale UDP connections were not removed: \(error)")
        }
    }
}
