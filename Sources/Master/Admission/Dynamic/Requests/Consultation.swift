// The state that a write keeps across planning rounds: its timestamp, the uid of a new object, and webhook responses.
// Planning is synchronous. When it needs a response that is missing, it records the call and throws `responsePending`.
// `ResourceStore.commit` then calls the webhook, stores the response and plans again. A retry after a conflict calls a
// webhook again only if the webhook's input has changed.
import API
import Access
import Kinds
import Objects
import Synchronization

/// The address of a webhook and the settings of its calls.
package struct WebhookTarget: Sendable, Hashable {
    /// A value that differs for each revision of the webhook's configuration.
    package var identity: String
    package var name: String
    /// The webhook's `clientConfig`: its URL or Service, and its CA bundle.
    package var place: WebhookClientConfig
    package var timeoutSeconds: Int
    var ignoresFailures: Bool
    /// The first version of AdmissionReview that both sides support: `v1` or `v1beta1`; nil if there is none.
    package var version: String?

    package init(_ json: JSON, identity: String) {
        self.identity = identity
        ignoresFailures = json["failurePolicy"] == "Ignore"
        name = json["name"]?.string ?? ""
        place = WebhookClientConfig(json["clientConfig"])
        // Kubernetes allows 1 to 30 seconds; the default is 10.
        timeoutSeconds = min(30, max(1, Int(json["timeoutSeconds"]?.int ?? 10)))
        let versions = (json["admissionReviewVersions"]?.elements ?? []).compactMap(\.string)
        version = versions.first { $0 == "v1" || $0 == "v1beta1" }
    }
}

/// A webhook call. Equal calls share one response.
package struct WebhookCall: Sendable, Hashable {
    package var webhook: WebhookTarget
    /// The AdmissionRequest without its uid.
    package var request: JSON

    package init(_ webhook: WebhookTarget, _ request: JSON) {
        self.webhook = webhook
        self.request = request
    }
}

package enum WebhookCallResult: Sendable, Hashable {
    /// The AdmissionReview that the webhook returned, and the UID that was sent in the request.
    case review(JSON, uid: String)
    /// The reason why the call failed.
    case failure(String)
}

/// One write's exchange with webhooks: the calls that it waits for, and the results so far.
package final class Consultation: Sendable {
    /// The maximum number of times that one write may pause for webhooks. Each mutating webhook takes one round, all
    /// validating ones together take one.
    static let roundsMax = 1000

    private struct State {
        package var now: Double?
        package var uid: String?
        var results: [WebhookCall: WebhookCallResult] = [:]
        var pending: [WebhookCall] = []
        var rounds = 0
    }
    private let state = Mutex(State())
    /// The responses of authorization webhooks.
    package let access = AccessConsultation()
    /// The timestamps of the stages of this write.
    package let times: WriteTimes

    package init() { times = RequestScope.times ?? WriteTimes() }

    /// The time of the write in seconds since 1970. It is read once, and stays the same in each round.
    package func now(_ clock: () -> Double) -> Double {
        state.withLock { state in
            let now = state.now ?? clock()
            state.now = now
            return now
        }
    }

    /// The UID for an object that an update creates. It is generated once, and stays the same in each round.
    package var uid: String {
        state.withLock { state in
            let uid = state.uid ?? Identity.uid()
            state.uid = uid
            return uid
        }
    }

    /// The webhook's stored response. If there is none yet, records the call and returns nil; the plan must then throw
    /// `responsePending`.
    package func answer(to call: WebhookCall) -> WebhookCallResult? {
        state.withLock { state in
            if let result = state.results[call] { return result }
            if !state.pending.contains(call) { state.pending.append(call) }
            return nil
        }
    }

    /// Removes and returns the webhook calls that the last round asked for.
    package func takePendingCalls() -> [WebhookCall] {
        state.withLock { state in
            defer { state.pending = [] }
            if !state.pending.isEmpty { state.rounds += 1 }
            return state.pending
        }
    }

    /// Whether the write has paused for webhooks more often than `roundsMax`.
    package var isExhausted: Bool { state.withLock { $0.rounds > Self.roundsMax } }

    /// Stores the results of calls, for the next planning round.
    package func note(_ results: [(call: WebhookCall, result: WebhookCallResult)]) {
        state.withLock { state in for entry in results { state.results[entry.call] = entry.result } }
    }

    /// An internal error that never reaches a client: the write is planned again with the response.
    static let responsePending = Status.internalError("a webhook has not been asked yet")
}
