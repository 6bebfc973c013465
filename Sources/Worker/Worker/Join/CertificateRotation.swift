// Renews the node's certificates before they expire, and the serving certificate when the node's address changes. New
// connections use the new ones, without a restart. If a renewal is denied, the node keeps its certificates and gets an
// event with the reason. A pending request is not replaced, because an administrator may still approve it. The two
// certificates are renewed independently.
import API
import Logging
import NetHTTP
import NetPKI
import Network

/// The renewal state of one certificate.
package struct Renewal: Sendable {
    package typealias Time = ContinuousClock.Instant
    /// The interval between checks of a certificate that is not due for renewal.
    static let checkInterval: Duration = .seconds(30)
    /// The interval between checks of an undecided request, and the pause after the first failure.
    static let pauseMin: Duration = .seconds(60)
    /// The maximum back-off after an error (`silence`) and after a denied request (`refusal`).
    private static let pausesMax: (silence: Duration, refusal: Duration) = (.seconds(600), .seconds(3600))
    private static let reportInterval: Duration = .seconds(3600)

    let purpose: SigningRequest.Purpose
    /// The request that was posted and was still undecided when last seen.
    fileprivate var posted: PostedRequest?
    private var failures = 0
    package private(set) var nextAt: Time?
    private var nextReportAt: Time?

    package init(_ purpose: SigningRequest.Purpose) { self.purpose = purpose }

    fileprivate mutating func rest(from now: Time) {
        self = Renewal(purpose)
        nextAt = now + Self.checkInterval
    }

    fileprivate mutating func wait(from now: Time) { nextAt = now + Self.pauseMin }

    /// Records a failure and schedules the next attempt with exponential back-off.
    fileprivate mutating func fail(isRefusal: Bool, at now: Time) {
        let longest = isRefusal ? Self.pausesMax.refusal : Self.pausesMax.silence
        nextAt = now + min(longest, Self.pauseMin * (1 << min(failures, 10)))
        failures += 1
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
    private static let patience: Duration = .seconds(10)

    private let node: String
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
        events = EventRecorder(component: "kubelet", host: node) { Int64(wallMilliseconds()) }
    }

    /// Runs until the task is cancelled.
    func run() async {
        let chance = Double.random(in: 0..<1)
        // Handle the serving certificate first, because a dual-purpose certificate is replaced by two separate ones.
        var renewals = [Renewal(.serving), Renewal(.client)]
        while !Task.isCancelled {
            for i in renewals.indices {
                await advance(&renewals[i], chance: chance, now: .now, patience: Self.patience)
            }
            let next = renewals.compactMap(\.nextAt).min() ?? .now + Renewal.pauseMin
            do { try await Task.sleep(until: next) } catch { return }
        }
    }

    /// Takes the next step in renewing one certificate, if one is due. `chance` is a random number in 0..<1 that keeps
    /// nodes from renewing at the same time.
    package func advance(
        _ renewal: inout Renewal, chance: Double, now: Renewal.Time, patience: Duration
    ) async {
        if let nextAt = renewal.nextAt, now < nextAt { return }
        do {
            guard try isDue(renewal.purpose, chance) else { return renewal.rest(from: now) }
            try await renew(&renewal, now, patience)
        } catch {
            if Task.isCancelled { return }
            renewal.fail(isRefusal: false, at: now)
            metrics?.failed(renewal.purpose)
            logger.warning("a certificate is not renewed", metadata: ["error": "\(error)"])
        }
    }

    private func renew(_ renewal: inout Renewal, _ now: Renewal.Time, _ patience: Duration) async throws {
        let isServing = renewal.purpose == .serving
        let request = SigningRequest(node: node, addresses: isServing ? addresses : [], purpose: renewal.purpose)
        let isNew = renewal.posted == nil
        let posted = if let known = renewal.posted { known } else { try await request.post(through: client) }
        renewal.posted = posted
        switch try await posted.answer(through: client, within: isNew ? patience : .zero) {
        case .issued(let issued):
            do throws(PKIError) { try show(issued, isServing: isServing) } catch {
                // Drop the request, because its certificate is unusable and a retry would fetch the same one.
                renewal.posted = nil
                throw error
            }
            if !isServing { try files.keepForServing() }
            try files.write(issued, isServing: isServing)
            renewal.rest(from: now)
        case .refused(let why):
            renewal.posted = nil
            renewal.fail(isRefusal: true, at: now)
            metrics?.failed(renewal.purpose)
            tell(&renewal, now, "the request was refused: \(why)")
        case .undecided:
            renewal.wait(from: now)
            tell(
                &renewal, now,
                "no controller approves \(posted.name)"
                    + (isServing ? " for the addresses \(addresses.joined(separator: ", "))" : "")
                    + ". If the node may have it: kubectl certificate approve \(posted.name)")
        }
    }

    /// Uses the certificate for new connections. Call this before saving it: it throws if the certificate is unusable.
    private func show(_ issued: IssuedCertificate, isServing: Bool) throws(PKIError) {
        if isServing {
            try servingTLS.replace(identity: try TLSIdentity(issued))
            logger.notice("the kubelet's serving certificate is renewed")
        } else {
            try clientTLS.replace(identity: try TLSIdentity(issued))
            logger.notice("the node's client certificate is renewed")
        }
    }

    /// Reports a problem as a log line and as an event on the Node, at most once per `reportInterval`.
    private func tell(_ renewal: inout Renewal, _ now: Renewal.Time, _ problem: String) {
        guard renewal.mayReport(at: now) else { return }
        let name = renewal.purpose == .serving ? "serving" : "client"
        let message = "The kubelet's \(name) certificate is not renewed: \(problem)"
        logger.warning("\(message)")
        let reference = ObjectReference(
            apiVersion: "", kind: "Node", namespace: "", name: node, uid: node, resourceVersion: "")
        events.record(reference, warning: true, reason: "CertificateNotRenewed", message: message, through: client)
    }

    // MARK: deciding when to renew

    /// Whether the certificate was issued by the current signing CA, which is the first one in the CA file.
    private func isOfPresentAuthority(_ certificate: ClientCertificate) throws(PKIError) -> Bool {
        guard PrivateFile.exists(files.authority) else { return true }
        return try ClientCertificate(pem: try PrivateFile.read(files.authority)).commonName
            == certificate.issuerCommonName
    }

    private func isDue(_ purpose: SigningRequest.Purpose, _ chance: Double) throws -> Bool {
        let isServing = purpose == .serving
        let path = isServing && !files.isForBothUses ? files.servingCertificate : files.certificate
        let certificate = try ClientCertificate(pem: try PrivateFile.read(path))
        let renewAt = CertificateLife.renewAt(
            notBefore: certificate.notBefore, notAfter: certificate.notAfter, chance: chance)
        if try renewAt <= Int64(Timestamp.nowSeconds()) || !isOfPresentAuthority(certificate) { return true }
        // Also renew the serving certificate if it lacks one of the node's addresses.
        let known = certificate.ipAddresses.map { IPAddress($0) }
        return isServing && !addresses.map { IPAddress($0) }.allSatisfy(known.contains)
    }
}
