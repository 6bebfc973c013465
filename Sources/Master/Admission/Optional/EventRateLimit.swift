// The admission plugin EventRateLimit: limits the rate of Event writes per master, namespace, user or involved object.
// The settings have kube-apiserver's format.
import API
import Access
import Objects
import Synchronization

package struct EventLimit: Sendable, Equatable {
    package enum Kind: String, Sendable, CaseIterable {
        case server = "Server"
        case namespace = "Namespace"
        case user = "User"
        case object = "SourceAndObject"
    }
    package var kind: Kind
    /// The number of events allowed per second, once `burst` is used up.
    package var qps: Double
    package var burst: Double
    /// The number of namespaces, users or objects that are remembered.
    package var keysMax = 4096

    /// Reads the limits from the file of `--admission-control-config-file`; empty if it sets none.
    package static func all(file: JSON) throws(PluginChoice.Problem) -> [EventLimit] {
        var limits: [EventLimit] = []
        for plugin in file[list: "plugins"] where plugin["name"] == "EventRateLimit" {
            guard let settings = plugin["configuration"], settings.kind == "Configuration",
                settings.apiVersion == "eventratelimit.admission.k8s.io/v1alpha1"
            else {
                throw PluginChoice.Problem(
                    description: "plugin \"EventRateLimit\" needs a Configuration of "
                        + "eventratelimit.admission.k8s.io/v1alpha1 in the same file")
            }
            for tree in settings[list: "limits"] { limits.append(try EventLimit(tree)) }
            if limits.isEmpty { throw PluginChoice.Problem(description: "limits: must not be empty") }
        }
        return limits
    }

    private init(_ tree: JSON) throws(PluginChoice.Problem) {
        guard let kind = Kind(rawValue: tree[text: "type"]) else {
            throw PluginChoice.Problem(
                description: "limits.type is one of \(Kind.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        let (qps, burst, keys) = (tree["qps"]?.int ?? 0, tree["burst"]?.int ?? 0, tree["cacheSize"]?.int ?? 0)
        guard qps > 0, burst > 0, (0...1_000_000).contains(keys) else {
            throw PluginChoice.Problem(description: "limits of type \(kind.rawValue): qps and burst must be positive")
        }
        self.kind = kind
        self.qps = Double(qps)
        self.burst = Double(burst)
        if keys > 0 { keysMax = Int(keys) }
    }
}

/// The token buckets of one limit. The time is an argument.
package struct EventAllowances: Sendable {
    private struct Allowance: Sendable {
        var left: Double
        var at: Double
        /// The request that last took a token, so that a retry of it is not charged again.
        var last = ""
    }
    package let limit: EventLimit
    private var all: [String: Allowance] = [:]

    package init(_ limit: EventLimit) { self.limit = limit }

    package var count: Int { all.count }

    /// Takes a token from the bucket `key`, and returns false if none is left. A repeated `request` is not charged
    /// again.
    package mutating func take(_ key: String, request: String, now: Double) -> Bool {
        var allowance = all[key] ?? Allowance(left: limit.burst, at: now)
        if allowance.last == request { return true }
        allowance.left = min(limit.burst, allowance.left + max(0, now - allowance.at) * limit.qps)
        allowance.at = max(now, allowance.at)
        let isAllowed = allowance.left >= 1
        if isAllowed {
            allowance.left -= 1
            allowance.last = request
        }
        if all[key] == nil && all.count >= limit.keysMax { forget(now) }
        all[key] = allowance
        return isAllowed
    }

    /// Drops buckets that are full again, or else the oldest half.
    private mutating func forget(_ now: Double) {
        all = all.filter { $0.value.left + (now - $0.value.at) * limit.qps < limit.burst }
        guard all.count >= limit.keysMax else { return }
        let times = all.values.map(\.at).sorted()
        all = all.filter { $0.value.at > times[times.count / 2] }
    }
}

package struct EventRateLimit: AdmissionPlugin {
    private final class Limits: Sendable {
        let all: Mutex<[EventAllowances]>
        init(_ limits: [EventLimit]) { all = Mutex(limits.map { EventAllowances($0) }) }
    }
    private let limits: Limits

    init(_ limits: [EventLimit]) { self.limits = Limits(limits) }

    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.attributes.resource == "events", ["", "events.k8s.io"].contains(write.attributes.group),
            write.operation == .create || write.operation == .update, !write.isDryRun
        else { return }
        let request = "\(write.object.uid) \(write.now)"
        let reached = limits.all.withLock { all -> [String] in
            var reached: [String] = []
            for place in all.indices {
                let kind = all[place].limit.kind
                let key = Self.key(kind, write)
                if !all[place].take(key, request: request, now: write.now) {
                    reached.append("limit reached on type \(kind.rawValue) for key \(key)")
                }
            }
            return reached
        }
        if reached.isEmpty { return }
        throw Status.tooManyRequests(RoleAuthorizer.aggregate(reached), retryAfterSeconds: 1)
    }

    private static func key(_ kind: EventLimit.Kind, _ write: WriteRequest) -> String {
        switch kind {
        case .server: return ""
        case .namespace: return write.attributes.namespace
        case .user: return write.attributes.user.name
        case .object:
            let event = write.object
            let source = event["source"] ?? event["deprecatedSource"] ?? [:]
            let about = event["involvedObject"] ?? event["regarding"] ?? [:]
            return
                (["component", "host"].map { source[text: $0] }
                + ["kind", "namespace", "name", "uid", "apiVersion"].map { about[text: $0] }).joined()
        }
    }
}
