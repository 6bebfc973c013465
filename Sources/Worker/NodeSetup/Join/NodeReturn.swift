// Brings a worker back that was off until its certificate, or even the cluster's CA, had expired (decision 0041). The
// masters certify its key for one more day, in which `CertificateRotation` replaces it.
import API
import APIClient
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import System

package struct NodeReturn: Sendable {
    package let files: NodeFiles
    package let masters: [Backend]
    let clientTLS: ClientTLS
    let servingTLS: ServerTLS
    package let group: any EventLoopGroup
    package let logger: Logger

    package init(
        files: NodeFiles, masters: [Backend], clientTLS: ClientTLS, servingTLS: ServerTLS, group: any EventLoopGroup,
        logger: Logger
    ) {
        self.files = files
        self.masters = masters
        self.clientTLS = clientTLS
        self.servingTLS = servingTLS
        self.group = group
        self.logger = logger
    }

    /// Runs until the task is cancelled.
    package func run() async {
        var logged: [Backend: String] = [:]
        var failedRounds: Int = 0
        while true {
            var hasFailed: Bool = false
            for master in masters {
                var state: String = "cannot be read"
                do {
                    guard try files.hasExpiredCertificate(now: Timestamp.nowSeconds()) else { break }
                    state = "has expired, and \(master) does not prolong it"
                    try await extendAuthority(master)
                    try await prolongCertificate(master)
                } catch {
                    hasFailed = true
                    guard logged.updateValue("\(error)", forKey: master) != "\(error)" else { continue }
                    logger.warning("the node's certificate \(state): \(error)")
                }
            }
            failedRounds = hasFailed ? failedRounds + 1 : 0
            do { try await Task.sleep(for: .seconds(hasFailed ? min(failedRounds, 30) : 30)) } catch { return }
        }
    }

    /// Takes over the result of `tern keys extend`.
    private func extendAuthority(_ master: Backend) async throws {
        let own: String = try PrivateFile.read(files.authority)
        let signer: ClientCertificate = try ClientCertificate(pem: own)
        guard signer.notAfter < wallClockSeconds() else { return }
        let unverified: ClientTLS = try ClientTLS(trustRootsPEM: nil, skipsVerification: true)
        let offered: String = String(buffer: try await send("GET", NodeJoin.authorityPath, to: master, unverified).body)
        guard try PrivateFile.read(files.authority) == own else { return }
        guard let extended = try TrustBundle(pem: own).extended(by: try TrustBundle(pem: offered)) else {
            throw WorkerError("the cluster's CA has expired too: run 'tern keys extend' on a master")
        }
        let former: String = Files.exists(files.formerAuthorities) ? try Files.text(files.formerAuthorities) : ""
        try PrivateFile.write("\(former)\(signer.fingerprintSHA256)\n", to: files.formerAuthorities)
        try servingTLS.replace(identity: try files.servingIdentity(), clientCAPEM: extended)
        try clientTLS.replace(trustRootsPEM: extended)
        try PrivateFile.write(extended, to: files.authority, mode: 0o644)
    }

    private func prolongCertificate(_ master: Backend) async throws {
        var pair: IssuedCertificate = try files.read(isServing: false)
        let tls: ClientTLS = try ClientTLS(trustRootsPEM: try PrivateFile.read(files.authority))
        // The file may hold a key too, which stays here.
        let leaf: String = PEMBlock(type: "CERTIFICATE", bytes: try ClientCertificate(pem: pair.certificatePEM).der)
            .text
        let response: HTTPClientResponse = try await send("POST", NodeKeys.returnPath, leaf, to: master, tls)
        let answer: JSON = try response.json
        guard let prolonged = answer["certificate"]?.string else {
            let advice: String =
                response.status == 403
                ? "; join again: 'tern token create --join worker' on a master prints the command" : ""
            throw WorkerError((answer["message"]?.string ?? "status \(response.status)") + advice)
        }
        pair.certificatePEM = prolonged
        try clientTLS.replace(identity: try TLSIdentity(pair))
        try files.saveDualPurposeAsServing()
        try files.write(pair, isServing: false)
        logger.notice("the masters have prolonged the node's expired certificate")
    }

    private func send(
        _ method: String, _ path: String, _ body: String = "", to master: Backend, _ tls: ClientTLS
    ) async throws -> HTTPClientResponse {
        let http: HTTPClient = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        defer { Task { await http.shutdown() } }
        var request: HTTPClientRequest = HTTPClientRequest(
            method: method, endpoint: HTTPEndpoint(host: master.host, port: master.port, isSecure: true), target: path,
            body: ByteBuffer(string: body), timeout: .seconds(30))
        request.responseBytesMax = NodeJoin.authorityBytesMax
        return try await http.send(request)
    }
}
