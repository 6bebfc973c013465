// Records the day on which a service-account token Secret was last used, in the label
// `kubernetes.io/legacy-token-last-used`. Requests do not wait for the write, and each Secret has at most one write in
// flight.
import API
import Access
import Logging
import Synchronization

final class SecretUsageRecorder: Sendable {
    /// The maximum number of concurrent label updates. A Secret beyond it is labelled at a later use.
    private static let pendingMax = 64
    private let pending = Mutex<Set<Identification.Secret>>([])

    func recordUse(_ secret: Identification.Secret, _ client: InProcessClient, _ logger: Logger) {
        let isNew = pending.withLock { $0.count < Self.pendingMax && $0.insert(secret).inserted }
        guard isNew else { return }
        Task {
            // The date of an RFC 3339 timestamp, such as `2026-01-02`.
            let day = String(Timestamp.text(Timestamp.nowSeconds()).prefix(10))
            let patch: JSON = [
                "metadata": ["uid": .string(secret.uid), "labels": [SecretToken.lastUsed: .string(day)]]
            ]
            do throws(StatusError) {
                _ = try await client.patch(
                    .secrets, namespace: secret.namespace, name: secret.name, subresource: nil, type: .merge, patch)
            } catch {
                logger.warning(
                    "failed to record the use of a service-account token",
                    metadata: ["secret": "\(secret.namespace)/\(secret.name)", "error": "\(error.message)"])
            }
            _ = pending.withLock { $0.remove(secret) }
        }
    }
}
