// Finds what stops work although all machines are well: loops, watches and webhooks. No I/O.
import API
import Health

extension Diagnosis {
    /// So many refusals in a row are no user's single mistake.
    private static let refusalsMin: Int64 = 5
    /// Older reports are over.
    private static let recentSeconds: Double = 360

    /// An upgrade may be the cure, so none of these findings holds one back.
    private static func obstacle(_ subject: String, _ trouble: String, remedy: String) -> Finding {
        var finding: Finding = Finding(subject, trouble, remedy: remedy)
        finding.allowsUpgrade = true
        return finding
    }

    /// All of these fail on a master that cannot serve, and the verdict names that master.
    package static func obstacles(_ reports: [MasterReport]) -> [Finding] {
        let serving: [MasterReport] = reports.filter { $0.vitals.unready == nil }
        return loops(serving) + webhooks(serving) + aggregatedAPIs(serving)
    }

    private static func loops(_ reports: [MasterReport]) -> [Finding] {
        var seen: Set<MasterReport.LoopTrouble> = []
        let troubles: [MasterReport.LoopTrouble] = reports.flatMap(\.loops).filter { seen.insert($0).inserted }
        // A loop that stands still is part of the verdict. These two are mostly the fault of one user's object.
        let remedies: [(LoopMonitor.Trouble.Kind, String, String)] = [
            (.failing, "keeps failing on", "remove that cause; the loop tries again by itself"),
            (.setAside, "has set aside", "change or delete it; to try again: kubectl delete --raw /tern/set-aside")
        ]
        return remedies.flatMap { (kind: LoopMonitor.Trouble.Kind, verb: String, remedy: String) -> [Finding] in
            troubles.filter { $0.state == kind }.prefix(listedItemsMax).map {
                obstacle($0.loop, "it \(verb) \($0.object): \($0.reason)", remedy: remedy)
            }
        }
    }

    private static func webhooks(_ reports: [MasterReport]) -> [Finding] {
        let refusals: [String: Int64] = Dictionary(
            reports.flatMap(\.webhookRefusals).map { ($0, $1) }, uniquingKeysWith: &+)
        return refusals.filter { $0.value >= refusalsMin }.keys.sorted().map {
            obstacle(
                "webhook \($0)", "it has refused or failed all of its last requests",
                remedy: "mend its server, or delete its configuration: "
                    + "kubectl get validatingwebhookconfigurations,mutatingwebhookconfigurations")
        }
    }

    /// A namespace cannot be deleted while an aggregated API cannot say what it holds there.
    private static func aggregatedAPIs(_ reports: [MasterReport]) -> [Finding] {
        Set(reports.flatMap(\.unavailableAPIServices)).sorted().map {
            obstacle(
                "APIService \($0)", "its server does not answer, so its resources fail and deleted namespaces stay",
                remedy: "mend the server that 'kubectl describe apiservice \($0)' names, or delete the APIService")
        }
    }

    /// Reads the workers' events of the reason `WatchStalled`. A watch that goes on failing repeats its event, so one
    /// from before its node became ready is over: a new cluster refuses watches until it has its roles.
    package static func stalledWatches(_ events: [JSON], nodes: [JSON], now: Double) -> [Finding] {
        var readySince: [String: Double] = [:]
        for node in nodes {
            let ready: JSON? = node["status", "conditions"]?.elements.first { $0["type"] == "Ready" }
            guard ready?["status"] == "True" else { continue }
            readySince[node.name] = ready?["lastTransitionTime"]?.string.flatMap(Timestamp.parse)
        }
        return events.filter { event in
            let time: Double = event["lastTimestamp"]?.string.flatMap(Timestamp.parse) ?? 0
            return now - time < recentSeconds
                && time > readySince[event["involvedObject", "name"]?.string ?? ""] ?? 0
        }.prefix(listedItemsMax).map {
            var finding = Finding(
                .node($0["involvedObject", "name"]?.string ?? ""), $0["message"]?.string ?? "",
                remedy: "on that machine: journalctl -u tern-worker")
            finding.allowsUpgrade = true
            return finding
        }
    }
}
