// A drill beside the last one on the same cluster. Both are the documents of `-o json`. Faults are matched by their
// names, and each shows its worst step, so that the number of repetitions and the struck machine do not matter. No I/O.
import API

package struct DrillComparison: Sendable {
    /// The steps of one fault in one drill.
    private struct Figures: Sendable {
        let steps: Int
        let failed: Int
        /// nil if a step had no write.
        let pause: Int64?
        /// nil without probes.
        let outage: Int64?
        let probes: Set<String>

        init(_ steps: [JSON]) {
            let pauses = steps.compactMap { $0["pauseMilliseconds"]?.int }
            let outages: [JSON] = steps.flatMap { $0["outages"]?.elements ?? [] }
            (self.steps, failed) = (steps.count, steps.count { $0["passed"] != true })
            pause = pauses.count == steps.count ? pauses.max() : nil
            outage = outages.compactMap { $0["milliseconds"]?.int }.max()
            probes = Set(outages.map { $0["probe"]?.string ?? "" })
        }

        var tree: JSON {
            [
                "steps": .int(Int64(steps)), "failedSteps": .int(Int64(failed)),
                "pauseMilliseconds": pause.map { .int($0) } ?? .null,
                "outageMilliseconds": outage.map { .int($0) } ?? .null
            ]
        }
    }

    private let date: String
    private var faults: [(name: String, last: Figures, now: Figures)] = []

    /// nil unless `last` is a drill of the same cluster.
    package init?(last: JSON, now: JSON) {
        guard let date = last["date"]?.string, last["cluster", "caHash"] == now["cluster", "caHash"] else { return nil }
        self.date = date
        var seen: Set<String> = []
        for name in (now["steps"]?.elements ?? []).compactMap({ $0["fault"]?.string }) where seen.insert(name).inserted
        {
            let both: [[JSON]] = [last, now].map { drill in
                (drill["steps"]?.elements ?? []).filter { $0["fault"]?.string == name }
            }
            if !both[0].isEmpty { faults.append((name, Figures(both[0]), Figures(both[1]))) }
        }
    }

    /// Outages of other probes say nothing about this application.
    private var hasOutages: Bool { faults.contains { $0.now.outage != nil && $0.last.probes == $0.now.probes } }

    var title: String {
        faults.isEmpty
            ? "The last drill (\(date)) had none of these faults"
            : "From the last drill (\(date)) to this one, by the worst step of each fault"
    }

    var headings: [String] { ["FAULT", "WRITES PAUSED"] + (hasOutages ? ["YOUR OUTAGE"] : []) + ["FAILED STEPS"] }

    var rows: [[String]] {
        faults.map { name, last, now in
            func change(_ text: (Figures) -> String) -> String { "\(text(last)) -> \(text(now))" }
            let outage: [String] = hasOutages ? [change { "\($0.outage ?? 0) ms" }] : []
            return [name, change { $0.pause.map { "\($0) ms" } ?? "no write" }] + outage
                + [change { "\($0.failed) of \($0.steps)" }]
        }
    }

    var lines: [String] {
        if faults.isEmpty { return [title + "."] }
        let table = [headings] + rows
        let widths = headings.indices.map { column in table.map { $0[column].count }.max() ?? 0 }
        return [title + ":"] + table.map { DrillStep.columns($0, widths: widths) }
    }

    var tree: JSON {
        let faults: [JSON] = faults.map { ["fault": .string($0.name), "last": $0.last.tree, "now": $0.now.tree] }
        return ["lastDate": .string(date), "faults": .array(faults)]
    }
}
