// The audit log: applies the audit policy to each request and passes the events to the backends. In the blocking modes
// a request waits until its events are stored, so that events are neither lost nor pile up in memory.
import API
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import Objects
import Synchronization

/// The facts about a request that its events need.
struct AuditSubject: Sendable {
    /// The request's attributes, with the user after impersonation.
    var attributes: RequestAttributes
    /// The user who authenticated; nil if the credentials were wrong.
    var caller: UserInfo?
    var annotations: [String: String]
}

final class AuditLog: Sendable {
    /// The limit on the requests that wait for a slow backend before they are carried out.
    static let waitersMax = 10_000

    let policy: AuditPolicy
    /// One sender for each configured backend. In the mode `batch` no request waits for it; the other modes block.
    private let senders: [AuditSender]
    private let waitingRequests = FairBudget(limit: waitersMax)
    private let reporter: AuditReporter
    private let eventCounter: MetricFamily
    private let levelCounter: MetricFamily

    init(_ settings: AuditSettings, metrics: MetricsRegistry, group: any EventLoopGroup, logger: Logger) {
        policy = settings.policy
        let reporter = AuditReporter(metrics, logger)
        self.reporter = reporter
        let eventLoop = group.next()
        senders =
            [
                settings.file.map { AuditFileBackend($0, reporter).makeSender(eventLoop) },
                settings.webhook.map { AuditWebhookBackend($0, group, reporter).makeSender(eventLoop) }
            ].compactMap(\.self)
        eventCounter = metrics.counter("apiserver_audit_event_total", help: "Audit events.")
        levelCounter = metrics.counter(
            "apiserver_audit_level_total", help: "Requests by audit level.", labels: ["level"])
    }

    /// Opens the audit trail of a request. `done` is called, on any thread, as soon as the request may proceed. It gets
    /// the trail, nil if the policy does not record the request, or an error if the request cannot be recorded.
    func open(
        _ request: HTTPRequest, _ subject: AuditSubject, auditID: String, receivedAt: Double,
        _ done: @escaping @Sendable (AuditTrail?, StatusError?) -> Void
    ) {
        var attributes = subject.attributes
        let caller = subject.caller
        if let caller { attributes.user = caller }
        let decision = policy.decision(for: attributes, isKnown: caller != nil)
        levelCounter.add(1, [decision.level.name])
        if decision.level == .none { return done(nil, nil) }
        var event = AuditEvent(
            level: decision.level, omitsManagedFields: decision.omitsManagedFields, auditID: auditID,
            uri: request.target, attributes: attributes, isAuthenticated: caller != nil,
            sourceIPs: Self.sourceIPs(request),
            userAgent: Self.userAgent(request), receivedAt: receivedAt, stageAt: receivedAt)
        if let caller, caller != subject.attributes.user { event.impersonated = subject.attributes.user }
        if caller == nil { event.status = ["message": .string(Self.authenticationFailureMessage(request))] }
        event.annotations = subject.annotations
        begin(AuditTrail(event, decision, self), by: caller ?? .anonymous, done)
    }

    /// Writes the request's first event. The number of requests that wait for a blocking backend is limited, and the
    /// limit is shared fairly among users.
    private func begin(
        _ trail: AuditTrail, by user: UserInfo, _ done: @escaping @Sendable (AuditTrail?, StatusError?) -> Void
    ) {
        guard senders.contains(where: { $0.mode != .batch }) else {
            trail.begin { _ in }
            return done(trail, nil)
        }
        guard waitingRequests.acquire(1, by: user) else {
            trail.endWithoutEvent()
            reporter.reportLoss(1, "buffered", "too many requests wait until their events are stored")
            return done(nil, AccountLimits.tooManyRequests)
        }
        trail.begin { [waitingRequests] isStored in
            waitingRequests.release(1, by: user.name)
            done(trail, isStored ? nil : Status.internalError("failed to store audit event"))
        }
    }

    /// Passes an event to all backends. `then` is called once the blocking backends have it, or at once if there are
    /// none. Its argument is false if a strict backend has not stored the event.
    func add(_ event: AuditEvent, then: @escaping @Sendable (Bool) -> Void) {
        eventCounter.add()
        let record = AuditRecord(event)
        sendToAll(then) { sender, done in
            if !sender.add(record, done) { reporter.reportLoss(1, "buffered", "the buffer is full") }
        }
    }

    /// Calls `then` as soon as the blocking backends have room for another event. Used when the policy omits the
    /// current one.
    func waitForRoom(then: @escaping @Sendable (Bool) -> Void) {
        sendToAll(then) { sender, done in if let done { sender.waitForRoom(done) } }
    }

    /// Calls `enqueue` for each sender, with a completion callback if the sender is blocking. Calls `then` when all
    /// those callbacks have run.
    private func sendToAll(
        _ then: @escaping @Sendable (Bool) -> Void, _ enqueue: (AuditSender, (@Sendable (Bool) -> Void)?) -> Void
    ) {
        let blockingCount = senders.count { $0.mode != .batch }
        let results = AuditResultCollector(blockingCount, then)
        for sender in senders {
            if sender.mode == .batch {
                enqueue(sender, nil)
            } else {
                let isStrict = sender.mode == .strict
                enqueue(sender) { results.add($0 || !isStrict) }
            }
        }
        if blockingCount == 0 { then(true) }
    }

    /// Returns when the backends have all events that were added before. The webhook gets a few seconds for them.
    func flush() async {
        for sender in senders {
            await withCheckedContinuation { continuation in sender.flush { continuation.resume() } }
        }
    }
}

// Facts of a request.
extension AuditLog {
    private static let userAgentLengthMax = 1024

    private static func userAgent(_ request: HTTPRequest) -> String {
        let userAgent = request.header("user-agent") ?? ""
        return userAgent.utf8.count <= userAgentLengthMax
            ? userAgent : String(userAgent.unicodeScalars.prefix(userAgentLengthMax)) + "...TRUNCATED"
    }

    /// The event's `sourceIPs`: the addresses in `X-Forwarded-For` and `X-Real-IP`, then the address of the connection.
    /// A client can forge all but the last.
    private static func sourceIPs(_ request: HTTPRequest) -> [String] {
        var addresses = (request.header("x-forwarded-for") ?? "").split(separator: ",").map { part in
            String(part.filter { $0 != " " })
        }
        if let realIP = request.header("x-real-ip"), !addresses.contains(realIP) { addresses.append(realIP) }
        addresses = addresses.filter { IPAddress($0) != nil }
        let peer = request.remoteHost
        if !peer.isEmpty && addresses.last != peer { addresses.append(peer) }
        return addresses
    }

    /// The message for a failed authentication. It lists the methods that the client tried.
    private static func authenticationFailureMessage(_ request: HTTPRequest) -> String {
        var methods: [String] = []
        let scheme = (request.header("authorization") ?? "").prefix { $0 != " " }.lowercased()
        if ["basic", "bearer"].contains(scheme) { methods.append(scheme) }
        if request.clientCertificate != nil || request.clientCertificateFailure != nil { methods.append("x509") }
        if methods.isEmpty { return "Authentication failed, no credentials provided" }
        return "Authentication failed, attempted: \(methods.joined(separator: ", "))"
    }
}
