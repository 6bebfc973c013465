// Names of the resources of Jobs, StatefulSets, disruption budgets and autoscalers, and of others that their
// controllers use.

extension GroupVersionResource {
    package static let jobs = Self("batch", "v1", "jobs")
    package static let cronJobs = Self("batch", "v1", "cronjobs")
    package static let statefulSets = Self("apps", "v1", "statefulsets")
    package static let podDisruptionBudgets = Self("policy", "v1", "poddisruptionbudgets")
    package static let horizontalPodAutoscalers = Self("autoscaling", "v2", "horizontalpodautoscalers")
}
