// Authenticates and authorizes requests to the kubelet. The caller needs a verified client certificate or a token that
// passes a TokenReview; a SubjectAccessReview then checks its permission. Anonymous requests are refused. Results are
// cached for a few seconds.
import API
import NetHTTP
import NetPKI
import Pods
import Synchronization
import System

/// An authenticated user.
struct KubeletCaller: Sendable, Hashable {
    var name: String
    var groups: [String]
}

final class KubeletAuth: Sendable {
    static let cacheTTL: Nanoseconds = .seconds(10)
    static let entriesMax = 1024

    private struct Permission: Hashable {
        var caller: KubeletCaller
        var verb: String
        var subresource: String
    }
    private struct Cache {
        /// The results of TokenReviews, by token.
        var callers: [String: (caller: KubeletCaller, until: Nanoseconds)] = [:]
        var permissions: [Permission: (isAllowed: Bool, until: Nanoseconds)] = [:]
    }
    private let client: any ObjectClient
    private let nodeName: String
    private let cache = Mutex(Cache())

    init(client: any ObjectClient, nodeName: String) {
        self.client = client
        self.nodeName = nodeName
    }

    /// The authenticated caller; nil if the request has no valid credentials.
    func authenticate(_ request: HTTPRequest) async throws(StatusError) -> KubeletCaller? {
        if let certificate = request.clientCertificate {
            return KubeletCaller(
                name: certificate.commonName, groups: certificate.organizations + ["system:authenticated"])
        }
        guard let header = request.header("authorization"), header.hasPrefix("Bearer ") else { return nil }
        return try await review(String(header.dropFirst("Bearer ".count)))
    }

    private func review(_ token: String) async throws(StatusError) -> KubeletCaller? {
        let now = Clock.steady()
        if let (caller, until) = cache.withLock({ $0.callers[token] }), until > now { return caller }
        let body: JSON = [
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": ["token": .string(token)]
        ]
        let answer = try await client.create(
            GroupVersionResource("authentication.k8s.io", "v1", "tokenreviews"), namespace: nil, body)
        guard answer["status", "authenticated"]?.bool == true,
            let name = answer["status", "user", "username"]?.string?.nonEmpty
        else { return nil }
        let caller = KubeletCaller(
            name: name, groups: (answer["status", "user", "groups"]?.elements ?? []).compactMap(\.string))
        cache.withLock { cache in
            if cache.callers.count >= Self.entriesMax { cache.callers = cache.callers.filter { $0.value.until > now } }
            if cache.callers.count < Self.entriesMax { cache.callers[token] = (caller, now &+ Self.cacheTTL) }
        }
        return caller
    }

    func isAllowed(_ caller: KubeletCaller, verb: String, subresource: String) async throws(StatusError) -> Bool {
        if caller.groups.contains("system:masters") { return true }
        let permission = Permission(caller: caller, verb: verb, subresource: subresource)
        let now = Clock.steady()
        if let (answer, until) = cache.withLock({ $0.permissions[permission] }), until > now { return answer }
        let body: JSON = [
            "apiVersion": "authorization.k8s.io/v1", "kind": "SubjectAccessReview",
            "spec": [
                "user": .string(caller.name), "groups": .array(caller.groups.map(JSON.string)),
                "resourceAttributes": [
                    "verb": .string(verb), "version": "v1", "resource": "nodes", "subresource": .string(subresource),
                    "name": .string(nodeName)
                ]
            ]
        ]
        let answer = try await client.create(
            GroupVersionResource("authorization.k8s.io", "v1", "subjectaccessreviews"), namespace: nil, body)
        let isAllowed = answer["status", "allowed"]?.bool == true
        cache.withLock { cache in
            if cache.permissions.count >= Self.entriesMax {
                cache.permissions = cache.permissions.filter { $0.value.until > now }
            }
            if cache.permissions.count < Self.entriesMax {
                cache.permissions[permission] = (isAllowed, now &+ Self.cacheTTL)
            }
        }
        return isAllowed
    }
}
