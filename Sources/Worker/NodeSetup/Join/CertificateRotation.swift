// Renews the node's certificates before they expire, and the serving certificate when the node's address changes. New
// connections use the new ones, without a restart. If a renewal is denied, the node keeps its certificates and gets an
// event with the reason. A pending request is not replaced, because an administrator may still approve it. The two
// certificates are renewed independently.
import API
import KernelNetwork
import Logging
import NetHTTP
import NetPKI
import Polling
import System

/// The renewal state of one certificate.
package struct Renewal: Sendable {
    package typealias Time = ContinuousClock.Instant
    /// The interval between checks of a certificate that is not due for renewal.
    package static let checkInterval: Duration = .seconds(30)
    /// The interval between checks of a pending request, and the pause after the first failure.
    static let backoffMin: Duration = .seconds(60)
    /// The maximum back-off after an error and after a denied request.
    private static let backoffMax: (afterError: Duration, afterDenial: Duration) = (.seconds(600), .seconds(3600))
    private static let reportInterval: Duration = .seconds(3600)

    let purpose: SigningRequest.Purpose
    /// The request that was posted and was still pending when last seen.
    fileprivate var posted: PostedRequest?
    private var failures = 0
    /// Whether new connections use `NodeFiles.standIn`; nil if that is not known.
    fileprivate var usesStandIn: Bool?
    /// When `CertificateRotation.advance` next has work for this certificate; nil for immediately.
    package private(set) var nextAt: Time?
    private var nextReportAt: Time?

    package init(_ purpose: SigningRequest.Purpose) { self.purpose = purpose }

    /// Forgets the request and the failures, and schedules the next regular check.
    fileprivate mutating func reset(from now: Time) {
        (posted, failures, nextReportAt) = (nil, 0, nil)
        nextAt = now + Self.checkInterval
    }

    /// Schedules the next look at a request that is still pending.
    fileprivate mutating func scheduleRecheck(from now: Time) { nextAt = now + Self.backoffMin }

    /// Records a failure and schedules the next attempt with exponential back-off.
    fileprivate mutating func recordFailure(isDenial: Bool, at now: Time) {
        let limit = isDenial ? Self.backoffMax.afterDenial : Self.backoffMax.afterError
        failures += 1
        nextAt = now + Backoff(from: Self.backoffMin, upTo: limit).pause(after: failures)
    }

    /// Whether a problem may be reported again; at most once per `reportInterval`.
    fileprivate mutating func mayReport(at now: Time) -> Bool {
        if let nextReportAt, now < nextReportAt { return false }
        nextReportAt = now + Self.reportInterval
        return true
    }
}

