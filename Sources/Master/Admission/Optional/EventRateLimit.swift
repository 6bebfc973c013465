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
            for json in settings[list: "limits"] { limits.append(try EventLimit(json)) }
            if limits.isEmpty { throw PluginChoice.Problem(description: "limits: must not be empty") }
        }
        return limits
    }

    private init(_ json: JSON) throws(PluginChoice.Problem) {
        guard let kind = Kind(rawValue: json[text: "type"]) else {
            throw PluginChoice.Problem(
                description: "limits.type is one of \(Kind.allCases.map(\.rawValue).joined(separator: ", "))")
        }
        let (qps, burst, keys) = (json["qps"]?.int ?? 0, json["burst"]?.int ?? 0, json["cacheSize"]?.int ?? 0)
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
package struct EventTokenBuckets: Sendable {
    private struct Bucket: Sendable {
        var tokens: Double
        var updatedAt: Double
        /// The request that last took a token, so that a retry of it is not charged again.
        var lastRequest = ""
    }
    package let limit: EventLimit
    private var buckets: [String: Bucket] = [:]

    package init(_ limit: EventLimit) { self.limit = limit }

    package var count: Int { buckets.count }

    /// Takes a token from the bucket `key`, and returns false if none is left. A repeated `request` is not charged
    /// again.
    package mutating func take(_ key: String, request: String, now: Double) -> Bool {
        var bucket = buckets[key] ?? Bucket(tokens: limit.burst, updatedAt: now)
        if bucket.lastRequest == request { return true }
        bucket.tokens = min(limit.burst, bucket.tokens + max(0, now - bucket.updatedAt) * limit.qps)
        bucket.updatedAt = max(now, bucket.updatedAt)
        let isAllowed = bucket.tokens >= 1
        if isAllowed {
            bucket.tokens -= 1
            bucket.lastRequest = request
        }
        if buckets[key] == nil && buckets.count >= limit.keysMax { evictBuckets(now) }
        buckets[key] = bucket
        return isAllowed
    }

    /// Drops buckets that are full again, or else the oldest half.
    private mutating func evictBuckets(_ now: Double) {
        buckets = buckets.filter { $0.value.tokens + (now - $0.value.updatedAt) * limit.qps < limit.burst }
        guard buckets.count >= limit.keysMax else { return }
        let times = buckets.values.map(\.updatedAt).sorted()
        buckets = buckets.filter { $0.value.updatedAt > times[times.count / 2] }
    }
}

package struct EventRateLimit: AdmissionPlugin {
    /// A class, so that copies of the plugin share the buckets.
    private final class Limits: Sendable {
        let buckets: Mutex<[EventTokenBuckets]>
        init(_ limits: [EventLimit]) { buckets = Mutex(limits.map { EventTokenBuckets($0) }) }
    }
    private let limits: Limits

    init(_ limits: [EventLimit]) { self.limits = Limits(limits) }

    package func validate(_ write: WriteRequest, reader: any ObjectReader) throws(StatusError) {
        guard write.attributes.resource == "events", ["", "events.k8s.io"].contains(write.attributes.group),
            write.operation == .create || write.operation == .update, !write.isDryRun
        else { return }
        // Identifies this write, which is validated again each time it is planned again.
        let request = "\(write.object.uid) \(write.now)"
        let exceeded = limits.buckets.withLock { buckets -> [String] in
            var exceeded: [String] = []
            for index in buckets.indices {
                let kind = buckets[index].limit.kind
                let key = Self.key(kind, write)
                if !buckets[index].take(key, request: request, now: write.now) {
                    exceeded.append("limit reached on type \(kind.rawValue) for key \(key)")
                }
            }
            return exceeded
        }
        if exceeded.isEmpty { return }
        throw Status.tooManyRequests(RoleAuthorizer.aggregateMessage(exceeded), retryAfterSeconds: 1)
    }

    private static func key(_ kind: EventLimit.Kind, _ write: WriteRequest) -> String {
        switch kind {
        case .server: return ""
        case .namespace: return write.attributes.namespace
        case .user: return write.attributes.user.name
        case .object:
            let event = write.object
            let source = event["source"] ?? event["deprecatedSource"] ?? [:]
            let involved = event["involvedObject"] ?? event["regarding"] ?? [:]
            return
                (["component", "host"].map { source[text: $0] }
                + ["kind", "namespace", "name", "uid", "apiVersion"].map { involved[text: $0] }).joined()
        }
    }
}
