// The state that all handlers of one accepted connection share: settings, service, and the peer's address and verified
// certificate. It also creates the `HTTPRequest` values. It must not outlive its connection.
import Logging
import NIOCore
import NIOHTTP1
import NetPKI
import Synchronization

/// Whether a server is stopping, for connections that are being set up at that moment.
final class StopFlag: Sendable {
    private let value = Atomic(false)
    var isSet: Bool { value.load(ordering: .acquiring) }
    func set() { value.store(true, ordering: .releasing) }
}

/// The shared data of all connections of one server.
struct SharedServerState: Sendable {
    let configuration: HTTPServerConfiguration
    let service: any HTTPService
    let logger: Logger
    let date = HTTPDate()
    let stopping = StopFlag()
    let shedding: Shedding = Shedding()
    /// The memory budget for the bodies of admitted requests.
    let bodyBudget: FairBudget
    /// The smaller budget for bodies that arrive before the service has admitted their request.
    let unadmittedBodyBudget: FairBudget

    init(configuration: HTTPServerConfiguration, service: any HTTPService, logger: Logger) {
        self.configuration = configuration
        self.service = service
        self.logger = logger
        bodyBudget = FairBudget(limit: configuration.bodyBytesMax)
        unadmittedBodyBudget = FairBudget(limit: configuration.unadmittedBodyBytesMax)
    }
}

/// The state of one connection that is independent of the HTTP version. Confined to its event loop.
final class ServerConnectionState {
    let shared: SharedServerState
    let remoteAddress: String
    let isSecure: Bool
    var clientCertificate: ClientCertificate?
    /// Why the client's certificate was refused; nil if it was accepted or the client presented none.
    var clientCertificateFailure: String?
    /// Whether the connection will close soon, so that the client must send further requests on another one.
    var isDraining = false
    /// Called when a request finds that the client must reconnect: its certificate has expired, or it is shed.
    var onDismissal: () -> Void = {}
    private var sheddingRound: Int

    init(shared: SharedServerState, remoteAddress: String, isSecure: Bool) {
        self.shared = shared
        self.remoteAddress = remoteAddress
        self.isSecure = isSecure
        sheddingRound = shared.shedding.currentRound
    }

    private func shedIfPicked(version: Int) {
        let chance = shared.configuration.goAwayChance
        let isPicked =
            shared.shedding.picks(&sheddingRound) || (version == 2 && chance > 0 && Double.random(in: 0..<1) < chance)
        guard isPicked, !isDraining else { return }
        isDraining = true
        onDismissal()
    }

    /// Called before a request is refused without being executed.
    func shedIfRefusalsEndConnections() {
        guard !isDraining, shared.shedding.refusedUntil.withLock({ NIODeadline.now() < $0 }) else { return }
        isDraining = true
        onDismissal()
    }

    /// Checks the certificate's expiry on each request, because a connection can outlive it.
    private func checkCertificate() {
        if let clientCertificate, clientCertificate.trustedUntil < shared.configuration.clock() {
            self.clientCertificate = nil
            clientCertificateFailure = TrustBundle.expired.description
        }
        // The handshake's verdict must not last either: this machine's clock may have been wrong.
        guard let failure = clientCertificateFailure, failure == TrustBundle.expired.description, !isDraining else {
            return
        }
        isDraining = true
        onDismissal()
    }

    /// Builds a request from its head; nil if the target cannot be decoded.
    func makeRequest(method: String, target: String, headers: HTTPHeaders, version: Int) -> HTTPRequest? {
        var request = HTTPRequest(method: method, target: target, path: target)
        if method != "CONNECT" {
            guard let parts = RequestTarget(target) else { return nil }
            request.path = parts.path
            request.query = parts.query
        }
        request.headers = headers
        request.version = version
        request.remoteAddress = remoteAddress
        checkCertificate()
        shedIfPicked(version: version)
        request.clientCertificate = clientCertificate
        request.clientCertificateFailure = clientCertificateFailure
        request.isSecure = isSecure
        return request
    }
}

/// A timeout for the current phase of a connection. It keeps one scheduled task and re-arms it lazily, because
/// scheduling and cancelling a timer for each request would cost more than a small request. Confined to its event loop.
final class PhaseTimer {
    private var deadline: NIODeadline?
    /// The time at which `task` fires; nil if none is scheduled.
    private var scheduledTime: NIODeadline?
    private var task: Scheduled<Void>?
    private var isStopped = false
    private let eventLoop: any EventLoop
    private let onExpired: () -> Void

    init(eventLoop: any EventLoop, onExpired: @escaping () -> Void) {
        self.eventLoop = eventLoop
        self.onExpired = onExpired
    }

    /// Sets the deadline to `limit` from now, replacing any earlier one. `onExpired` is called once when it passes.
    func start(_ limit: TimeAmount) {
        let deadline = NIODeadline.now() + limit
        self.deadline = deadline
        // A task that fires before the new deadline is kept, and reschedules itself.
        if let scheduledTime, scheduledTime <= deadline { return }
        schedule(deadline)
    }

    var isRunning: Bool { deadline != nil }

    /// Clears the deadline until the next `start`.
    func pause() { deadline = nil }

    /// Stops the timer for good; a later `start` never fires.
    func stop() {
        isStopped = true
        deadline = nil
        task?.cancel()
        task = nil
    }

    private func schedule(_ time: NIODeadline) {
        guard !isStopped else { return }
        task?.cancel()
        scheduledTime = time
        task = eventLoop.assumeIsolated().scheduleTask(deadline: time) { [weak self] in self?.timerFired() }
    }

    private func timerFired() {
        scheduledTime = nil
        task = nil
        guard let deadline, !isStopped else { return }
        if deadline <= .now() {
            self.deadline = nil
            onExpired()
        } else {
            schedule(deadline)
        }
    }
}
