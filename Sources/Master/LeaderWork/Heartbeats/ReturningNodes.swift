// Lets a node come back whose certificate expired while it was off (decision 0041). The answer certifies the same key
// for one more day, so it is of use only to the holder of that key, and the request needs no credentials.
import API
import Logging
import NetPKI
import Polling

package struct ReturningNodes: Sendable {
    private static let prefix: String = "system:node:"
    package static let certificateBytesMax: Int = 16 << 10
    /// Its value is the day of the approval. No node may set a label with this prefix.
    private static let approvalLabel: String = "node-restriction.kubernetes.io/may-return"
    private static let daySeconds: Int64 = 86_400

    let authority: CertificateAuthority
    /// For how many days after its end a certificate is prolonged without an approval; nil for no limit.
    let daysMax: UInt16?
    package let client: any ObjectClient
    package let logger: Logger

    package init(_ authority: CertificateAuthority, _ daysMax: UInt16?, _ client: any ObjectClient, _ logger: Logger) {
        self.authority = authority
        self.daysMax = daysMax
        self.client = client
        self.logger = logger
    }

    package func prolong(_ pem: String, _ heartbeats: HeartbeatService) async throws(StatusError) -> String {
        let now: Int64 = wallClockSeconds()
        let old: ClientCertificate
        do throws(PKIError) {
            guard pem.utf8.count <= Self.certificateBytesMax else { throw .malformed("the certificate is too large") }
            let leaf: ClientCertificate = try ClientCertificate(pem: pem)
            old = try TrustBundle(pem: authority.certificatePEM).verifyClient([leaf.der], now: leaf.notAfter - 1)
        } catch { throw Self.refusal("\(error)") }
        guard old.commonName.hasPrefix(bytes: Self.prefix), old.organizations == ["system:nodes"], old.notAfter < now
        else {
            throw Self.refusal("this is no expired certificate of a node")
        }
        let name: String = String(old.commonName.dropFirst(Self.prefix.count))
        let node: JSON
        let lease: JSON
        do {
            node = try await client.get(.nodes, namespace: nil, name: name)
            lease = try await client.get(.leases, namespace: "kube-node-lease", name: name)
        } catch { throw error.isNotFound ? Self.refusal("the Node \(name) or its Lease was deleted") : error }
        guard let heard = try await lastReport(of: name, lease, heartbeats), Double(old.notBefore) <= heard,
            heard <= Double(old.notAfter)
        else {
            throw Self.refusal("the node \(name) has last reported with another certificate")
        }
        try requireApproval(of: node, expiredAt: old.notAfter, now: now)
        logger.notice("a node returns with an expired certificate", metadata: ["node": "\(name)"])
        do { return try authority.prolong(old, until: now + 86_400) } catch { throw Status.internalError("\(error)") }
    }

    /// An approval holds on its day and the next one, so that a forgotten label admits nobody later. The code is not
    /// 403, after which a worker advises a new join.
    private func requireApproval(of node: JSON, expiredAt: Int64, now: Int64) throws(StatusError) {
        guard let daysMax, now - expiredAt > Int64(daysMax) * Self.daySeconds else { return }
        let days: [String] = [now, now - Self.daySeconds].map { String(Timestamp.text(Double($0)).prefix(10)) }
        if let approved = node.labels[Self.approvalLabel], days.contains(approved) { return }
        throw Status.failure(
            "Unauthorized",
            "the certificate of \(node.name) expired more than \(daysMax) days ago, so an administrator must approve "
                + "its return: kubectl label --overwrite node \(node.name) \(Self.approvalLabel)=\(days[0])", code: 401)
    }

    /// The time of the node's last sign of life. Its Lease is stored only once a minute, so the leader is asked too.
    private func lastReport(
        of node: String, _ lease: JSON, _ heartbeats: HeartbeatService
    ) async throws(StatusError) -> Double? {
        guard let renewed = lease["spec", "renewTime"]?.string.flatMap(Timestamp.parse) else { return nil }
        let mayLive = Timestamp.nowSeconds() < renewed + Double(lease["spec", "leaseDurationSeconds"]?.int ?? 0)
        let unknown = Status.serviceUnavailable("no leader has said when the node \(node) last reported")
        var last = await heartbeats.lastHeartbeat(of: node)
        if mayLive, last == .never {
            do { try await Task.sleep(for: .milliseconds(FailoverTimes.Heartbeat.lease)) } catch { throw unknown }
            last = await heartbeats.lastHeartbeat(of: node)
        }
        switch last {
        case .at(let time): return max(time, renewed)
        case .unknown where mayLive: throw unknown
        case .unknown, .never: return renewed
        }
    }

    private static func refusal(_ reason: String) -> StatusError { Status.failure("Forbidden", reason, code: 403) }
}
