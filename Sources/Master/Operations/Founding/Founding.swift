// Decides whether a machine with a secret founds the cluster, joins it, or waits (decision 0089). Only the first master
// of the sorted list founds, and only when all listed masters were empty at one moment. Silence never counts as empty.
// No I/O.

/// The decision of one machine, which takes a round of answers at a time.
///
///     var founding = Founding(masters: masters, own: own)
///     while case .wait = founding.step(await askAll()) { await pause() }
package struct Founding: Sendable {
    package enum Step: Hashable, Sendable {
        case found
        /// `masters` are the entries that have shown the cluster.
        case join(caHash: String, masters: [String])
        /// The obstacles by entry. There are none between the two rounds that founding takes.
        case wait([String: Obstacle])
    }

    package enum Obstacle: Hashable, Sendable {
        case silent(reason: String)
        case otherSecret
        case otherList([String])
        /// The machine that answers is listed under this entry.
        case otherEntry(String)
        case sameName(String)
        case stranger
        case notReady
        /// The secret has founded two clusters, from lists that have no master in common.
        case severalClusters
        /// This empty master is the one that founds.
        case yetToFound
    }

    private let masters: [String]
    /// nil if this machine can only join: it is a worker, or has a cluster's keys.
    private let own: EmptyMaster?
    /// The answers of the last round, if it had no obstacle.
    private var lastRound: [String: FoundingAnswer]?

    /// `masters` are sorted.
    package init(masters: [String], own: EmptyMaster?) {
        precondition(!masters.isEmpty && masters == masters.sorted(), "\(masters)")
        precondition(own.map { $0.masters == masters && masters.contains($0.entry) } ?? true, "\(masters)")
        (self.masters, self.own) = (masters, own)
    }

    /// The entries that each round must ask. A round begins only after the one before has ended.
    package var asked: [String] { masters.filter { $0 != own?.entry } }

    package mutating func step(_ answers: [String: FoundingAnswer]) -> Step {
        precondition(answers.keys.sorted() == asked, "\(answers)")
        let earlier: [String: FoundingAnswer]? = lastRound
        lastRound = nil
        let hashes: [String: String] = answers.compactMapValues {
            if case .cluster(let hash) = $0 { hash } else { nil }
        }
        if Set(hashes.values).count == 1, let hash = hashes.values.first {
            return .join(caHash: hash, masters: hashes.keys.sorted())
        }
        var obstacles: [String: Obstacle] = [:]
        for (entry, answer) in answers { obstacles[entry] = obstacle(entry, answer, among: answers) }
        guard obstacles.isEmpty, own?.entry == masters[0] else { return .wait(obstacles) }
        // A machine may have joined after its answer, while another lost its disk before its own. Equal runs in two
        // rounds show that all waited between them.
        guard answers == earlier else {
            lastRound = answers
            return .wait([:])
        }
        return .found
    }

    private func obstacle(
        _ entry: String, _ answer: FoundingAnswer, among answers: [String: FoundingAnswer]
    ) -> Obstacle? {
        switch answer {
        case .silent(let reason): return .silent(reason: reason)
        case .otherSecret: return .otherSecret
        case .stranger: return .stranger
        case .notReady: return .notReady
        case .cluster: return .severalClusters
        case .empty(let other):
            if other.masters != masters { return .otherList(other.masters) }
            if other.entry != entry { return .otherEntry(other.entry) }
            let names: [String] = answers.values.compactMap { if case .empty(let each) = $0 { each.name } else { nil } }
            if other.name == own?.name || names.count(where: { $0 == other.name }) > 1 { return .sameName(other.name) }
            return entry == masters[0] ? .yetToFound : nil
        }
    }
}

extension Founding.Obstacle: CustomStringConvertible {
    /// The rest of a sentence whose subject is the master.
    package var description: String {
        switch self {
        case .silent(let reason): "does not answer (\(reason))"
        case .otherSecret: "has another secret"
        case .otherList(let masters): "was given other masters: \(masters.joined(separator: ","))"
        case .otherEntry(let entry): "is the same machine as \(entry)"
        case .sameName(let name): "has the name \(name), as another master has: change a host name, or give --name"
        case .stranger:
            "runs a master that does not know this secret: it is starting, or the secret is wrong or expired"
        case .notReady: "is not ready yet"
        case .severalClusters: "belongs to one of several clusters that have this secret"
        case .yetToFound: "founds the cluster once all masters wait"
        }
    }
}
