// Enforces NetworkPolicies on this node. It combines the rules that the masters compiled with the pods' current
// addresses, so a pod is restricted from its start even while no master responds. The nftables table stays in place
// when the worker stops, so no pod is exposed during a restart.
import API
import Logging
import Network
import Proxy
import Synchronization

package final class PolicyAgent: Sendable {
    static let retryAfter: Duration = .seconds(1)

    private let firewall: Informer<PodFirewall>
    /// Watches the NetworkPolicies. Masters of earlier releases do not let nodes read them; in that case only the pods
    /// that are listed in the compiled rules (`firewall`) are restricted.
    private let isolations: Informer<PodIsolation>
    private let pods = Mutex(NodeFirewall())
    private let mustRepair = Mutex(false)
    private let table: PolicyTable
    private let wake: AsyncStream<Void>
    private let waker: AsyncStream<Void>.Continuation
    private let logger: Logger

    /// `load` runs an nftables script.
    package init(
        node: String, families: [IPFamily], services: [LocalService], client: any ObjectClient, logger: Logger,
        load: @escaping @Sendable (String) throws -> Void = { try NFTables().run($0) }
    ) {
        self.logger = logger
        table = PolicyTable { wanted in
            try load(families.map { PolicyScript.text(wanted, family: $0, services: services) }.joined())
        }
        let scope = InformerScope(
            .configMaps, namespace: PodFirewall.namespace, fieldSelector: "metadata.name=\(PodFirewall.name(of: node))")
        firewall = Informer(client, scope) { PodFirewall($0) }
        isolations = Informer(client, InformerScope(.networkPolicies)) { PodIsolation($0) }
        (wake, waker) = AsyncStream.makeStream(bufferingPolicy: .bufferingNewest(1))
        firewall.onChange { [waker] _ in waker.yield() }
        isolations.onChange { [waker] _ in waker.yield() }
    }

    /// Requests a rewrite of the table, because another program may have removed it.
    package func repair() {
        mustRepair.withLock { $0 = true }
        waker.yield()
    }

    /// Replaces the list of this node's pods that have their own network namespace.
    package func set(_ all: [NetworkedPod]) {
        pods.withLock { $0.set(all) }
        waker.yield()
    }

    /// Waits until the pod's policies are enforced, so that its containers may start. If no master has sent the
    /// policies yet, a static pod starts anyway, whereas any other pod waits for them.
    package func admit(_ pod: NetworkedPod) async throws {
        pods.withLock { $0.add(pod) }
        if !firewall.hasSynced && pod.isStatic { return }
        await firewall.waitForSync()
        try await table.apply { self.wanted }
    }

    /// Whether both informers have synced with a master.
    package var knowsPolicies: Bool { firewall.hasSynced && isolations.hasSynced }

    private var wanted: PodFirewall {
        let policies = isolations.hasSynced ? Set(isolations.all) : nil
        let masters = firewall.all.first ?? PodFirewall()
        return pods.withLock { $0.rules(masters, policies) }
    }

    /// Runs until the task is cancelled.
    package func run() async {
        isolations.start()
        await firewall.startAndSync()
        waker.yield()
        for await _ in wake {
            if Task.isCancelled { break }
            let isRepair = mustRepair.withLock { must in
                defer { must = false }
                return must
            }
            do {
                if isRepair { await table.forget() }
                try await table.apply { self.wanted }
            } catch {
                logger.error("network policies: \(error)")
                do { try await Task.sleep(for: Self.retryAfter) } catch { break }
                waker.yield()
            }
        }
        firewall.stop()
        isolations.stop()
    }
}

/// Serializes updates of the kernel's table, so that older rules never overwrite newer ones.
private actor PolicyTable {
    private let load: @Sendable (PodFirewall) throws -> Void
    private var applied: PodFirewall?

    init(_ load: @escaping @Sendable (PodFirewall) throws -> Void) { self.load = load }

    /// Forgets the applied table, because another program may have changed it.
    func forget() { applied = nil }

    func apply(_ newest: @Sendable () -> PodFirewall) throws {
        let wanted = newest()
        if wanted == applied { return }
        applied = nil
        try load(wanted)
        applied = wanted
    }
}
