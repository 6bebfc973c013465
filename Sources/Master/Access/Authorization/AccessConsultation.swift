// Lets synchronous authorization use asynchronous webhooks. When a check needs a webhook's response, it records the
// query here and provisionally counts as denied. The caller then sends the recorded queries and repeats the check with
// the responses.
import API
import Objects
import Synchronization

/// A query to one authorization webhook.
struct AuthorizationQuery: Hashable {
    let webhook: AuthorizationWebhook
    /// The `spec` of the SubjectAccessReview.
    let review: JSON

    static func == (left: AuthorizationQuery, right: AuthorizationQuery) -> Bool {
        left.webhook === right.webhook && left.review == right.review
    }

    func hash(into hasher: inout Hasher) {
        hasher.combine(ObjectIdentifier(webhook))
        hasher.combine(review)
    }
}

/// The webhook responses that one request has received, so that no query is sent twice.
package final class AccessConsultation: Sendable {
    @TaskLocal static var current: AccessConsultation?

    /// The limits on the rounds of queries, and on their total time, for one request. Beyond them the request stays
    /// denied.
    private static let roundsMax = 1000
    private static let timeMax = Duration.seconds(34)

    private struct State {
        var decisions: [AuthorizationQuery: AuthorizationDecision] = [:]
        var pending: Set<AuthorizationQuery> = []
        var rounds = 0
    }
    private let state = Mutex(State())
    private let startedAt = ContinuousClock.now

    package init() {}

    /// Runs `work` with this consultation as the task-local `current`, so that its queries are recorded here.
    func during<Value>(_ work: () -> Value) -> Value { Self.$current.withValue(self, operation: work) }

    /// The webhook's known decision. If there is none yet, records the query and returns nil.
    func answer(to query: AuthorizationQuery) -> AuthorizationDecision? {
        state.withLock { state in
            if let decision = state.decisions[query] { return decision }
            state.pending.insert(query)
            return nil
        }
    }

    /// Sends the recorded queries. Returns false if there is no reason to repeat the checks.
    func sendPendingQueries() async -> Bool {
        let pending = state.withLock { state in
            defer { state.pending = [] }
            state.rounds += 1
            return state.rounds > Self.roundsMax ? [] : state.pending
        }
        if pending.isEmpty || .now - startedAt > Self.timeMax || Task.isCancelled { return false }
        await withTaskGroup(of: Void.self) { group in
            for query in pending {
                group.addTask {
                    let answer = await query.webhook.send(query.review)
                    self.state.withLock { $0.decisions[query] = answer }
                }
            }
        }
        return true
    }
}
