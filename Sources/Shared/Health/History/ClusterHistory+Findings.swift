// Derives the entries about findings. The store has the open ones, so a finding that outlasts a leader begins once.
// No I/O.

extension ClusterHistory {
    /// A finding ends when it has been absent for so long, with the time at which it went. A new leader may need a
    /// while to see what its predecessor saw.
    package static let findingEndMilliseconds: Int64 = 20_000
    /// While so many findings are open, further ones are not recorded.
    package static let openFindingsMax: Int = 256

    /// `findings` are those of the leader's present verdict.
    package mutating func observe(findings: [HealthFinding], now: Int64) {
        let present: Set<String> = Set(findings.map(\.historyTitle))
        for title in names(in: .findings) {
            guard var standing = self[.findings, title] else { continue }
            if let ended = standing.absentSince, now - ended >= Self.findingEndMilliseconds {
                addEnd(of: title, at: ended, began: standing.troubledSince ?? ended, now: now)
                self[.findings, title] = nil
            } else {
                standing.absentSince = present.contains(title) ? nil : min(standing.absentSince ?? now, now)
                self[.findings, title] = standing
            }
        }
        for finding in findings {
            let title: String = finding.historyTitle
            guard self[.findings, title] == nil, count(in: .findings) < Self.openFindingsMax else { continue }
            let began: Int64 = finding.start(now: now)
            addBeginning(of: title, at: began, finding.historyDescription, now: now)
            self[.findings, title] = Standing(troubledSince: began)
        }
    }

    /// Records an episode unless the history has that finding for that time, from the leader or from another master.
    mutating func observe(_ episode: FindingEpisode, of master: String, now: Int64) {
        marks.episodes[master] = max(marks.episodes[master] ?? 0, episode.ended)
        let isRecorded: Bool = slots(of: .findingEnded).contains {
            $0.subject == episode.title && $0.lastTime >= episode.began
        }
        guard !isRecorded, self[.findings, episode.title] == nil else { return }
        addBeginning(of: episode.title, at: episode.began, episode.description, seenBy: master, now: now)
        addEnd(of: episode.title, at: episode.ended, began: episode.began, now: now)
    }

    private mutating func addBeginning(
        of title: String, at time: Int64, _ description: String, seenBy master: String? = nil, now: Int64
    ) {
        let place: String = master.map { " on \($0)" } ?? ""
        add(HistoryEntry(.findingBegan, title, at: time, "Finding \(title) began\(place), \(description)"), now: now)
    }

    private mutating func addEnd(of title: String, at time: Int64, began: Int64, now: Int64) {
        let message: String = "Finding \(title) ended after \(HistoryEntry.length(time - began))."
        add(HistoryEntry(.findingEnded, title, at: time, message), now: now)
    }
}