package struct CertificateRotation: Sendable {
    /// How long a new request is polled at short intervals. Controllers normally sign within a second.
    private static let signingWait: Duration = .seconds(10)

    private let node: String
    /// The node's IP addresses, which the serving certificate must list.
    private let addresses: [String]
    private let files: NodeFiles
    private let client: any ObjectClient
    private let clientTLS: ClientTLS
    private let servingTLS: ServerTLS
    private let events: EventRecorder
    private let logger: Logger
    private let metrics: CertificateMetrics?

    package init(
        node: String, addresses: [String], files: NodeFiles, client: any ObjectClient, clientTLS: ClientTLS,
        servingTLS: ServerTLS, metrics: MetricsRegistry? = nil, logger: Logger
    ) {
        self.metrics = metrics.map { CertificateMetrics($0, files) }
        self.node = node
        self.addresses = addresses
        self.files = files
        self.client = client
        self.clientTLS = clientTLS
        self.servingTLS = servingTLS
        self.logger = logger
        events = EventRecorder(
            component: "kubelet", host: node, retryPause: EventRecorder.workerRetryPause
        ) { Clock.now() / 1_000_000 }
    }

    /// Runs until the task is cancelled.
    package func run() async {
        let jitter = Double.random(in: 0..<1)
        // Handle the serving certificate first, because a dual-purpose certificate (one for both client and server) is
        // replaced by two separate ones.
        var renewals = [Renewal(.serving), Renewal(.client)]
        while !Task.isCancelled {
            // With an expired certificate a request would only fail, and back off.
            guard !isExpired else {
                do { try await Task.sleep(for: .seconds(2)) } catch { return }
                continue
            }
            for i in renewals.indices {
                await advance(&renewals[i], jitter: jitter, now: .now, signingWait: Self.signingWait)
            }
            let next = renewals.compactMap(\.nextAt).min() ?? .now + Renewal.backoffMin
            do { try await Task.sleep(until: next) } catch { return }
        }
    }

    /// False if the file cannot be read, which `advance` then reports.
    private var isExpired: Bool {
        do { return try files.hasExpiredCertificate(now: Timestamp.nowSeconds()) } catch { return false }
    }

    /// Takes the next step in renewing one certificate, if one is due. `jitter` is a random number in 0..<1 that keeps
    /// nodes from renewing at the same time. `signingWait` is how long to poll a new request.
    package func advance(
        _ renewal: inout Renewal, jitter: Double, now: Renewal.Time, signingWait: Duration
    ) async {
        if let nextAt = renewal.nextAt, now < nextAt { return }
        do {
            try followClock(&renewal)
            guard try isDue(renewal.purpose, jitter) else { return renewal.reset(from: now) }
            try await renew(&renewal, now, signingWait)
        } catch {
            if Task.isCancelled { return }
            renewal.recordFailure(isDenial: false, at: now)
            metrics?.recordFailure(renewal.purpose)
            logger.warning("a certificate is not renewed", metadata: ["error": "\(error)"])
        }
    }

    /// Switches between the newest certificate and its stand-in.
    private func followClock(_ renewal: inout Renewal) throws {
        let isServing: Bool = renewal.purpose == .serving
        guard PrivateFile.exists(files.previousFile(isServing: isServing)) else { return }
        let needsStandIn: Bool = try files.standIn(isServing: isServing) != nil
        guard needsStandIn != renewal.usesStandIn else { return }
        if isServing {
            try servingTLS.replace(identity: try files.servingIdentity())
        } else {
            try clientTLS.replace(identity: try files.clientIdentity())
        }
        renewal.usesStandIn = needsStandIn
        if needsStandIn { logger.warning("a renewed certificate is not valid yet; the previous one is used") }
    }

    /// Posts a CertificateSigningRequest unless one is pending, and acts on its outcome.
    private func renew(_ renewal: inout Renewal, _ now: Renewal.Time, _ signingWait: Duration) async throws {
        let isServing = renewal.purpose == .serving
        let request = SigningRequest(node: node, addresses: isServing ? addresses : [], purpose: renewal.purpose)
        let isNew = renewal.posted == nil
        let posted = if let existing = renewal.posted { existing } else { try await request.post(through: client) }
        renewal.posted = posted
        switch try await posted.outcome(through: client, within: isNew ? signingWait : .zero) {
        case .issued(let issued):
            do throws(PKIError) { try activate(issued, isServing: isServing) } catch {
                // Drop the request, because its certificate is unusable and a retry would fetch the same one.
                renewal.posted = nil
                throw error
            }
            // If the kubelet also serves with the old client certificate, copy it before it is overwritten.
            if !isServing { try files.saveDualPurposeAsServing() }
            try files.keepAsPrevious(isServing: isServing)
            try files.write(issued, isServing: isServing)
            renewal.usesStandIn = false
            renewal.reset(from: now)
        case .denied(let reason):
            renewal.posted = nil
            renewal.recordFailure(isDenial: true, at: now)
            metrics?.recordFailure(renewal.purpose)
            report(&renewal, now, "the request was refused: \(reason)")
        case .pending:
            renewal.scheduleRecheck(from: now)
            report(
                &renewal, now,
                "no controller approves \(posted.name)"
                    + (isServing ? " for the addresses \(addresses.joined(separator: ", "))" : "")
                    + ". If the node may have it: kubectl certificate approve \(posted.name)")
        }
    }

    /// Uses the certificate for new connections. Call this before saving it: it throws if the certificate is unusable.
    private func activate(_ issued: IssuedCertificate, isServing: Bool) throws(PKIError) {
        if isServing {
            try servingTLS.replace(identity: try TLSIdentity(issued))
            logger.notice("the kubelet's serving certificate is renewed")
        } else {
            try clientTLS.replace(identity: try TLSIdentity(issued))
            logger.notice("the node's client certificate is renewed")
        }
    }

    /// Reports a problem as a log line and as an event on the Node, at most once per `reportInterval`.
    private func report(_ renewal: inout Renewal, _ now: Renewal.Time, _ problem: String) {
        guard renewal.mayReport(at: now) else { return }
        let name = renewal.purpose == .serving ? "serving" : "client"
        let message = "The kubelet's \(name) certificate is not renewed: \(problem)"
        logger.warning("\(message)")
        // As in Kubernetes' kubelet, an event about a Node has the node's name as its UID.
        let reference = ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: node, uid: node, resourceVersion: "")
        events.record(reference, warning: true, reason: "CertificateNotRenewed", message: message, through: client)
    }

    // MARK: deciding when to renew

    /// Whether the certificate was issued by the current signing CA, which is the first one in the CA file.
    private func isIssuedByCurrentAuthority(_ certificate: ClientCertificate) throws(PKIError) -> Bool {
        guard PrivateFile.exists(files.authority) else { return true }
        return try ClientCertificate(pem: try PrivateFile.read(files.authority)).commonName
            == certificate.issuerCommonName
    }

    private func isDue(_ purpose: SigningRequest.Purpose, _ jitter: Double) throws -> Bool {
        let isServing = purpose == .serving
        let path = isServing && !files.hasDualPurposeCertificate ? files.servingCertificate : files.certificate
        let certificate = try ClientCertificate(pem: try PrivateFile.read(path))
        let renewAt = CertificateLifetime.renewAt(
            notBefore: certificate.notBefore, notAfter: certificate.notAfter, jitter: jitter)
        if try renewAt <= Int64(Timestamp.nowSeconds()) || !isIssuedByCurrentAuthority(certificate) { return true }
        // Also renew the serving certificate if it lacks one of the node's addresses.
        let certifiedAddresses = certificate.ipAddresses.map { IPAddress($0) }
        return isServing && !addresses.map { IPAddress($0) }.allSatisfy(certifiedAddresses.contains)
    }
}
