// The rule about `--encrypt-pod-traffic`. Workers name the pairs of nodes that should be encrypted and are not, and the
// rule makes one finding of them. No I/O.

extension HealthRules {
    private static let pairsListedMax: Int = 8

    func unencryptedPairs(among nodes: [NodeEvidence]) -> [Symptom] {
        // Both ends of a pair may report it. The last report of a node that is not ready is old.
        let reported: [TrialFailure] = nodes.filter { $0.readiness == .ready }.flatMap { $0.failures(of: .encryption) }
        let pairs: [String] = Set(reported.map(\.text)).sorted()
        guard !pairs.isEmpty else { return [] }
        let listed: [String] = pairs.prefix(Self.pairsListedMax) + (pairs.count > Self.pairsListedMax ? ["..."] : [])
        let remedy: String =
            "give every worker --encrypt-pod-traffic and the package wireguard-tools, and open port 8473/udp between "
            + "them: docs/operate/network.md"
        return [Symptom(.podTrafficUnencrypted, Self.cluster, listed.joined(separator: "; "), remedy: remedy)]
    }
}
