// The asynchronous path of authentication and authorization, for decisions that need a webhook's response.
import API
import Access
import NIOCore
import NetHTTP
import Objects

extension APIServer {
    /// Decides on a request after calling the authorization webhooks that it needs.
    func consult(
        _ attributes: RequestAttributes, _ credentials: Credentials, _ host: String, on eventLoop: any EventLoop,
        _ finish: @escaping @Sendable (Verdict) -> Void
    ) {
        let consultation = AccessConsultation()
        @Sendable func verdict() async throws(StatusError) -> Verdict {
            try await policy.access.consulted(by: consultation) { () throws(StatusError) in
                Verdict(attributes, credentials, policy.access, objects.reader())
            }
        }
        Task {
            var found = Verdict(refused: attributes, Shares.refusal)
            if shares.doubtful.acquire(1, by: host) {
                defer { shares.doubtful.release(1, by: host) }
                do throws(StatusError) {
                    found = try await verdict()
                    if found.refusal != nil {
                        await withCheckedContinuation { done in policy.access.refresh(credentials) { done.resume() } }
                        try await objects.store.barrier()
                        found = try await verdict()
                    }
                } catch { found.refusal = error }
            }
            let last = found
            eventLoop.execute { finish(last) }
        }
    }
}
