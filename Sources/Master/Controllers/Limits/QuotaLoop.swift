// The ResourceQuota controller. It recounts the usage when a quota is created or changed, when an object in its
// namespace is deleted, when a pod finishes, is resized or outlives its grace period, when a claim or a Service
// changes, and every few minutes.

import API

struct QuotaLoop: ControllerArea {
    /// The minimum time between two recounts of a quota, so that a burst of deletions causes only one recount.
    private static let pauseMilliseconds: Int64 = 250
    private static let periodMilliseconds: Int64 = 300_000
    private let caches: Caches
    private let quotas: IndexedCache<JSON>
    /// Used only to learn of deletions, because it watches every kind.
    private let collector: GarbageCollector
    private let loop: Loop

    init(_ setup: ControllerSetup) {
        caches = setup.caches
        collector = setup.collector
        let quotas = setup.caches.quotas
        self.quotas = quotas
        let served = setup.options.served
        let lastRecountTimes = Locked<[String: Int64]>([:])
        loop = Loop("resourcequota-controller", setup, seed: { quotas.keys }) { key, leader in
            guard let cachedQuota = quotas.get(key) else {
                lastRecountTimes.withLock { $0[key] = nil }
                return ReconcileResult()
            }
            let now = MonotonicClock.milliseconds
            let wait = lastRecountTimes.withLock { times -> Int64 in
                let remainingPause = times[key].map { $0 + Self.pauseMilliseconds - now } ?? 0
                if remainingPause <= 0 { times[key] = now }
                return remainingPause
            }
            if wait > 0 { return ReconcileResult(requeueAfter: wait) }
            return await Self.recount(cachedQuota, served.current(), leader)
        }
    }

    /// Recounts a quota's usage. The quota is read before the objects are listed: an object that is created later
    /// changes the quota, so the update with the outdated count fails with a conflict.
    private static func recount(
        _ cachedQuota: JSON, _ served: [ServedResource], _ leader: ActingLeader
    ) async -> ReconcileResult {
        do throws(StatusError) {
            let quota = try await leader.client.get(
                .resourceQuotas, namespace: cachedQuota.namespace, name: cachedQuota.name)
            var objects: [GroupVersionResource: [JSON]] = [:]
            for resource in QuotaPlan.resources(quota, served) {
                let list = try await leader.client.list(resource, namespace: quota.namespace, ListOptions())
                objects[resource] = list.items
            }
            let seconds = Double(leader.now()) / 1000
            var result = ReconcileResult(requeueAfter: nextRecount(objects[.pods] ?? [], now: seconds))
            guard let changed = QuotaPlan.changes(quota, objects, now: seconds) else { return result }
            result.merge(await leader.perform([.updateStatus(.resourceQuotas, changed)]))
            return result
        } catch { return error.isNotFound ? ReconcileResult() : ReconcileResult.retryInOneSecond }
    }

    /// The milliseconds until the next recount. No event reports that a pod on a dead node has stopped counting.
    private static func nextRecount(_ pods: [JSON], now: Double) -> Int64 {
        let waits: [Double] = pods.compactMap(QuotaUsage.chargedUntil).filter { $0 >= now }.map {
            ($0 - now) * 1000 + 1
        }
        return Int64(min(waits.min() ?? .infinity, Double(periodMilliseconds)))
    }

    func registerHandlers() {
        quotas.onChange { [loop] key, old, new in
            guard let new else { return }
            if old?["spec"] != new["spec"] || old?["status", "hard"] != new["status", "hard"] { loop.enqueue(key) }
        }
        collector.onDelete { [self] namespace in enqueueQuotas(namespace) }
        caches.pods.onChange { [self] _, old, new in
            guard let old, let new else { return }
            // After a resize, the amounts in the status count too.
            if old.isFinished != new.isFinished || old.isBeingDeleted != new.isBeingDeleted || new.isEdited
                || old.replacement != new.replacement
            {
                enqueueQuotas(new.namespace)
            }
        }
        caches.storage.claims.onChange { [self] _, old, new in
            if old != nil, let new { enqueueQuotas(new.namespace) }
        }
        caches.services.onChange { [self] _, old, new in
            if let old, let new, old["spec"] != new["spec"] { enqueueQuotas(new.namespace) }
        }
    }

    private func enqueueQuotas(_ namespace: String) {
        if namespace.isEmpty { return }
        for quota in quotas.values("ns:\(namespace)") { loop.enqueue(quota.key) }
    }
}
