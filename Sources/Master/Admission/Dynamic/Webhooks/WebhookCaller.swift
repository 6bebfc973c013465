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

    package func ask(
        _ questions: [WebhookQuestion], _ view: KVView, within limit: Duration
    ) async -> [(question: WebhookQuestion, answer: WebhookAnswer)] {
        let began = ContinuousClock.now
        defer { RequestScope.times?.consulted(since: began) }
        return await withTaskGroup(of: (question: WebhookQuestion, answer: WebhookAnswer).self) { group in
            for question in questions {
                group.addTask { [self] in (question, await ask(question, view, within: limit)) }
            }
            var answers: [(question: WebhookQuestion, answer: WebhookAnswer)] = []
            for await answer in group { answers.append(answer) }
            return answers
        }
    }

    private func ask(_ question: WebhookQuestion, _ view: KVView, within limit: Duration) async -> WebhookAnswer {
        let began = ContinuousClock.now
        let uid = Identity.uid()
        let answer: WebhookAnswer
        do throws(WebhookFailure) { answer = .review(try await call(question, uid, view, limit), uid: uid) } catch {
            answer = .failure(error.message)
        }
        metrics.note(question, answer, seconds: (.now - began) / Duration.seconds(1))
        return answer
    }

    private func call(
        _ question: WebhookQuestion, _ uid: String, _ view: KVView, _ limit: Duration
    ) async throws(WebhookFailure) -> JSON {
        let milliseconds = min(Int64(question.webhook.timeoutSeconds) * 1000, Int64(limit / Duration.milliseconds(1)))
        let url = try WebhookURL(question.webhook.place, timeoutSeconds: (milliseconds + 999) / 1000)
        return try await client.post(
            Self.body(question, uid), to: url, answerBytesMax: Self.answerBytesMax,
            timeout: .milliseconds(milliseconds), view)
    }

    private static func body(_ question: WebhookQuestion, _ uid: String) -> ByteBuffer {
        var request: JSON = ["uid": .string(uid)]
        for member in question.request.object ?? [:] { request[member.key] = member.value }
        let review: JSON = [
            "kind": "AdmissionReview", "apiVersion": .string("admission.k8s.io/\(question.webhook.version ?? "v1")"),
            "request": request
        ]
        return ByteBuffer(bytes: review.serialized())
    }
}
