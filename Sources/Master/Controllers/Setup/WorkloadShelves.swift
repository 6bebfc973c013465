// The controllers' caches of Jobs, CronJobs, StatefulSets, PodDisruptionBudgets and autoscalers.

import API

package struct WorkloadShelves: Sendable {
    package let jobs: Shelf<JSON>
    package let cronJobs: Shelf<JSON>
    package let statefulSets: Shelf<JSON>
    let disruptionBudgets: Shelf<JSON>
    package let autoscalers: Shelf<JSON>

    init(_ shelves: ShelfRegister) {
        jobs = .pickers(shelves, InformerScope(.jobs))
        cronJobs = .trees(shelves, InformerScope(.cronJobs))
        statefulSets = .trees(shelves, InformerScope(.statefulSets))
        disruptionBudgets = .pickers(shelves, InformerScope(.podDisruptionBudgets))
        autoscalers = .trees(shelves, InformerScope(.horizontalPodAutoscalers))
    }
}

extension Caches {
    package var jobs: Shelf<JSON> { workloads.jobs }
    package var cronJobs: Shelf<JSON> { workloads.cronJobs }
    package var statefulSets: Shelf<JSON> { workloads.statefulSets }
    var disruptionBudgets: Shelf<JSON> { workloads.disruptionBudgets }
    package var autoscalers: Shelf<JSON> { workloads.autoscalers }
}
