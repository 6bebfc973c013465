// Parses etcd's health probe requests (`/livez`, `/readyz`) and formats their responses. It selects the checks, and the
// caller runs them. No I/O.
import NetHTTP

/// A request for `/livez` or `/readyz`, or for a single check such as `/readyz/non_learner`.
struct EtcdProbe: Sendable, Equatable {
    enum Check: String, Sendable, CaseIterable {
        /// This member's state is not quarantined.
        case dataCorruption = "data_corruption"
        /// The member itself answers.
        case serializableRead = "serializable_read"
        /// The member and a majority answer.
        case linearizableRead = "linearizable_read"
        /// The member is a voter.
        case nonLearner = "non_learner"
    }

    var checks: [Check]
    /// Whether the response also lists the checks that passed.
    var isVerbose: Bool

    /// Parses the probe from a request's path and query; nil if there is no such probe.
    init?(_ target: RequestTarget) {
        let parts = target.path.split(separator: "/", omittingEmptySubsequences: false).dropFirst()
        let available: [Check]
        switch parts.first {
        case "livez": available = [.serializableRead]
        case "readyz": available = Check.allCases
        default: return nil
        }
        isVerbose = target.query.contains { $0.name == "verbose" }
        switch parts.count {
        case 1:
            let excluded = Self.excluded(target)
            checks = available.filter { !excluded.contains($0.rawValue) }
        case 2:
            guard let name = parts.last, let check = available.first(where: { $0.rawValue == name }) else { return nil }
            checks = [check]
        default: return nil
        }
    }

    /// The values of `exclude=`.
    static func excluded(_ target: RequestTarget) -> Set<String> {
        Set(target.query.filter { $0.name == "exclude" && !$0.value.isEmpty }.map(\.value))
    }

    /// Builds the HTTP response. `failure` returns why a check failed, or nil if it passed. If any check failed, all
    /// checks are listed.
    func response(_ failure: (Check) -> String?) -> (status: Int, body: String) {
        var lines = ""
        var isHealthy = true
        for check in checks {
            if let reason = failure(check) {
                isHealthy = false
                lines += "[-]\(check.rawValue) failed: \(reason)\n"
            } else {
                lines += "[+]\(check.rawValue) ok\n"
            }
        }
        guard isHealthy else { return (503, lines) }
        return (200, (isVerbose ? lines : "") + "ok\n")
    }
}
