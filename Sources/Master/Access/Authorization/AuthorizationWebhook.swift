// The client of one authorization webhook: it sends SubjectAccessReviews and caches the decisions. A failed call never
// allows a request. The webhook's failure policy says whether the request is denied or the next authorizer decides.
import API
import Logging
import NIOCore
import NetHTTP
import NetPKI
import Objects
import Synchronization

/// The server of a webhook, as its kubeconfig names it.
package struct AuthorizationServer: Sendable {
    package var endpoint: HTTPEndpoint
    /// Path and query.
    package var target: String
    package var tls: ClientTLS?
    /// Returns the current bearer token for calls to the webhook.
    package var token: (@Sendable () -> String?)?

    package init(
        endpoint: HTTPEndpoint, target: String, tls: ClientTLS? = nil, token: (@Sendable () -> String?)? = nil
    ) {
        self.endpoint = endpoint
        self.target = target
        self.tls = tls
        self.token = token
    }
}

package final class AuthorizationWebhook: Sendable {
    private struct CacheEntry {
        var decision: AuthorizationDecision
        var expiresAt: ContinuousClock.Instant
    }
    private static let cacheSizeMax = 8192
    /// Larger queries are not cached, because clients control their contents.
    private static let cachedQueryBytesMax = 10_000
    private static let responseBytesMax = 1 << 20
    private static let attemptsMax = 5
    private static let group = "authorization.k8s.io"

    let rules: WebhookAuthorizerRules
    private let server: AuthorizationServer
    private let metrics: AuthorizationMetrics
    private let http: HTTPClient
    private let logger: Logger
    private let cache = Mutex<[JSON: CacheEntry]>([:])

    init(
        _ rules: WebhookAuthorizerRules, _ server: AuthorizationServer, _ metrics: AuthorizationMetrics,
        group: any EventLoopGroup, logger: Logger
    ) {
        self.rules = rules
        self.metrics = metrics
        self.server = server
        self.logger = logger
        var settings = HTTPClientConfiguration(tls: server.tls)
        settings.userAgent = "kube-apiserver"
        settings.bearerToken = server.token
        http = HTTPClient(configuration: settings, group: group, logger: logger)
    }

    /// Returns the cached decision. On a cache miss it records the query in the current `AccessConsultation`, and the
    /// request counts as denied for now.
    func authorize(_ request: RequestAttributes) -> AuthorizationDecision {
        let review = AccessReviewEncoding.specification(request)
        switch rules.match(review) {
        case .yes: break
        case .no: return AuthorizationDecision(.noOpinion)
        case .failed(let reason): return failed("match conditions: \(reason)")
        }
        if let entry = cache.withLock({ $0[review] }), entry.expiresAt > .now { return entry.decision }
        let query = AuthorizationQuery(webhook: self, review: review)
        if let answer = AccessConsultation.current?.answer(to: query) { return answer }
        return AuthorizationDecision(.denied, failure: "the webhook \(rules.name) was not asked")
    }

    private func failed(_ reason: String) -> AuthorizationDecision {
        AuthorizationDecision(rules.deniesOnFailure ? .denied : .noOpinion, failure: "webhook \(rules.name): \(reason)")
    }
}

/// Calling the webhook.
extension AuthorizationWebhook {
    private struct Failure: Error {
        var text: String
        /// Whether the failure may be temporary, so that the call is retried.
        var isRetryable = false
        /// The value of the metrics label `result`.
        var result = "error"
    }

    /// Calls the webhook and caches its decision. Temporary failures are retried with backoff until the timeout.
    func send(_ review: JSON) async -> AuthorizationDecision {
        let deadline = ContinuousClock.now + rules.timeout
        var backoff = Duration.milliseconds(500)
        for attempt in 1... {
            let startedAt = ContinuousClock.now
            do throws(Failure) {
                let decision = try await post(review, within: deadline - startedAt)
                metrics.recordCall(rules.name, "success", seconds: (.now - startedAt) / .seconds(1))
                storeInCache(decision, review)
                return decision
            } catch {
                metrics.recordCall(rules.name, error.result, seconds: (.now - startedAt) / .seconds(1))
                if !error.isRetryable || attempt == Self.attemptsMax || .now + backoff >= deadline || Task.isCancelled {
                    logger.error("authorization webhook call failed", metadata: ["error": "\(error.text)"])
                    if !rules.deniesOnFailure { metrics.recordFailOpen(rules.name, error.result) }
                    return failed(error.text)
                }
            }
            do { try await Task.sleep(for: backoff) } catch { return failed("the request was canceled") }
            backoff = backoff * 3 / 2
        }
        return failed("no answer")
    }

    private func storeInCache(_ decision: AuthorizationDecision, _ review: JSON) {
        let ttl = decision.outcome == .allowed ? rules.authorizedTTL : rules.unauthorizedTTL
        guard let ttl, AccessReviewEncoding.clientControlledBytes(review) < Self.cachedQueryBytesMax else { return }
        let now = ContinuousClock.now
        cache.withLock { cache in
            if cache.count >= Self.cacheSizeMax { cache = cache.filter { $0.value.expiresAt > now } }
            if cache.count >= Self.cacheSizeMax { cache = [:] }
            cache[review] = CacheEntry(decision: decision, expiresAt: now + ttl)
        }
    }

    private func post(_ review: JSON, within time: Duration) async throws(Failure) -> AuthorizationDecision {
        let body = AccessReviewEncoding.object(review, version: rules.version)
        var request = HTTPClientRequest(
            method: "POST", endpoint: server.endpoint, target: server.target,
            headers: [("content-type", "application/json"), ("accept", "application/json, */*")],
            body: ByteBuffer(bytes: body.serialized()), timeout: max(.milliseconds(1), TimeAmount(time)))
        request.responseBytesMax = Self.responseBytesMax
        let response: HTTPClientResponse
        do throws(HTTPClientError) { response = try await http.send(request) } catch {
            // As in Kubernetes, an unreachable server is not retried, because every request would wait for it.
            switch error {
            case .closed: throw Failure(text: "\(error)", isRetryable: true)
            case .timeout: throw Failure(text: "\(error)", result: "timeout")
            default: throw Failure(text: "\(error)")
            }
        }
        guard (200..<300).contains(response.status) else {
            // Too Many Requests, Internal Server Error, Service Unavailable, Gateway Timeout.
            let isRetryable = [429, 500, 503, 504].contains(response.status)
            throw Failure(text: "unexpected HTTP status \(response.status)", isRetryable: isRetryable)
        }
        let json: JSON
        do throws(JSONError) { json = try JSON.parse(Array(response.body.readableBytesView)) } catch {
            throw Failure(text: "the response is not JSON: \(error.message)")
        }
        return try decision(json)
    }

    private func decision(_ response: JSON) throws(Failure) -> AuthorizationDecision {
        guard response.kind == "SubjectAccessReview", response.apiVersion == "\(Self.group)/\(rules.version)",
            let status = response["status"], status.object != nil
        else { throw Failure(text: "the response is not a SubjectAccessReview of \(Self.group)/\(rules.version)") }
        let reason = status[text: "reason"]
        switch (status["allowed"] == true, status["denied"] == true) {
        case (true, true):
            return AuthorizationDecision(
                .denied, reason: reason, failure: "webhook \(rules.name) returned both allow and deny")
        case (_, true): return AuthorizationDecision(.denied, reason: reason)
        case (true, _): return AuthorizationDecision(.allowed, reason: reason)
        default: return AuthorizationDecision(.noOpinion, reason: reason)
        }
    }
}
