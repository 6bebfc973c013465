// The ResourceQuota controller. It recounts the usage when a quota is created or changed, when an object in its
// namespace is deleted, when a pod finishes, is resized or outlives its grace period, when a claim or a Service
// changes, and every few minutes.

import API

struct QuotaLoop: ControllerArea {
    /// The minimum time between two recounts of a quota, so that a burst of deletions causes only one recount.
    private static let pauseMilliseconds: Int64 = 250
    private static let periodMilliseconds: Int64 = 300_000
    /// The API server charges objects only to the limits in a quota's status. So the count that first writes a limit
    /// there misses objects that are being created, and is repeated after this time.
    private static let newLimitMilliseconds: Int64 = 2000
    /// A list of so few pods costs less than the wait for the cache.
    private static let listedPodsMax: Int = 32
    private let caches: Caches
    private let quotas: IndexedCache<JSON>
    /// Used only to learn of deletions, because it watches every kind.
    private let collector: GarbageCollector
    private let loop: Loop
    /// By the quota's key.
    private let memories: Locked<[String: Memory]>

    /// What one recount of a quota leaves to the next.
    private struct Memory: Sendable {
        var recountedAt: Int64?
        /// The next recount of all kinds. Until it is due, only the pods and what has changed are counted.
        var complete: (due: Int64, spec: JSON?)?
        /// The resources, as `groupResource`, of which an object was deleted or changed since their last count.
        var changed: Set<String> = []
        /// The quota's `status.used` after the last recount.
        var used: JSON?
        var charges: PodCharges?
    }

    init(_ setup: ControllerSetup) {
        let (caches, quotas, served) = (setup.caches, setup.caches.quotas, setup.options.served)
        let memories: Locked<[String: Memory]> = Locked([:])
        (self.caches, self.quotas, self.memories, collector) = (caches, quotas, memories, setup.collector)
        let seed = { @Sendable () -> [String] in
            memories.withLock { for key in $0.keys { $0[key]?.complete = nil } }
            return quotas.keys
        }
        loop = Loop("resourcequota-controller", setup, seed: seed) { key, leader in
            guard let cachedQuota = quotas.get(key) else {
                memories.withLock { $0[key] = nil }
                return ReconcileResult()
            }
            let now = MonotonicClock.milliseconds
            let wait: Int64 = memories.withLock { $0[key]?.recountedAt.map { $0 + Self.pauseMilliseconds - now } ?? 0 }
            if wait > 0 { return ReconcileResult(requeueAfter: wait) }
            var memory: Memory = memories.withLock { $0.removeValue(forKey: key) } ?? Memory()
            memory.recountedAt = now
            let result: ReconcileResult = await Self.recount(cachedQuota, &memory, served.current(), caches, leader)
            memories.withLock { [memory] memories in
                let changedMeanwhile: Set<String> = memories.updateValue(memory, forKey: key)?.changed ?? []
                memories[key]?.changed.formUnion(changedMeanwhile)
            }
            return result
        }
    }

