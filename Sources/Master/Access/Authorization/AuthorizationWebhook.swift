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
    private struct Kept {
        var decision: AuthorizationDecision
        var until: ContinuousClock.Instant
    }
    private static let keptMax = 8192
    /// Larger queries are not cached, because clients control their contents.
    private static let keptBytesMax = 10_000
    private static let answerBytesMax = 1 << 20
    private static let attemptsMax = 5
    private static let group = "authorization.k8s.io"

    let rules: WebhookAuthorizerRules
    private let server: AuthorizationServer
    private let metrics: AuthorizationMetrics
    private let http: HTTPClient
    private let logger: Logger
    private let kept = Mutex<[JSON: Kept]>([:])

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
        let review = AccessReviewText.specification(request)
        switch rules.match(review) {
        case .yes: break
        case .no: return AuthorizationDecision(.noOpinion)
        case .failed(let why): return failed("match conditions: \(why)")
        }
        if let known = kept.withLock({ $0[review] }), known.until > .now { return known.decision }
        let question = AccessQuestion(webhook: self, review: review)
        if let answer = AccessConsultation.current?.answer(to: question) { return answer }
        return AuthorizationDecision(.denied, failure: "the webhook \(rules.name) was not asked")
    }

    private func failed(_ why: String) -> AuthorizationDecision {
        AuthorizationDecision(rules.deniesOnFailure ? .denied : .noOpinion, failure: "webhook \(rules.name): \(why)")
    }
}

/// Calling the webhook.
extension AuthorizationWebhook {
    private struct Failure: Error {
        var text: String
        /// Whether the failure may be temporary, so that the call is retried.
        var mayPass = false
        var result = "error"
    }

    func ask(_ review: JSON) async -> AuthorizationDecision {
        let end = ContinuousClock.now + rules.timeout
        var pause = Duration.milliseconds(500)
        for attempt in 1... {
            let began = ContinuousClock.now
            do throws(Failure) {
                let decision = try await post(review, within: end - began)
                metrics.note(rules.name, "success", seconds: (.now - began) / .seconds(1))
                keep(decision, review)
                return decision
            } catch {
                metrics.note(rules.name, error.result, seconds: (.now - began) / .seconds(1))
                if !error.mayPass || attempt == Self.attemptsMax || .now + pause >= end || Task.isCancelled {
                    logger.error("an authorization webhook fails", metadata: ["error": "\(error.text)"])
                    if !rules.deniesOnFailure { metrics.passOver(rules.name, error.result) }
                    return failed(error.text)
                }
            }
            do { try await Task.sleep(for: pause) } catch { return failed("the request has ended") }
            pause = pause * 3 / 2
        }
        return failed("no answer")
    }

    private func keep(_ decision: AuthorizationDecision, _ review: JSON) {
        let limit = decision.outcome == .allowed ? rules.authorizedTTL : rules.unauthorizedTTL
        guard let limit, AccessReviewText.chosenBytes(review) < Self.keptBytesMax else { return }
        let now = ContinuousClock.now
        kept.withLock { kept in
            if kept.count >= Self.keptMax { kept = kept.filter { $0.value.until > now } }
            if kept.count >= Self.keptMax { kept = [:] }
            kept[review] = Kept(decision: decision, until: now + limit)
        }
    }

    private func post(_ review: JSON, within time: Duration) async throws(Failure) -> AuthorizationDecision {
        let body = AccessReviewText.object(review, version: rules.version)
        var request = HTTPClientRequest(
            method: "POST", endpoint: server.endpoint, target: server.target,
            headers: [("content-type", "application/json"), ("accept", "application/json, */*")],
            body: ByteBuffer(bytes: body.serialized()), timeout: max(.milliseconds(1), TimeAmount(time)))
        request.responseBytesMax = Self.answerBytesMax
        let answer: HTTPClientResponse
        do throws(HTTPClientError) { answer = try await http.send(request) } catch {
            // As in Kubernetes, an unreachable server is not retried, because every request would wait for it.
            switch error {
            case .closed: throw Failure(text: "\(error)", mayPass: true)
            case .timeout: throw Failure(text: "\(error)", result: "timeout")
            default: throw Failure(text: "\(error)")
            }
        }
        guard (200..<300).contains(answer.status) else {
            throw Failure(text: "it answers \(answer.status)", mayPass: [429, 500, 503, 504].contains(answer.status))
        }
        let tree: JSON
        do throws(JSONError) { tree = try JSON.parse(Array(answer.body.readableBytesView)) } catch {
            throw Failure(text: "its answer is no JSON: \(error.message)")
        }
        return try decision(tree)
    }

    private func decision(_ answer: JSON) throws(Failure) -> AuthorizationDecision {
        guard answer.kind == "SubjectAccessReview", answer.apiVersion == "\(Self.group)/\(rules.version)",
            let status = answer["status"], status.object != nil
        else { throw Failure(text: "its answer is no SubjectAccessReview of \(Self.group)/\(rules.version)") }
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
