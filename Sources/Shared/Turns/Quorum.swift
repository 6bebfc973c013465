// The voting members of the store, and the one answer outside Raft to whether enough of them are left. No I/O.

package struct Quorum: Hashable, Sendable {
    package struct Voter: Hashable, Sendable {
        package let name: String
        package let host: String
        package let isReady: Bool
        /// The members whose messages reach this one; nil if its API does not answer, or if it has none.
        package let peers: Set<String>?
        /// A witness only votes, so it tells nothing about itself.
        package var isWitness: Bool = false

        package init(name: String, host: String = "", isReady: Bool, peers: Set<String>? = nil) {
            (self.name, self.host, self.isReady, self.peers) = (name, host, isReady, peers)
        }
    }

    /// Whether the masters can do without one machine now.
    package enum Spare: Hashable, Sendable {
        case yes
        /// The cluster has too few masters to do without any, so writes pause.
        case withPause
        /// These other masters are not ready.
        case no([String])
    }

    package let voters: [Voter]

    package init(_ voters: [Voter]) { self.voters = voters }

    /// Whether `count` of `total` voters are a majority.
    package static func isMet(by count: Int, of total: Int) -> Bool { count > total / 2 }

    package func isMet(by count: Int) -> Bool { Self.isMet(by: count, of: voters.count) }

    /// Planned work relies only on masters that say that they are ready, so a witness counts as down.
    package func spare(without machine: String) -> Spare {
        let others: [Voter] = voters.filter { $0.name.lowercased() != machine.lowercased() }
        if others.count == voters.count || isMet(by: others.count(where: \.isReady)) { return .yes }
        let unready: [String] = others.filter { !$0.isReady && !$0.isWitness }.map(\.name).sorted()
        return unready.isEmpty ? .withPause : .no(unready)
    }

    /// Whether a master that is left has links in both directions to so many others that they could elect it.
    /// A member whose API is silent serves no client, but votes for those that hear its store.
    package func exists(without lost: Set<String> = []) -> Bool {
        let left: [Voter] = voters.filter { ($0.isReady || $0.peers == nil) && !lost.contains($0.name) }
        return left.contains { candidate in
            guard let heard = candidate.peers else { return false }
            let others: Int = left.count {
                $0.name != candidate.name && $0.peers?.contains(candidate.name) != false && heard.contains($0.name)
            }
            return isMet(by: 1 + others)
        }
    }
}
