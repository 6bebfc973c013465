// The health endpoints `/healthz`, `/livez` and `/readyz`, with `verbose`, `exclude` and a path per check, as in
// kube-apiserver. Liveness never depends on other masters, because a restart cannot restore a majority. A response
// header tells load balancers whether this master serves.
import API
import KVCore
import KVReplica
import NIOCore
import NetHTTP
import Objects

/// Returns the health check of the KMS plugins, or nil if this master has none. `problem` is nil while they are
/// healthy.
package typealias PluginHealth = @Sendable () -> (name: String, problem: String?)?

/// Takes the `LeaderHeader.termName` of a balancer's request, and returns that of the response.
package typealias TermExchange = @Sendable (_ elsewhere: UInt64?) -> UInt64

struct HealthChecks: Sendable {
    let store: any ReplicatedStore
    let confirmer: StateConfirmer
    let remoteAPIs: RemoteAPIs
    /// The check of the KMS plugins, where there are any.
    var plugins: PluginHealth = { nil }
    var unreachability: @Sendable () -> String? = { nil }
    var monitor: LoopMonitor?
    var terms: TermExchange?
    var upgraded: UpgradedConnections?
    /// Records the result of each check for `/metrics/slis`.
    let results = HealthResults()
    /// How long an interruption must last before health responses also carry `retry-after`. Older load
    /// balancers ignore `LeaderHeader` and close their connections when they see `retry-after`. The delay gives
    /// `ClientDisconnector` time to ask the clients to reconnect first.
    private static let retryAfterDelay = Duration.seconds(3)

    private static let paddingBytesMax: Int = 2000

    /// The checks of each endpoint, under kube-apiserver's names. `ping` fails by giving no answer.
    private static let checks: [String: [String]] = [
        "livez": ["ping"], "healthz": ["ping", "etcd"],
        "readyz": ["ping", "etcd", "etcd-readiness", "informer-sync", "shutdown"]
    ]
    /// Probes that were written for kube-apiserver may name these on any endpoint. `log` is another name for `ping`.
    /// `storage-space` runs only by its own path. As with etcd's NOSPACE, a full store is ready: it takes deletions.
    private static let alwaysKnownChecks: [String] = ["log", "etcd", "storage-space"]
    /// The checks that need a ReadIndex.
    private static let storeChecks: Set<String> = ["etcd", "etcd-readiness", "informer-sync"]
    private static let unsyncedReason: String = "this master has not caught up with the cluster's state yet"
    private static let withheldReason = "reason withheld"
    private static let noLeaderReason: String = "this master reaches no leader"
    private static let noSpaceReason =
        "writes that need room are refused: the store is at its limit, or too many masters' disks are nearly full"

    /// Answers `/livez`, `/livez/etcd` and the like. Returns false if the path is not a health endpoint.
    func respond(_ exchange: Exchange, isDraining: Bool) -> Bool {
        let segments = exchange.path.path.split(byte: "/", omittingEmptySubsequences: false).dropFirst().map(
            String.init)
        guard let root = segments.first, var names = Self.checks[root] else { return false }
        // Unlike kube-apiserver, a master stays ready without its KMS plugin: it can serve everything that needs no new
        // data key.
        let pluginCheck = root == "healthz" ? plugins() : nil
        if let pluginCheck { names.insert(pluginCheck.name, at: (names.firstIndex(of: "etcd") ?? 0) + 1) }
        var known: [String: String] = ownFailures(root, isDraining: isDraining)
        if let pluginCheck { known[pluginCheck.name] = pluginCheck.problem }
        if root != "livez", monitor != nil { names.append("loops") }
        if known["reachable"] != nil { names.append("reachable") }
        // The name of the single check that the path selects, as in `/livez/etcd`; empty for all checks.
        let singleCheck = segments.dropFirst().joined(separator: "/")
        if segments.count > 1 && !(names + Self.alwaysKnownChecks).contains(singleCheck) {
            exchange.text(404, "404 page not found\n")
            return true
        }
        let excluded = Set(exchange.request.queryAll("exclude"))
        let selected = singleCheck.isEmpty ? Set(names).subtracting(excluded) : [singleCheck]
        checkStore(isNeeded: !selected.isDisjoint(with: Self.storeChecks)) { [names, known] problem in
            var failed = known.merging(storeFailures(problem, isSyncWanted: selected.contains("informer-sync"))) { $1 }
            if store.refusesGrowth { failed["storage-space"] = Self.noSpaceReason }
            failed = failed.filter { selected.contains($0.key) }
            sendResults(exchange, root, names, singleCheck, excluded, failed: failed)
        }
        return true
    }

