// The rule about controllers that wait for a cache of the leading master. No I/O.

extension HealthRules {
    var caches: [Symptom] {
        answers.flatMap { (master: MasterEvidence, report: MasterReport) -> [Symptom] in
            report.cacheWaits.map { (resource: String, loops: [String]) -> Symptom in
                Symptom(
                    .cacheBehind, "\(resource)@\(master.name)",
                    "its cache on \(master.name) has not caught up, so these wait: \(loops.joined(separator: ", "))",
                    remedy: "mend the error that this shows: kubectl get \(resource) -A; if it shows none: "
                        + remedies.restart(.master, name: master.name, address: master.host))
            }
        }
    }
}