    /// Recounts a quota's usage. The quota is read before the objects are listed: an object that is created later
    /// changes the quota, so the update with the outdated count fails with a conflict.
    private static func recount(
        _ cachedQuota: JSON, _ memory: inout Memory, _ served: [ServedResource], _ caches: Caches,
        _ leader: ActingLeader
    ) async -> ReconcileResult {
        do throws(StatusError) {
            let quota = try await leader.client.get(
                .resourceQuotas, namespace: cachedQuota.namespace, name: cachedQuota.name)
            let now: Int64 = MonotonicClock.milliseconds
            let isComplete: Bool =
                memory.complete.map { $0.spec != quota["spec"] || now >= $0.due } ?? true
            var (objects, skipped): ([GroupVersionResource: [JSON]], [GroupVersionResource]) = ([:], [])
            let known: PodCharges? = memory.charges.take()
            for resource in QuotaPlan.resources(quota, served) {
                if resource == .pods {
                    memory.charges = try await podCharges(under: quota, known: known, caches, leader)
                    objects[resource] = memory.charges?.varying
                } else if isComplete || memory.changed.contains(resource.groupResource)
                    || !QuotaPlan.hasUsage(quota, of: resource, asIn: memory.used)
                {
                    var options: ListOptions = ListOptions()
                    options.isMetadataOnly = QuotaPlan.onlyCounts(resource, for: quota)
                    objects[resource] = try await leader.client.list(
                        resource, namespace: quota.namespace, options
                    ).items
                } else {
                    skipped.append(resource)
                }
            }
            let seconds = Double(leader.now()) / 1000
            let changed: JSON? = QuotaPlan.changes(
                quota, objects, fixed: memory.charges?.fixed ?? [:], skipped: skipped, now: seconds)
            var result: ReconcileResult = await leader.perform(
                changed.map { [.updateStatus(.resourceQuotas, $0)] } ?? [])
            guard result.failures.isEmpty, leader.mayAct else { return result }
            (memory.changed, memory.used) = ([], (changed ?? quota)["status", "used"])
            let countedAt: Int64 = MonotonicClock.milliseconds
            if let changed, changed["status", "hard"] != quota["status", "hard"] {
                memory.complete = (countedAt + newLimitMilliseconds, quota["spec"])
            } else if isComplete {
                memory.complete = (now + periodMilliseconds, quota["spec"])
            }
            let untilComplete: Int64 = max(1, (memory.complete?.due ?? countedAt) - countedAt)
            result.requeueAfter = min(untilComplete, nextRecount(objects[.pods] ?? [], now: seconds))
            return result
        } catch { return error.isNotFound ? ReconcileResult() : ReconcileResult.retryInOneSecond }
    }

    /// Reads the pods that the cache shows to have changed, or lists all if that is cheaper.
    private static func podCharges(
        under quota: JSON, known: PodCharges?, _ caches: Caches, _ leader: ActingLeader
    ) async throws(StatusError) -> PodCharges {
        let spec: JSON = quota["spec"] ?? [:]
        if var charges = known, charges.spec == spec, charges.count > listedPodsMax {
            await caches.gates.catchUp()
            let pods: [PodView] = caches.pods.values("ns:\(quota.namespace)")
            let names: [String] = charges.outdated(among: pods)
            if names.count <= pods.count / 8 {
                for name in names {
                    charges.set(
                        try await leader.client.find(.pods, namespace: quota.namespace, name: name), named: name)
                }
                return charges
            }
        }
        var charges: PodCharges = PodCharges(spec: spec)
        for pod in try await leader.client.list(.pods, namespace: quota.namespace, ListOptions()).items {
            charges.set(pod, named: pod.name)
        }
        return charges
    }

    /// The milliseconds until the next recount. No event reports that a pod on a dead node has stopped counting.
    private static func nextRecount(_ pods: [JSON], now: Double) -> Int64 {
        let waits: [Double] = pods.compactMap(QuotaUsage.chargedUntil).filter { $0 >= now }.map {
            ($0 - now) * 1000 + 1
        }
        return Int64(min(waits.min() ?? .infinity, Double(periodMilliseconds)))
    }

    func registerHandlers() {
        quotas.onChange { [loop, memories] key, old, new in
            guard let new else { return memories.withLock { $0[key] = nil } }
            if old?["spec"] != new["spec"] || old?["status", "hard"] != new["status", "hard"] { loop.enqueue(key) }
        }
        collector.onDelete { [self] resource, namespace in enqueueQuotas(of: resource, in: namespace) }
        caches.pods.onChange { [self] _, old, new in
            guard let old, let new else { return }
            // After a resize, the amounts in the status count too.
            if old.isFinished != new.isFinished || old.isBeingDeleted != new.isBeingDeleted || new.isEdited
                || old.replacement != new.replacement
            {
                enqueueQuotas(of: .pods, in: new.namespace)
            }
        }
        caches.storage.claims.onChange { [self] _, old, new in
            if old != nil, let new { enqueueQuotas(of: .persistentVolumeClaims, in: new.namespace) }
        }
        caches.services.onChange { [self] _, old, new in
            if let old, let new, old["spec"] != new["spec"] { enqueueQuotas(of: .services, in: new.namespace) }
        }
    }

    private func enqueueQuotas(of resource: GroupVersionResource, in namespace: String) {
        guard !namespace.isEmpty, loop.isActive else { return }
        for quota in quotas.values("counts:\(namespace)/\(resource.groupResource)") {
            memories.withLock { _ = $0[quota.key, default: Memory()].changed.insert(resource.groupResource) }
            loop.enqueue(quota.key)
        }
    }
}
