// The cloud controller's loop: reconciles nodes, Services and routes with the cloud provider. It uses a single queue
// key, because one Service may be waiting for the address that another one releases. A change makes it look at what
// that change concerns, and it looks at everything every ten seconds.

import API

/// The objects that the next round must look at.
private struct CloudChanges: Sendable {
    var nodes: Set<String> = []
    var services: Set<String> = []
}

/// What one round leaves to the next.
private struct CloudMemory: Sendable {
    var sharing: AddressSharing = AddressSharing()
    var nodeNames: [String] = []
    /// The objects whose reconciliation has failed.
    var failed: CloudChanges = CloudChanges()
    /// When the next look at everything is due, by `MonotonicClock`; nil if there has been none.
    var fullRoundAt: Int64?
}

struct CloudLoop: ControllerArea {
    private static let queueKey = "all"
    private static let periodMilliseconds: Int64 = 10_000
    private let caches: Caches
    /// The control loop; nil if no cloud provider is configured.
    private let loop: Loop?
    private let unread: Locked<CloudChanges>

    init(_ setup: ControllerSetup) {
        let (caches, unread) = (setup.caches, Locked(CloudChanges()))
        (self.caches, self.unread) = (caches, unread)
        // A round of an earlier term may end late, and must leave nothing behind.
        let stored: Locked<(resets: Int, memory: CloudMemory)> = Locked((0, CloudMemory()))
        loop = setup.options.cloud.map { provider in
            Loop(
                "service-controller", setup, width: 1,
                seed: {
                    stored.withLock { $0 = ($0.resets + 1, CloudMemory()) }
                    return [Self.queueKey]
                }
            ) { _, leader in
                let resets: Int = stored.withLock { $0.resets }
                var memory: CloudMemory = stored.withLock { exchange(&$0.memory, with: CloudMemory()) }
                var changes: CloudChanges = unread.withLock { exchange(&$0, with: CloudChanges()) }
                let now: Int64 = MonotonicClock.milliseconds
                if memory.fullRoundAt ?? now <= now {
                    changes.nodes.formUnion(caches.nodes.keys)
                    changes.services.formUnion(caches.services.all(where: CloudPlan.mayHaveLoadBalancer).map(\.key))
                    changes.services.formUnion(memory.sharing.keys)
                    memory.fullRoundAt = now + Self.periodMilliseconds
                }
                var result = await CloudRound(provider: provider, caches: caches, leader: leader).run(changes, &memory)
                // A conflict needs no retry, because the next round sees the changed object.
                result.failures.removeAll { $0.error.isConflict }
                result.requeueAfter = (memory.fullRoundAt ?? now) - now
                stored.withLock { [memory] in if $0.resets == resets { $0.memory = memory } }
                return result
            }
        }
    }

    func registerHandlers() {
        guard let loop else { return }
        // A new leader looks at everything, so other masters keep no notes.
        caches.services.onChange { [unread] key, old, new in
            guard loop.isActive, [old, new].contains(where: { $0.map(CloudPlan.mayHaveLoadBalancer) == true }) else {
                return
            }
            unread.withLock { _ = $0.services.insert(key) }
            loop.enqueue(Self.queueKey)
        }
        caches.nodes.onChange { [unread] key, old, new in
            if let old, let new, CloudPlan.isSame(old, new) { return }
            guard loop.isActive else { return }
            unread.withLock { _ = $0.nodes.insert(key) }
            loop.enqueue(Self.queueKey)
        }
    }
}

/// One reconciliation of nodes, Services and routes.
private struct CloudRound {
    let provider: any CloudProvider
    let caches: Caches
    let leader: ActingLeader

