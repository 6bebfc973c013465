// A voting master as the question "does the control plane survive?" sees it. A master that does not answer, or a link
// that is not known to work, does not count.

package struct Voter: Sendable, Hashable {
    package let name: String
    package let host: String
    package let isReady: Bool
    /// The masters to which this one has a connection.
    package let peers: Set<String>

    package init(name: String, host: String, isReady: Bool, peers: Set<String>) {
        (self.name, self.host, self.isReady, self.peers) = (name, host, isReady, peers)
    }
}

extension [Voter] {
    /// Whether a master that is left has links in both directions to so many others that they could elect it.
    func haveMajority(without lost: Set<String>) -> Bool {
        let left: [Voter] = filter { $0.isReady && !lost.contains($0.name) }
        return left.contains { candidate in
            let others: [Voter] = left.filter {
                $0.name != candidate.name && $0.peers.contains(candidate.name) && candidate.peers.contains($0.name)
            }
            return 1 + others.count > count / 2
        }
    }
}
