// The rule about claims whose data is lost. No I/O.
import LocalVolumes

extension HealthRules {
    var lostVolumes: [Symptom] {
        var seen: Set<String> = []
        return currentReports.flatMap(\.vitals.outcomes.lostVolumes).filter { seen.insert($0.claim).inserted }
            .map { Symptom(.volumeLost, $0.claim, $0.evidence, remedy: $0.remedy) }
    }
}
