// The node's part in rotating the cluster's keys. It installs the CAs that the masters publish, discards pod tokens
// that were signed with an old key, and reports the keys in use in an annotation on its Node. New CAs are accepted only
// from an already trusted master. `CertificateRotation` renews the node's own certificates.
import API
import Logging
import NetPKI
import Synchronization

package final class KeyFollower: Sendable {
    package typealias Time = ContinuousClock.Instant
    /// How long after old tokens were dropped all pods have new ones. Volumes are refreshed every minute.
    static let tokenRefreshTime: Duration = .seconds(90)
    /// The interval between checks of the Node, which may have been recreated.
    static let checkInterval: Duration = .seconds(600)

    private struct State {
        /// When a token that was signed with an old key was last dropped; initially the worker's start.
        var droppedAt: Time
        /// The keys that were last reported in the Node's annotation.
        var reported: NodeKeys?
        /// When the annotation was last checked or written.
        var reportedAt: Time?
    }
    private let node: String
    private let files: NodeFiles
    private let client: any ObjectClient
    private let clientTLS: ClientTLS
    private let servingTLS: ServerTLS
    private let logger: Logger
    private let state: Mutex<State>

    package init(
        node: String, files: NodeFiles, client: any ObjectClient, clientTLS: ClientTLS, servingTLS: ServerTLS,
        now: Time, logger: Logger
    ) {
        self.node = node
        self.files = files
        self.client = client
        self.clientTLS = clientTLS
        self.servingTLS = servingTLS
        self.logger = logger
        state = Mutex(State(droppedAt: now))
    }

    /// Adopts the keys in `settings`, which come from a master. `dropTokens` drops the tokens that the given key did
    /// not sign, and returns whether there were any.
    package func follow(_ settings: JSON, now: Time, dropTokens: (_ key: String) -> Bool) async {
        // The cluster's CA certificates as PEM.
        guard let authorities = settings[NodeKeys.authorities]?.string else { return }
        do {
            try installAuthorities(authorities)
            // The ID of the key with which the masters now sign service account tokens.
            let key = settings[NodeKeys.tokenKey]?.string ?? ""
            if dropTokens(key) { state.withLock { $0.droppedAt = now } }
            let areTokensRefreshed = state.withLock { now - $0.droppedAt >= Self.tokenRefreshTime }
            try await report(try keysInUse(tokens: areTokensRefreshed ? key : ""), now)
        } catch { logger.warning("cannot adopt the cluster's current keys: \(error)") }
    }

    /// Installs the CA bundle that a master sent. Throws if it has no CA in common with the current bundle.
    private func installAuthorities(_ authorities: String) throws(PKIError) {
        let currentPEM = try PrivateFile.read(files.authority)
        guard authorities != currentPEM else { return }
        let currentFingerprints = try Self.fingerprints(currentPEM)
        guard !Set(currentFingerprints).isDisjoint(with: try Self.fingerprints(authorities)) else {
            throw .untrusted("the masters' authorities have nothing in common with \(files.authority)")
        }
        // Remember the outgoing CAs, so that a hash from before the rotation still identifies this cluster.
        let former = PrivateFile.exists(files.formerAuthorities) ? try PrivateFile.read(files.formerAuthorities) : ""
        let unrecorded = currentFingerprints.filter { !former.contains($0) }
        if !unrecorded.isEmpty {
            try PrivateFile.write(former + unrecorded.map { "\($0)\n" }.joined(), to: files.formerAuthorities)
        }
        try servingTLS.replace(identity: try files.servingIdentity(), clientCAPEM: authorities)
        try clientTLS.replace(trustRootsPEM: authorities)
        try PrivateFile.write(authorities, to: files.authority, mode: 0o644)
        logger.notice("installed the cluster's current CA bundle")
    }

    private static func fingerprints(_ pem: String) throws(PKIError) -> [String] {
        try authorities(pem).map(\.fingerprintSHA256)
    }

    private static func authorities(_ pem: String) throws(PKIError) -> [ClientCertificate] {
        var certificates: [ClientCertificate] = []
        for der in try pemCertificates(pem) { certificates.append(try ClientCertificate(der: der)) }
        return certificates
    }

    /// Describes the CAs that the node trusts and those that issued its certificates. `tokens` identifies the key that
    /// signed all pod tokens, and is empty while some may still be from an older key.
    private func keysInUse(tokens: String) throws(PKIError) -> NodeKeys {
        let authorities = try Self.authorities(try PrivateFile.read(files.authority))
        // A dual-purpose certificate is a client certificate that the kubelet also serves with.
        let serving = files.hasDualPurposeCertificate ? files.certificate : files.servingCertificate
        var issuers: Set<String> = []
        for path in [files.certificate, serving] {
            let issuer = try ClientCertificate(pem: try PrivateFile.read(path)).issuerCommonName
            issuers.insert(authorities.first { $0.commonName == issuer }?.fingerprintSHA256 ?? "unknown")
        }
        return NodeKeys(trusted: authorities.map(\.fingerprintSHA256), issuers: issuers.sorted(), tokens: tokens)
    }

    /// Writes `keys` to the Node's annotation, unless they were reported within `checkInterval`.
    private func report(_ keys: NodeKeys, _ now: Time) async throws(StatusError) {
        let isRecentlyReported = state.withLock { state in
            state.reported == keys && state.reportedAt.map { now - $0 < Self.checkInterval } == true
        }
        if isRecentlyReported { return }
        do throws(StatusError) {
            let nodeObject = try await client.get(.nodes, namespace: nil, name: node)
            if NodeKeys(nodeObject) != keys {
                let patch: JSON = ["metadata": ["annotations": [NodeKeys.annotation: .string(keys.text)]]]
                _ = try await client.patch(.nodes, namespace: nil, name: node, subresource: nil, type: .merge, patch)
            }
        } catch {
            // The kubelet has not registered the Node yet. The next call reports the keys.
            if error.isNotFound { return }
            throw error
        }
        state.withLock { ($0.reported, $0.reportedAt) = (keys, now) }
    }
}
