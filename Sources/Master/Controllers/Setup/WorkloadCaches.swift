// The controllers' caches of Jobs, CronJobs, StatefulSets, PodDisruptionBudgets and autoscalers.

import API

package struct WorkloadCaches: Sendable {
    package let jobs: IndexedCache<JSON>
    package let cronJobs: IndexedCache<JSON>
    package let statefulSets: IndexedCache<JSON>
    let disruptionBudgets: IndexedCache<JSON>
    package let autoscalers: IndexedCache<JSON>

    init(_ registry: CacheRegistry) {
        jobs = .indexedBySelector(registry, InformerScope(.jobs))
        cronJobs = .wholeObjects(registry, InformerScope(.cronJobs))
        statefulSets = .wholeObjects(registry, InformerScope(.statefulSets))
        disruptionBudgets = .indexedBySelector(registry, InformerScope(.podDisruptionBudgets))
        autoscalers = .wholeObjects(registry, InformerScope(.horizontalPodAutoscalers))
    }
}

extension Caches {
    package var jobs: IndexedCache<JSON> { workloads.jobs }
    package var cronJobs: IndexedCache<JSON> { workloads.cronJobs }
    package var statefulSets: IndexedCache<JSON> { workloads.statefulSets }
    var disruptionBudgets: IndexedCache<JSON> { workloads.disruptionBudgets }
    package var autoscalers: IndexedCache<JSON> { workloads.autoscalers }
}
