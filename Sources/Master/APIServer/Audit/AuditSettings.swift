// The settings of the audit log: the policy, and the backends that get the events. Names and defaults follow
// kube-apiserver's flags. Values only.
import NetHTTP
import NetPKI

/// The policy and the backends of its events.
package struct AuditSettings: Sendable {
    package var policy: AuditPolicy
    package var file: AuditFileSettings?
    package var webhook: AuditWebhookSettings?

    package init(policy: AuditPolicy, file: AuditFileSettings? = nil, webhook: AuditWebhookSettings? = nil) {
        self.policy = policy
        self.file = file
        self.webhook = webhook
    }
}

/// How events reach one backend.
package struct AuditDelivery: Sendable, Hashable {
    package enum Mode: String, Sendable, CaseIterable {
        /// Events wait in a buffer. A full buffer drops new ones.
        case batch
        /// A request is carried out, and its response is sent, only once the backend has handled the event. No event is
        /// dropped for lack of buffer space.
        case blocking
        /// Like `blocking`, but the request also fails if its first event cannot be stored.
        case strict = "blocking-strict"
    }

    package var mode: Mode
    /// The number of queued events from which new ones are dropped in the mode `batch`, and requests wait otherwise.
    package var bufferEventsMax = 10_000
    /// The number of events in a full batch. This and the next two settings apply only in the mode `batch`.
    package var batchEventsMax: Int
    /// A batch that is not full is sent after it has waited this long.
    package var batchWaitSeconds = 30.0
    /// The rate limit for batches; nil sends them as fast as the backend accepts them.
    package var throttle: Throttle?
    /// The size above which an event loses its bodies; nil for no limit.
    package var eventBytesMax: Int?
    package var batchBytesMax = 10 << 20

    package struct Throttle: Sendable, Hashable {
        package var batchesPerSecond: Double
        /// The number of batches that may be sent at once after a pause.
        package var burst: Int

        package init(batchesPerSecond: Double = 10, burst: Int = 15) {
            self.batchesPerSecond = batchesPerSecond
            self.burst = burst
        }
    }

    /// The defaults for the file backend; `webhook` has those for the webhook backend.
    package static let file: AuditDelivery = {
        var delivery = AuditDelivery(mode: .blocking, batchEventsMax: 1)
        delivery.batchWaitSeconds = 0
        return delivery
    }()
    package static let webhook = AuditDelivery(mode: .batch, batchEventsMax: 400, throttle: Throttle())

    package init(mode: Mode, batchEventsMax: Int, throttle: Throttle? = nil) {
        self.mode = mode
        self.batchEventsMax = batchEventsMax
        self.throttle = throttle
    }
}

/// The file of the audit log and its limits.
package struct AuditFileSettings: Sendable {
    /// The file's path, or `-` for the standard output.
    package var path: String
    /// The age in days at which rotated files are deleted; 0 for no limit.
    package var ageDaysMax = 366
    /// The number of rotated files to keep; 0 for no limit.
    package var backupsMax = 100
    /// The size at which the file is rotated.
    package var megabytesMax = 100
    package var delivery = AuditDelivery.file

    package init(path: String) { self.path = path }
}

/// The server that gets events as EventLists.
package struct AuditWebhookSettings: Sendable {
    package var endpoint: HTTPEndpoint
    /// Path and query.
    package var target: String
    package var tls: ClientTLS?
    package var bearerToken: (@Sendable () -> String?)?
    /// The pause after the first failed attempt; each later pause is 1.5 times the previous one.
    package var backoffSeconds = 10.0
    package var delivery = AuditDelivery.webhook

    package init(endpoint: HTTPEndpoint, target: String, tls: ClientTLS? = nil) {
        self.endpoint = endpoint
        self.target = target
        self.tls = tls
    }
}
