// One message about the verdict, in the form that its receiver takes. Evidence has the words of nodes, so it is escaped
// and bounded. No I/O.
import API
import System

package enum NoticeFormat: String, CaseIterable, Sendable {
    /// A list of alerts for `POST /api/v2/alerts`.
    case alertmanager
    /// Plain text for a topic, with the title and the priority in headers.
    case ntfy
    /// `{"text": ...}` for an incoming webhook.
    case slack
}

package struct Notice: Sendable {
    /// ntfy turns a text of 4,096 bytes into an attachment.
    package static let textBytesMax: Int = 3800
    /// Alertmanager resolves an alert that is not repeated for so long. The death of all masters must not look like
    /// the end of their faults.
    private static let alertSeconds: Double = 3600
    /// Alertmanager forgets its alerts in a restart, and asks clients to repeat a resolved one for five minutes.
    private static let resolvedSeconds: Double = 300

    private let cluster: String
    private let sender: String
    private let now: Double
    /// nil for a test.
    private let level: HealthLevel?
    /// The news first, and among them the worst.
    private let entries: [NoticeLedger.Entry]
    /// Whether something fails now. A finding that has gone and may return wakes nobody.
    private let isUrgent: Bool

    /// The part of a message about one finding.
    private struct Paragraph {
        var text: String
        var isNews: Bool
    }

    /// `floor` is the level of what other ledgers have told the receiver.
    package init(_ ledger: NoticeLedger, floor: HealthLevel = .ok, cluster: String, sender: String, now: Double) {
        (self.cluster, self.sender, self.now, level) = (cluster, sender, now, max(ledger.level, floor))
        func rank(_ entry: NoticeLedger.Entry) -> (Int, Int, Int) {
            (entry.stage.isNews ? 0 : 1, entry.stage.isOver ? 1 : 0, -entry.finding.level.rank)
        }
        entries = ledger.entries.filter { $0.stage != .closed || now - ($0.absentSince ?? 0) < Self.resolvedSeconds }
            .sorted { rank($0) < rank($1) }
        isUrgent =
            floor == .failing || ledger.entries.contains { $0.finding.level == .failing && $0.absentSince == nil }
    }

    package init(testOf cluster: String, sender: String, now: Double) {
        (self.cluster, self.sender, self.now, level, entries) = (cluster, sender, now, nil, [])
        isUrgent = false
    }

    /// Whether Alertmanager would get any alert.
    package var hasAlerts: Bool { level == nil || !entries.isEmpty }

    /// Whether a receiver with this format would learn anything.
    package func hasContent(as format: NoticeFormat) -> Bool {
        format == .alertmanager ? hasAlerts : level == nil || paragraphs.contains(where: \.isNews)
    }

    /// The headers and the body of the POST.
    package func request(as format: NoticeFormat) -> (headers: [(String, String)], body: [UInt8]) {
        let json: [(String, String)] = [("content-type", "application/json")]
        switch format {
        case .alertmanager: return (json, JSON.array(level == nil ? [testAlert] : entries.map(alert)).serialized())
        case .ntfy:
            let headers: [(String, String)] = [
                ("content-type", "text/plain; charset=utf-8"), ("x-title", title),
                ("x-priority", isUrgent ? "urgent" : "default")
            ]
            return (headers, Array(text.utf8))
        case .slack:
            // Slack would read `<!channel>` and links in the evidence.
            let escaped: String = "\(title)\n\(text)".unicodeScalars.map {
                $0 == "&" ? "&amp;" : $0 == "<" ? "&lt;" : $0 == ">" ? "&gt;" : String($0)
            }.joined()
            let tree: JSON = ["text": .string(escaped)]
            return (json, tree.serialized())
        }
    }

    // MARK: Text

    private var title: String { "\(cluster): \(level?.rawValue ?? "test")" }

    private var text: String {
        guard level != nil else { return "This is a test from the master \(sender). Nothing has happened." }
        let all: [String] = paragraphs.map(\.text)
        var bytes: Int = 0
        let shown: ArraySlice<String> = all.prefix { paragraph in
            bytes += paragraph.utf8.count + 1
            return bytes <= Self.textBytesMax - 400
        }
        let rest: [String] = shown.count < all.count ? ["and \(all.count - shown.count) more: see tern doctor"] : []
        return (Array(shown) + rest + ["from \(sender) at \(Timestamp.text(now))"]).joined(separator: "\n")
    }

    /// A finding that has changed its level has two entries, and one paragraph: that of the entry which is not over, or
    /// else of the worse one.
    private var paragraphs: [Paragraph] {
        func rank(_ entry: NoticeLedger.Entry) -> (Int, Int) { (entry.stage.isOver ? 0 : 1, entry.finding.level.rank) }
        let told: [NoticeLedger.Entry] = entries.filter { $0.stage != .closed }
        let all: [Paragraph] = told.compactMap { (entry: NoticeLedger.Entry) -> Paragraph? in
            let finding: HealthFinding = entry.finding
            let twin: NoticeLedger.Entry? = told.first { (other: NoticeLedger.Entry) -> Bool in
                other.finding.name == finding.name && other.finding.subject == finding.subject
                    && other.finding.level != finding.level
            }
            if let twin, rank(twin) > rank(entry) { return nil }
            if let twin, !entry.stage.isOver, entry.stage == .began || twin.finding.level > finding.level {
                let change: String = "from \(twin.finding.level.rawValue) to \(finding.level.rawValue)"
                let text: String = "changed: \(finding.historyTitle), \(change): \(finding.evidence)"
                return Paragraph(text: "\(text)\n    fix: \(finding.remedy)", isNews: true)
            }
            return Self.paragraph(entry).map { Paragraph(text: $0, isNews: entry.stage.isNews) }
        }
        return all.filter(\.isNews) + all.filter { !$0.isNews }
    }

    private static func paragraph(_ entry: NoticeLedger.Entry) -> String? {
        let finding: HealthFinding = entry.finding
        let head: String = "\(finding.historyTitle), \(finding.level.rawValue)"
        let length: String = Timestamp.humanDuration(max(0, (entry.absentSince ?? 0) - finding.since))
        switch entry.stage {
        case .began: return "began: \(head): \(finding.evidence)\n    fix: \(finding.remedy)"
        case .passed: return "began and ended after \(length): \(head): \(finding.evidence)"
        case .ended: return "ended after \(length): \(finding.historyTitle)"
        case .open: return "still open: \(head)"
        case .closed: return nil
        }
    }

    // MARK: Alerts

    /// Its name, labels and annotations are those of the rules for Prometheus, so that the same routes fit both.
    private func alert(_ entry: NoticeLedger.Entry) -> JSON {
        let finding: HealthFinding = entry.finding, isFailing: Bool = finding.level == .failing
        let labels: [String: String] = [
            "alertname": isFailing ? "TernFailing" : "TernAtRisk", "severity": isFailing ? "critical" : "warning",
            "cluster": cluster, "name": finding.name, "subject": finding.subject
        ]
        let annotations: [String: String] = [
            "summary": "The cluster is \(finding.level.rawValue): \(finding.name) of \(finding.subject)",
            "description": finding.evidence, "mend": finding.remedy, "sender": sender
        ]
        var end: Double = entry.stage.isOver ? entry.absentSince ?? now : now + Self.alertSeconds
        // Alertmanager tells nobody of an alert that arrives resolved. So this one fires, and then ends by itself.
        if entry.stage == .passed { end = now + Self.resolvedSeconds }
        return Self.alert(labels, annotations, from: min(finding.since, end, now), to: end)
    }

    private var testAlert: JSON {
        Self.alert(
            ["alertname": "TernTest", "severity": "warning", "cluster": cluster, "subject": sender], ["summary": text],
            from: now, to: now + Self.resolvedSeconds)
    }

    private static func alert(
        _ labels: [String: String], _ annotations: [String: String], from start: Double, to end: Double
    ) -> JSON {
        [
            "labels": JSON(labels), "annotations": JSON(annotations), "startsAt": .string(Timestamp.text(start)),
            "endsAt": .string(Timestamp.text(end))
        ]
    }
}
