// Judges what the proxy has recorded of an operator. Some conduct is wrong in any round; the rest is compared with that
// of the rounds without faults. No I/O.
import API
import ChaosCore

package struct Conduct: Sendable {
    let log: WriteLog
    /// The watches of each process that deliver events now.
    let hearing: [Caller: Set<APICall>]
    let now: Moment

    package init(_ log: WriteLog, hearing: [Caller: Set<APICall>] = [:], now: Moment) {
        (self.log, self.hearing, self.now) = (log, hearing, now)
    }

    /// `calm` is empty in a round without faults. A Lease has returned if it was renewed after `disturbed`.
    package func breaches(calm: [Conduct], disturbed: Moment = 0) -> Breaches {
        var found: Breaches = [
            .exit: log.suddenExits.compactMap { breach(.exits, "", "--run", "it ended with status \($0)") },
            .pause: log.refusals.hotLoops.compactMap { breach(.repeats, $0, "\($0.verb) was repeated in a hot loop") },
            .lease: log.writesWithoutLock.compactMap { lock, call in
                breach(.leases, lock.resource.groupResource, "\(lock)", "after a rival took it came \(call)")
            }
        ]
        if calm.isEmpty {
            found[.recovery] = vacantElections(since: disturbed)
        } else {
            let forbidden = calm.reduce(log.refusals.forbidden) { $0.subtracting($1.log.refusals.forbidden) }
            found[.rights] = forbidden.compactMap { breach(.rights, $0, "\($0) is forbidden") }
            found[.pause, default: []] += log.refusals.loopsWithNewNames(usual: calm.map(\.log.attempts).max() ?? 0)
                .compactMap { breach(.repeats, $0, "create was repeated in a hot loop, each time with another name") }
            found[.deletion] = excess(log.deletions.counts, over: calm.map(\.log.deletions.counts), .deletions) {
                "it was deleted \(times($0))"
            }
            found[.replacement] = ReplacementLog.Cause.allCases.flatMap { cause in
                let usual = calm.map { $0.log.replacements.counts[cause] ?? [:] }
                return excess(log.replacements.counts[cause] ?? [:], over: usual, .replacements, text: cause.text)
            }
            if log.restart.isFinished {
                found[.restart] = log.restart.changes.map {
                    Breach(object: $0.object, text: $0.text, remedy: $0.remedy)
                }
            }
            found[.recovery] = lostWatches(calm) + lostLocks(calm, since: disturbed)
        }
        return found.mapValues { Set($0).sorted { ($0.object, $0.text) < ($1.object, $1.text) } }
    }

    /// The writes that keep the operator from rest.
    package func unrest(since: Moment) -> [Breach] {
        if let (at, call) = log.lastChange, at > since {
            let resource = call.resource.groupResource
            // Most such writes only stamp a field anew.
            let changed = log.journal.writes.last?.changed ?? []
            let remedy = changed.count == 1 ? "\(resource):\(changed[0])" : resource
            return [Breach(object: call.object, text: "it is still being changed", remedy: remedy)]
        }
        guard let (at, call) = log.lastRepetition, at > since else { return [] }
        return [breach(.repeats, call, "\(call.verb) is repeated without an effect, more than twice a second")]
            .compactMap(
                \.self)
    }

    private func breach(_ part: Exemptions.Part, _ call: APICall, _ text: String) -> Breach? {
        breach(part, call.resource.groupResource, call.object, text)
    }

    private func breach(_ part: Exemptions.Part, _ resource: String, _ object: String, _ text: String) -> Breach? {
        guard !log.exemptions.covers(part, of: resource) else { return nil }
        return Breach(object: object, text: text, remedy: (resource.isEmpty ? "" : resource + ":") + part.rawValue)
    }

    /// A deletion that came too late without faults may be in time under one. Objects with random names count together.
    private func excess(
        _ found: [DeletionLog.Name: Int], over calm: [[DeletionLog.Name: Int]], _ part: Exemptions.Part,
        text: (Int) -> String
    ) -> [Breach] {
        let byResource = Dictionary(grouping: found.filter { $0.value > 0 }, by: \.key.resource)
        return byResource.flatMap { (resource, counts) -> [Breach] in
            let usual = calm.map { $0.filter { $0.key.resource == resource }.mapValues { max(1, $0) } }
            func compare(_ object: String, _ count: Int, _ usual: [Int]) -> Breach? {
                guard let most = usual.max(), count > most else { return nil }
                return breach(part, resource, object, "\(text(count)), and without faults \(most)")
            }
            let always = usual.reduce(Set(usual[0].keys)) { $0.intersection($1.keys) }
            let hasRandomNames = usual.allSatisfy { $0.count > always.count }
            let named = counts.filter { !hasRandomNames || always.contains($0.key) }
            let others = counts.reduce(0) { $0 + $1.value } - named.reduce(0) { $0 + $1.value }
            let usualOthers = usual.map { $0.filter { !always.contains($0.key) }.values.reduce(0, +) }
            return named.compactMap { name, count in
                compare("\(resource) \(name.name)", count, usual.map { $0[name] ?? 0 })
            }
                + [compare(resource, others, usualOthers)].compactMap(\.self)
        }
    }

    /// A process must watch again what it has watched, if the rounds without faults watch that until their end. A new
    /// process owes no watch of the last one, because clients open some only on demand.
    private func lostWatches(_ calm: [Conduct]) -> [Breach] {
        log.replicas.watched.flatMap { caller, calls in
            calls.subtracting(hearing[caller] ?? [])
                .filter { call in calm.allSatisfy { $0.hearing.values.contains { $0.contains(call) } } }
                .compactMap { breach(.watches, $0, "the operator has no watch of it that delivers events") }
        }
    }

    private func lostLocks(_ calm: [Conduct], since: Moment) -> [Breach] {
        let kept: [Set<ElectionLock>] = calm.map { round in
            Set(round.log.replicas.locks.filter { $1.isRenewal && round.now < $1.renewed + $1.milliseconds }.keys)
        }
        return vacancies(kept.reduce(kept[0]) { $0.intersection($1) }.subtracting(heldLocks(since: since)))
    }

    /// Without a round to compare with, an operator that has held an election must hold some Lease.
    private func vacantElections(since: Moment) -> [Breach] {
        heldLocks(since: since).isEmpty ? vacancies(log.replicas.elections) : []
    }

    private func heldLocks(since: Moment) -> Set<ElectionLock> {
        Set(log.replicas.locks.filter { $1.renewed >= since && now < $1.renewed + $1.milliseconds }.keys)
    }

    private func vacancies(_ locks: Set<ElectionLock>) -> [Breach] {
        locks.compactMap { breach(.leases, $0.resource.groupResource, "\($0)", "no replica renews it") }
    }
}
