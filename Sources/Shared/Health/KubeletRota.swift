// Chooses the kubelets whose port a master tries, and remembers those that it has not reached. The number of attempts
// does not grow with the cluster. No I/O.

package struct KubeletRota: Sendable {
    /// In each turn, so many further nodes are tried.
    private static let nodesPerTurn: Int = 4
    private static let turn: Duration = .seconds(30)
    /// These are tried in every round. More of them would not change the verdict.
    private static let failuresMax: Int = 16

    private var failures: [String: String] = [:]
    private var last: (name: String, time: Duration)?

    package init() {}

    /// The nodes to try in this round. `kubelets` has those that should answer, by name.
    package mutating func due(among kubelets: [String: some Any], now: Duration) -> Set<String> {
        failures = failures.filter { kubelets[$0.key] != nil }
        let suspects: Set<String> = Set(failures.keys)
        if let last, now - last.time < Self.turn { return suspects }
        let (names, after): ([String], String) = (kubelets.keys.sorted(), last?.name ?? "")
        let next: [String] = Array(
            (names.filter { $0 > after } + names.filter { $0 <= after }).prefix(Self.nodesPerTurn))
        last = next.last.map { ($0, now) }
        return suspects.union(next)
    }

    /// `failure` is nil if the port was reached.
    package mutating func record(_ node: String, failure: String?) {
        if failures[node] != nil || failures.count < Self.failuresMax { failures[node] = failure }
    }

    package var failedTrials: [MasterTrial] {
        failures.sorted { $0.key < $1.key }.map { MasterTrial(.kubelet, target: $0.key, .failed($0.value)) }
    }
}