    /// A round that may not act is followed by one that has forgotten all, as for a new leader.
    func run(_ changes: CloudChanges, _ memory: inout CloudMemory) async -> ReconcileResult {
        var total = ReconcileResult()
        let failed: CloudChanges = exchange(&memory.failed, with: CloudChanges())
        let nodes: [NodeView] = changes.nodes.union(failed.nodes).sorted().compactMap { caches.nodes.get($0) }
        // Workers that announce the addresses need no list of nodes from the provider.
        let names: [String]? = changes.nodes.isEmpty || provider.isAnnouncedByWorkers ? nil : caches.nodes.keys
        guard leader.mayAct else { return total }
        for node in nodes {
            let result: ReconcileResult = await syncNode(node)
            if !result.failures.isEmpty { memory.failed.nodes.insert(node.name) }
            total.merge(result)
        }
        var keys: Set<String> = changes.services.union(failed.services)
        if let names, exchange(&memory.nodeNames, with: names) != names { keys.formUnion(memory.sharing.keys) }
        let services: [JSON] = read(keys, into: &memory.sharing)
        guard leader.mayAct else { return total }
        for service in services { total.merge(await syncLoadBalancer(service, &memory)) }
        if !changes.nodes.isEmpty { total.merge(await syncRoutes()) }
        return total
    }

    /// Returns these Services, and those that share an address with them.
    private func read(_ keys: Set<String>, into sharing: inout AddressSharing) -> [JSON] {
        var services: [String: JSON] = [:]
        func read(_ key: String) {
            let service: JSON? = caches.services.get(key)
            services[key] = service.map(CloudPlan.mayHaveLoadBalancer) == true ? service : .none
            sharing.set(services[key], key: key)
        }
        keys.forEach(read)
        Set(keys.flatMap { sharing.sharers(with: $0) }).subtracting(keys).forEach(read)
        return services.sorted { $0.key < $1.key }.map(\.value)
    }

    private func syncRoutes() async -> ReconcileResult {
        // A provider that does not answer is asked again with the next look at everything.
        do throws(CloudError) {
            try await provider.ensureRoutes { [caches] in
                caches.nodes.all.flatMap { node in node.podCIDRs.map { CloudRoute(node: node.name, range: $0) } }
            }
            return ReconcileResult()
        } catch {
            // One call covers all routes, so one node gets the event.
            guard let node = caches.nodes.all.first else { return ReconcileResult() }
            return await warn(node, "FailedToCreateRoute", "Could not create the routes of the nodes: \(error)")
        }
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

    /// Creates, updates or deletes a Service's load balancer.
    private func syncLoadBalancer(_ service: JSON, _ memory: inout CloudMemory) async -> ReconcileResult {
        let announcement: Announcement = provider.isAnnouncedByWorkers ? .inStatus : .unneeded
        var changes: [Change] = []
        do throws(CloudError) {
            if CloudPlan.needsLoadBalancer(service) {
                let addresses: [String]? = try await provider.ensureLoadBalancer(
                    service, nodes: memory.nodeNames, choice: memory.sharing.choice(for: service.key))
                // The result is nil if the provider has no load balancers.
                guard let addresses else { return ReconcileResult() }
                memory.sharing.assign(addresses, to: service.key)
                changes = CloudPlan.assign(service, addresses, announcement, now: leader.now())
            } else if service.finalizers.contains(CloudPlan.finalizer) {
                _ = await leader.perform([.event(service, "DeletingLoadBalancer", "Deleting load balancer")])
                try await provider.deleteLoadBalancer(
                    namespace: service.namespace, name: service.name, uid: service.uid)
                memory.sharing.assign(nil, to: service.key)
                changes = CloudPlan.release(service)
            }
        } catch {
            memory.failed.services.insert(service.key)
            let text = "Error syncing load balancer: failed to ensure load balancer: \(error)"
            changes = [.event(service, warning: true, "SyncLoadBalancerFailed", text)]
            let choice: BalancerChoice = memory.sharing.choice(for: service.key)
            let kept: [String] = choice.own.filter { !choice.isBarred($0) }
            if CloudPlan.needsLoadBalancer(service), kept != choice.own {
                memory.sharing.assign(kept, to: service.key)
                changes += CloudPlan.assign(service, kept, announcement, now: leader.now())
            }
        }
        let result: ReconcileResult = await leader.perform(changes)
        if !result.failures.isEmpty { memory.failed.services.insert(service.key) }
        return result
    }
}
