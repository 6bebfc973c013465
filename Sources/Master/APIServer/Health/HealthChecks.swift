// The health endpoints `/healthz`, `/livez` and `/readyz`, with `verbose`, `exclude` and a path per check, as in
// kube-apiserver. Liveness never depends on other masters, because a restart cannot restore a majority. A response
// header tells load balancers whether this master has a leader.
import API
import NIOCore
import NetHTTP
import Objects

/// Returns the health check of the KMS plugins, or nil if this master has none. `problem` is nil while they are
/// healthy.
package typealias PluginHealth = @Sendable () -> (name: String, problem: String?)?

struct HealthChecks: Sendable {
    let store: any ReplicatedStore
    /// The check of the KMS plugins, where there are any.
    var plugins: PluginHealth = { nil }
    let results = HealthResults()
    /// How long a master must be without a leader before its health responses also carry `retry-after`. Older load
    /// balancers ignore `LeaderHeader` and close their connections when they see `retry-after`. The delay gives
    /// `ClientDismissal` time to ask the clients to reconnect first.
    private static let leaveAfter = Duration.seconds(3)

    static let live = ["ping", "log", "etcd"]
    static let ready = ["ping", "log", "etcd", "etcd-readiness", "storage-space", "informer-sync", "shutdown"]
    private static let withheld = "reason withheld"
    private static let noSpace =
        "writes that need room are refused: the store is at its limit, or too many masters' disks are nearly full"

    /// Answers `/livez`, `/livez/etcd` and the like. Returns false if the path is not a health endpoint.
    func respond(_ exchange: Exchange, isDraining: Bool) -> Bool {
        let segments = exchange.path.path.split(separator: "/", omittingEmptySubsequences: false).dropFirst().map(
            String.init)
        guard let root = segments.first, ["healthz", "livez", "readyz"].contains(root) else { return false }
        var names = root == "readyz" ? Self.ready : Self.live
        // Unlike kube-apiserver, a master stays ready without its KMS plugin: it can serve everything that needs no new
        // data key.
        let plugins = root == "healthz" ? plugins() : nil
        if let plugins { names.insert(plugins.name, at: (names.firstIndex(of: "etcd") ?? 0) + 1) }
        // The failed checks with their reasons. At this point only the KMS check can have failed.
        let sick = plugins.flatMap { check in check.problem.map { [check.name: $0] } } ?? [:]
        // The name of the single check that the path selects, as in `/livez/etcd`; empty for all checks.
        let only = segments.dropFirst().joined(separator: "/")
        if segments.count > 1 && !names.contains(only) {
            exchange.text(404, "404 page not found\n")
            return true
        }
        let excluded = Set(exchange.request.queryAll("exclude"))
        guard root == "readyz" else {
            answer(exchange, root, names, only, excluded, failed: sick)
            return true
        }
        store.barrier { [names] outcome in
            var failed = sick
            if isDraining { failed["shutdown"] = Self.withheld }
            if case .failure = outcome {
                for name in ["etcd", "etcd-readiness"] { failed[name] = Self.withheld }
            }
            if store.refusesGrowth { failed["storage-space"] = Self.noSpace }
            answer(exchange, root, names, only, excluded, failed: failed)
        }
        return true
    }

    private func answer(
        _ exchange: Exchange, _ root: String, _ names: [String], _ only: String, _ excluded: Set<String>,
        failed: [String: String]
    ) {
        for name in only.isEmpty ? names : [only] where !excluded.contains(name) {
            results.note(name, of: root, isGood: failed[name] == nil)
        }
        if !only.isEmpty {
            guard let reason = failed[only] else { return exchange.text(200, "ok", more: leadership) }
            return exchange.text(500, "internal server error: \(only) failed: \(reason)\n")
        }
        let bad = failed.filter { !excluded.contains($0.key) }
        var lines = names.map { name in
            if excluded.contains(name) { return "[+]\(name) excluded: ok" }
            return bad[name].map { "[-]\(name) failed: \($0)" } ?? "[+]\(name) ok"
        }
        let unknown = excluded.subtracting(names).sorted()
        if !unknown.isEmpty {
            lines.append(
                "warn: some health checks cannot be excluded: no matches for "
                    + "\(unknown.map { Go.quote($0) }.joined(separator: ","))"
            )
        }
        let isVerbose = exchange.query("verbose") != nil
        if bad.isEmpty {
            return exchange.text(
                200, isVerbose ? (lines + ["\(root) check passed", ""]).joined(separator: "\n") : "ok", more: leadership
            )
        }
        exchange.text(500, (lines + ["\(root) check failed", ""]).joined(separator: "\n"))
    }

    private var leadership: [(String, String)] {
        guard let since = store.leaderlessSince else { return [(LeaderHeader.name, LeaderHeader.known)] }
        let headers = [(LeaderHeader.name, LeaderHeader.none)]
        return .now - since < Self.leaveAfter ? headers : headers + [("retry-after", "1")]
    }
}
