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
    var monitor: LoopMonitor?
    /// Records the result of each check for `/metrics/slis`.
    let results = HealthResults()
    /// How long a master must be without a leader before its health responses also carry `retry-after`. Older load
    /// balancers ignore `LeaderHeader` and close their connections when they see `retry-after`. The delay gives
    /// `ClientDisconnector` time to ask the clients to reconnect first.
    private static let leaderlessGracePeriod = Duration.seconds(3)

    static let livenessChecks = ["ping", "log", "etcd"]
    static let readinessChecks = ["ping", "log", "etcd", "etcd-readiness", "storage-space", "informer-sync", "shutdown"]
    private static let withheldReason = "reason withheld"
    private static let trailingReason: String = "this master's disk hangs, or is far slower than the others'"
    private static let noLeaderReason: String = "this master reaches no leader"
    private static let noSpaceReason =
        "writes that need room are refused: the store is at its limit, or too many masters' disks are nearly full"

    /// Answers `/livez`, `/livez/etcd` and the like. Returns false if the path is not a health endpoint.
    func respond(_ exchange: Exchange, isDraining: Bool) -> Bool {
        let segments = exchange.path.path.split(byte: "/", omittingEmptySubsequences: false).dropFirst().map(
            String.init)
        guard let root = segments.first, ["healthz", "livez", "readyz"].contains(root) else { return false }
        var names = root == "readyz" ? Self.readinessChecks : Self.livenessChecks
        // Unlike kube-apiserver, a master stays ready without its KMS plugin: it can serve everything that needs no new
        // data key.
        let pluginCheck = root == "healthz" ? plugins() : nil
        if let pluginCheck { names.insert(pluginCheck.name, at: (names.firstIndex(of: "etcd") ?? 0) + 1) }
        // The failed checks with their reasons, as far as they do not depend on the store.
        var known: [String: String] = pluginCheck.flatMap { check in check.problem.map { [check.name: $0] } } ?? [:]
        if root != "livez", let monitor {
            names.append("loops")
            // Anybody may ask, so the object is not named.
            known["loops"] = monitor.stalled(forMoreThan: LoopMonitor.stallTicks).map { "\($0.loop) stands still" }
        }
        // The name of the single check that the path selects, as in `/livez/etcd`; empty for all checks.
        let singleCheck = segments.dropFirst().joined(separator: "/")
        if segments.count > 1 && !names.contains(singleCheck) {
            exchange.text(404, "404 page not found\n")
            return true
        }
        let excluded = Set(exchange.request.queryAll("exclude"))
        guard root == "readyz" else {
            sendResults(exchange, root, names, singleCheck, excluded, failed: known)
            return true
        }
        // A read would wait for the disk, or for a leader.
        if store.isTrailing || store.isLeaderless {
            let reason: String = store.isTrailing ? Self.trailingReason : Self.noLeaderReason
            let failed: [String: String] = known.merging(["etcd": reason, "etcd-readiness": reason]) { $1 }
            sendResults(exchange, root, names, singleCheck, excluded, failed: failed)
            return true
        }
        // Readiness needs a successful ReadIndex. The store's checks keep kube-apiserver's names, `etcd` and so on.
        store.barrier { [names, known] outcome in
            var failed = known
            if isDraining { failed["shutdown"] = Self.withheldReason }
            if case .failure = outcome {
                for name in ["etcd", "etcd-readiness"] { failed[name] = Self.noLeaderReason }
            }
            if store.refusesGrowth { failed["storage-space"] = Self.noSpaceReason }
            sendResults(exchange, root, names, singleCheck, excluded, failed: failed)
        }
        return true
    }

    /// `root` is `healthz`, `livez` or `readyz`, and `names` are its checks. `singleCheck` is empty unless the path
    /// selects one. `failed` has the reason for each failed check.
    private func sendResults(
        _ exchange: Exchange, _ root: String, _ names: [String], _ singleCheck: String, _ excluded: Set<String>,
        failed: [String: String]
    ) {
        for name in singleCheck.isEmpty ? names : [singleCheck] where !excluded.contains(name) {
            results.record(name, of: root, isGood: failed[name] == nil)
        }
        if !singleCheck.isEmpty {
            guard let reason = failed[singleCheck] else { return exchange.text(200, "ok", more: leaderHeaders) }
            return exchange.text(500, "internal server error: \(singleCheck) failed: \(reason)\n")
        }
        let failures = failed.filter { !excluded.contains($0.key) }
        var lines = names.map { name in
            if excluded.contains(name) { return "[+]\(name) excluded: ok" }
            return failures[name].map { "[-]\(name) failed: \($0)" } ?? "[+]\(name) ok"
        }
        let unknown = excluded.subtracting(names).sorted()
        if !unknown.isEmpty {
            lines.append(
                "warn: some health checks cannot be excluded: no matches for "
                    + "\(unknown.map { Go.quote($0) }.joined(separator: ","))"
            )
        }
        let isVerbose = exchange.query("verbose") != nil
        if failures.isEmpty {
            return exchange.text(
                200, isVerbose ? (lines + ["\(root) check passed", ""]).joined(separator: "\n") : "ok",
                more: leaderHeaders
            )
        }
        exchange.text(500, (lines + ["\(root) check failed", ""]).joined(separator: "\n"))
    }

    /// The headers that tell load balancers whether this master has a leader.
    private var leaderHeaders: [(String, String)] {
        guard let since = store.leaderlessSince else {
            return [(LeaderHeader.name, store.isTrailing ? LeaderHeader.none : LeaderHeader.known)]
        }
        let headers = [(LeaderHeader.name, LeaderHeader.none)]
        return .now - since < Self.leaderlessGracePeriod ? headers : headers + [("retry-after", "1")]
    }
}