    /// The checks of `/readyz` that fail, without waiting for the leader. As there, an election does not count once
    /// this master has served.
    func readinessFailures(isDraining: Bool) -> [String: String] {
        let isStarting: Bool = store.interruption != nil && confirmer.revision == nil
        let problem: String? = outage ?? (isStarting ? Self.noLeaderReason : nil)
        return ownFailures("readyz", isDraining: isDraining).merging(storeFailures(problem, isSyncWanted: true)) { $1 }
    }

    /// The failed checks with their reasons, as far as they do not depend on the store.
    private func ownFailures(_ root: String, isDraining: Bool) -> [String: String] {
        var failed: [String: String] = isDraining ? ["shutdown": Self.withheldReason] : [:]
        if root != "livez" {
            // Anybody may ask, so the object is not named.
            failed["loops"] = monitor?.stalled(forMoreThan: LoopMonitor.stallTicks).map { "\($0.loop) stands still" }
        }
        if root == "readyz" { failed["reachable"] = unreachability() }
        return failed
    }

    /// `problem` is why this master cannot confirm its state.
    private func storeFailures(_ problem: String?, isSyncWanted: Bool) -> [String: String] {
        var failed: [String: String] = [:]
        for name in ["etcd", "etcd-readiness"] { failed[name] = problem }
        if problem != nil, confirmer.revision == nil || store.isQuarantined {
            failed["informer-sync"] = Self.unsyncedReason
        }
        if problem == nil, isSyncWanted, !remoteAPIs.hasFirstAnswers(in: store.view()) {
            failed["informer-sync"] = "this master waits for the first answers of the aggregated APIs"
        }
        return failed
    }

    private var outage: String? { store.outage.map { "this master does not serve: \($0.reason)" } }

    /// Passes on why this master cannot confirm its state; nil if it can, or if no selected check asks.
    private func checkStore(isNeeded: Bool, _ done: @escaping @Sendable (String?) -> Void) {
        guard isNeeded else { return done(nil) }
        if let outage { return done(outage) }
        confirmer.confirm { result in
            if case .success = result { done(nil) } else { done(Self.noLeaderReason) }
        }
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
            guard let reason = failed[singleCheck] else { return exchange.text(200, "ok", more: headers(exchange)) }
            return exchange.text(500, "internal server error: \(singleCheck) failed: \(reason)\n")
        }
        var lines = names.map { name in
            if excluded.contains(name) { return "[+]\(name) excluded: ok" }
            return failed[name].map { "[-]\(name) failed: \($0)" } ?? "[+]\(name) ok"
        }
        let unknown = excluded.subtracting(names + Self.alwaysKnownChecks).sorted()
        if !unknown.isEmpty {
            lines.append(
                "warn: some health checks cannot be excluded: no matches for "
                    + "\(unknown.map { Go.quote($0) }.joined(separator: ","))"
            )
        }
        let isVerbose = exchange.query("verbose") != nil
        if failed.isEmpty {
            // A worker's probe fills a packet in each direction.
            let padding = String(repeating: " ", count: min(exchange.request.body.readableBytes, Self.paddingBytesMax))
            return exchange.text(
                200, isVerbose ? (lines + ["\(root) check passed", ""]).joined(separator: "\n") : "ok" + padding,
                more: headers(exchange)
            )
        }
        exchange.text(500, (lines + ["\(root) check failed", ""]).joined(separator: "\n"))
    }

    private func headers(_ exchange: Exchange) -> [(String, String)] {
        guard let terms else { return leaderHeaders }
        let term: UInt64 = terms(exchange.request.header(LeaderHeader.termName).flatMap { UInt64($0) })
        let ports = (upgraded?.ports(of: exchange.request.remoteHost) ?? []).map(String.init).joined(separator: ",")
        return leaderHeaders + [(LeaderHeader.termName, "\(term)")]
            + (ports.isEmpty ? [] : [(LeaderHeader.streamsName, ports)])
    }

    /// The headers that tell load balancers whether this master serves.
    private var leaderHeaders: [(String, String)] {
        guard let since = store.interruption?.since else { return [(LeaderHeader.name, LeaderHeader.known)] }
        let headers = [(LeaderHeader.name, LeaderHeader.none)]
        return .now - since < Self.retryAfterDelay ? headers : headers + [("retry-after", "1")]
    }
}
