// The cloud controller's loop: reconciles nodes, Services and routes with the cloud provider. It uses a single queue
// key, because one Service may be waiting for the address that another one releases. It runs after each change and
// every ten seconds.

import API

struct CloudLoop: ControllerArea {
    private static let queueKey = "all"
    private static let periodMilliseconds: Int64 = 10_000
    private let caches: Caches
    /// The control loop; nil if no cloud provider is configured.
    private let loop: Loop?

    init(_ setup: ControllerSetup) {
        let caches = setup.caches
        self.caches = caches
        let assigned = Locked<[String: [String]]>([:])
        loop = setup.options.cloud.map { provider in
            Loop(
                "service-controller", setup, width: 1,
                seed: {
                    assigned.withLock { $0 = [:] }
                    return [Self.queueKey]
                }
            ) { _, leader in
                var result = await CloudRound(provider: provider, caches: caches, leader: leader).run(assigned)
                // A conflict needs no retry, because the next round sees the changed object.
                result.failures.removeAll { $0.error.isConflict }
                result.requeueAfter = Self.periodMilliseconds
                return result
            }
        }
    }

    func registerHandlers() {
        guard let loop else { return }
        caches.services.onChange { _, old, new in
            if [old, new].contains(where: { $0.map(CloudPlan.mayHaveLoadBalancer) == true }) {
                loop.enqueue(Self.queueKey)
            }
        }
        caches.nodes.onChange { _, old, new in
            if let old, let new, CloudPlan.isSame(old, new) { return }
            loop.enqueue(Self.queueKey)
        }
    }
}

/// One reconciliation of all nodes, Services and routes.
private struct CloudRound {
    let provider: any CloudProvider
    let caches: Caches
    let leader: ActingLeader

    /// `assigned` holds, by Service key, the addresses that this leader has assigned. The cache of Services may not
    /// show them yet.
    func run(_ assigned: Locked<[String: [String]]>) async -> ReconcileResult {
        var total = ReconcileResult()
        let nodes = caches.nodes.all
        guard leader.mayAct else { return total }
        for node in nodes { total.merge(await syncNode(node)) }
        let services = caches.services.all.filter(CloudPlan.mayHaveLoadBalancer)
        guard leader.mayAct else { return total }
        // `seen` has the addresses in each Service's status. `taken` adds those that are assigned but not visible yet.
        let seen = Dictionary(services.map { ($0.key, CloudPlan.addresses(of: $0)) }, uniquingKeysWith: { $1 })
        var taken = CloudPlan.taken(seen: seen, given: assigned.withLock { $0 })
        let (names, sharing) = (nodes.map(\.name), AddressSharing(services))
        let announcement: Announcement = provider.isAnnouncedByWorkers ? .inStatus : .unneeded
        for service in services { total.merge(await syncLoadBalancer(service, names, sharing, announcement, &taken)) }
        assigned.withLock { $0 = taken }
        let routes = nodes.flatMap { node in node.podCIDRs.map { CloudRoute(node: node.name, range: $0) } }
        // A provider that does not answer is asked again in the next round.
        do throws(CloudError) {
            _ = try await provider.ensureRoutes(routes)
        } catch {
            // One call covers all routes, so one node gets the event.
            guard let node = nodes.min(by: { $0.name < $1.name }) else { return total }
            total.merge(await warn(node, "FailedToCreateRoute", "Could not create the routes of the nodes: \(error)"))
        }
        return total
    }

    private func syncNode(_ node: NodeView) async -> ReconcileResult {
        do throws(CloudError) {
            let answer = try await provider.instance(node: node.name, providerID: node.providerID)
            return await leader.perform(CloudPlan.node(node, answer))
        } catch {
            // The next round asks again.
            return await warn(node, "FailedToGetInstance", "Could not get the instance from the provider: \(error)")
        }
    }

    private func warn(_ node: NodeView, _ reason: String, _ message: String) async -> ReconcileResult {
        await leader.perform([.event(NewEvent(node.reference, warning: true, reason, message))])
    }

    /// Creates, updates or deletes a Service's load balancer, and updates `taken`, the addresses in use by Service key.
    private func syncLoadBalancer(
        _ service: JSON, _ nodes: [String], _ sharing: AddressSharing, _ announcement: Announcement,
        _ taken: inout [String: [String]]
    ) async -> ReconcileResult {
        do throws(CloudError) {
            if CloudPlan.needsLoadBalancer(service) {
                let barred = sharing.barred(for: service.key, among: taken)
                // The result is nil if the provider has no load balancers.
                guard let addresses = try await provider.ensureLoadBalancer(service, nodes: nodes, taken: barred) else {
                    return ReconcileResult()
                }
                taken[service.key] = addresses
                return await leader.perform(CloudPlan.assign(service, addresses, announcement, now: leader.now()))
            }
            guard service.finalizers.contains(CloudPlan.finalizer) else { return ReconcileResult() }
            _ = await leader.perform([.event(service, "DeletingLoadBalancer", "Deleting load balancer")])
            try await provider.deleteLoadBalancer(namespace: service.namespace, name: service.name, uid: service.uid)
            taken[service.key] = nil
            return await leader.perform(CloudPlan.release(service))
        } catch {
            let text = "Error syncing load balancer: failed to ensure load balancer: \(error)"
            var changes: [Change] = [.event(service, warning: true, "SyncLoadBalancerFailed", text)]
            let kept: [String] = sharing.kept(by: service.key, among: taken)
            if CloudPlan.needsLoadBalancer(service), kept != taken[service.key] ?? [] {
                taken[service.key] = kept
                changes += CloudPlan.assign(service, kept, announcement, now: leader.now())
            }
            return await leader.perform(changes)
        }
    }
}
