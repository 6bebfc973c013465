// The rule about workloads that have worked and have stopped. No I/O.

extension HealthRules {
    /// A fault of a node explains missing replicas, but not that users have lost the application.
    func workloads(beside causes: [Symptom]) -> [Symptom] {
        let isExplained: Bool = causes.contains { $0.name.area == .node }
        var seen: Set<String> = []
        return currentReports.flatMap(\.vitals.outcomes.stoppedWorkloads).sorted { $0.isDown && !$1.isDown }
            .filter { !$0.evidence.isEmpty && ($0.isDown || !isExplained) && seen.insert($0.key).inserted }
            .map { (workload: StoppedWorkload) -> Symptom in
                let object: String = "-n " + workload.key.replacing("/", with: " ", maxReplacements: 1)
                return Symptom(
                    workload.isDown ? .workloadDown : .workloadDegraded, workload.key, workload.evidence,
                    remedy: "fix the other findings first; then: kubectl describe \(object); if this is meant: "
                        + "kubectl annotate \(object) \(Workload.annotation)=ignore")
            }
    }
}
