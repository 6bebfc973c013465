// The asynchronous path of authentication and authorization, for decisions that need a webhook's response.
import API
import Access
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    /// Decides on a request after calling the authorization webhooks that it needs. A denial is evaluated again after
    /// this master has caught up with the leader. Each client address may have only its share of such requests.
    func decideWithWebhooks(
        _ attributes: RequestAttributes, _ credentials: Credentials, _ clientHost: String, on eventLoop: any EventLoop,
        _ finish: @escaping @Sendable (Verdict) -> Void
    ) {
        // Keeps the webhooks' responses, so that the second evaluation sends no query twice.
        let consultation = AccessConsultation()
        @Sendable func evaluate() async throws(StatusError) -> Verdict {
            try await policy.access.runWithWebhooks(using: consultation) { () throws(StatusError) in
                Verdict(attributes, credentials, policy.access, objects.reader())
            }
        }
        Task {
            // This 429 remains the result if the client address has used up its share.
            var decision = Verdict(refused: attributes, AccountLimits.tooManyRequests)
            if accountLimits.pendingDenials.acquire(1, by: clientHost) {
                defer { accountLimits.pendingDenials.release(1, by: clientHost) }
                do throws(StatusError) {
                    decision = try await evaluate()
                    if decision.refusal != nil {
                        // An OpenID Connect token may be signed with a key that this master has not fetched yet.
                        await withCheckedContinuation { done in
                            policy.access.refreshIssuerKeys(credentials) { done.resume() }
                        }
                        // A ReadIndex: waits until this master has applied all committed writes.
                        try await objects.store.barrier()
                        decision = try await evaluate()
                    }
                } catch { decision.refusal = error }
            }
            let finalDecision = decision
            eventLoop.execute { finish(finalDecision) }
        }
    }
}
