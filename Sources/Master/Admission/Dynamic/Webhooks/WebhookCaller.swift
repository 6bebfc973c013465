// Calls admission webhooks concurrently, one POST per call, each with its own timeout. It never throws: a failure
// becomes a result too.
import API
import KVCore
import NIOCore
import Objects

package final class WebhookCaller: Sendable {
    /// The maximum size of a response. It leaves room for a base64-encoded patch of the largest object, which is 1.5
    /// MiB.
    static let answerBytesMax = 8 << 20

    private let client: WebhookClient
    private let metrics: WebhookMetrics

    package init(_ client: WebhookClient, metrics: WebhookMetrics) {
        self.client = client
        self.metrics = metrics
    }

    /// Makes the calls concurrently. Each ends after its own timeout or after `limit`, whichever is shorter. `view` is
    /// used to resolve Services.
    package func ask(
        _ calls: [WebhookCall], _ view: KVView, within limit: Duration
    ) async -> [(call: WebhookCall, result: WebhookCallResult)] {
        let startedAt = ContinuousClock.now
        defer { RequestScope.times?.addWebhookWait(since: startedAt) }
        return await withTaskGroup(of: (call: WebhookCall, result: WebhookCallResult).self) { group in
            for call in calls {
                group.addTask { [self] in (call, await ask(call, view, within: limit)) }
            }
            var results: [(call: WebhookCall, result: WebhookCallResult)] = []
            for await result in group { results.append(result) }
            return results
        }
    }

    private func ask(_ call: WebhookCall, _ view: KVView, within limit: Duration) async -> WebhookCallResult {
        let startedAt = ContinuousClock.now
        let uid = Identity.uid()
        let result: WebhookCallResult
        do throws(WebhookFailure) { result = .review(try await post(call, uid, view, limit), uid: uid) } catch {
            result = .failure(error.message)
        }
        metrics.record(call, result, seconds: (.now - startedAt) / Duration.seconds(1))
        return result
    }

    private func post(
        _ call: WebhookCall, _ uid: String, _ view: KVView, _ limit: Duration
    ) async throws(WebhookFailure) -> JSON {
        let milliseconds = min(Int64(call.webhook.timeoutSeconds) * 1000, Int64(limit / Duration.milliseconds(1)))
        let secondsRoundedUp = (milliseconds + 999) / 1000
        let url = try WebhookURL(call.webhook.place, timeoutSeconds: secondsRoundedUp)
        return try await client.post(
            Self.body(call, uid), to: url, answerBytesMax: Self.answerBytesMax,
            timeout: .milliseconds(milliseconds), view)
    }

    private static func body(_ call: WebhookCall, _ uid: String) -> ByteBuffer {
        var request: JSON = ["uid": .string(uid)]
        for member in call.request.object ?? [:] { request[member.key] = member.value }
        let review: JSON = [
            "kind": "AdmissionReview", "apiVersion": .string("admission.k8s.io/\(call.webhook.version ?? "v1")"),
            "request": request
        ]
        return ByteBuffer(bytes: review.serialized())
    }
}
