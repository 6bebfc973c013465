// The rule about claims whose data is lost. No I/O.
import LocalVolumes

extension HealthRules {
    /// The claims are replicated, so they are best read from a master that is current. During an election none is,
    /// which must not end a finding.
    var lostVolumes: [Symptom] {
        let current: [MasterReport] = answers.map(\.report).filter(\.isReady)
        let reports: [MasterReport] = current.isEmpty ? answers.map(\.report) : current
        var seen: Set<String> = []
        return reports.flatMap(\.vitals.outcomes.lostVolumes).filter { seen.insert($0.claim).inserted }
            .map { Symptom(.volumeLost, $0.claim, $0.evidence, remedy: $0.remedy) }
    }
}
