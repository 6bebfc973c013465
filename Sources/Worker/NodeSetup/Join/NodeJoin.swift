// Joins a machine to the cluster as a node (TLS bootstrapping). The operator supplies a server, a bootstrap token and
// the hash of the cluster's CA. Joining has three steps, each of which is skipped if its file already exists:
// - Fetch the CA certificate and check it against the hash. All later connections are verified with it.
// - Request a client certificate, authenticating with the token.
// - Request the kubelet's serving certificate, authenticating with the client certificate.
import API
import APIClient
import Logging
import NIOCore
import NetBalancer
import NetHTTP
import NetPKI
import System

package struct NodeJoin: Sendable {
    /// The path at which a master serves the CA's certificate, which is public.
    static let authorityPath = "/tern/ca"
    static let authorityBytesMax = 64 << 10
    package static let defaultPort = 6443
    private static let hashPrefix = "sha256:"
    /// The pause after a denied request before the next one, if `waitsForAdministrator` is set.
    private static let retryDelayAfterDenial: Duration = .seconds(60)

    package var node: String
    /// The node's address, or a comma-separated IPv4 and IPv6 address.
    package var address: String
    /// The hosts and ports of the masters.
    package var servers: [Backend]
    package var token: String
    /// `sha256:` and the hexadecimal hash of the CA's certificate (its DER bytes).
    package var authorityHash: String
    package var files: NodeFiles
    /// Whether to keep waiting if a request is denied or not approved in time, as a worker that runs as a service does.
    package var waitsForAdministrator = false
    /// Whether to request new certificates although the node has some. The old ones stay if the masters refuse.
    package var replacesCertificates = false

    package init(
        node: String, address: String, servers: [Backend], token: String, authorityHash: String, files: NodeFiles
    ) {
        self.node = node
        self.address = address
        self.servers = servers
        self.token = token
        self.authorityHash = authorityHash
        self.files = files
    }

    /// Whether a text has the form of a bootstrap token: `[a-z0-9]{6}.[a-z0-9]{16}`.
    package static func isToken(_ text: String) -> Bool {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        return parts.count == 2 && parts[0].utf8.count == 6 && parts[1].utf8.count == 16
            && parts.joined().utf8.allSatisfy { isDigit($0) || isLowercaseLetter($0) }
    }

    /// Parses a comma-separated list of masters such as `10.0.0.1:6443`, `10.0.0.1` or `https://10.0.0.1:6443/`; nil if
    /// it is malformed.
    package static func servers(_ text: String) -> [Backend]? {
        let parsed = text.split(separator: ",").map { part -> Backend? in
            var address = String(part)
            if address.hasPrefix("https://") { address = String(address.dropFirst("https://".count)) }
            if address.hasSuffix("/") { address.removeLast() }
            if let withPort = Backend(address) { return withPort }
            let isName = !address.isEmpty && address.utf8.allSatisfy { isHostNameByte($0) }
            if isName || IPAddress(address) != nil { return Backend(host: address, port: defaultPort) }
            // The remaining valid form is an IPv6 address in brackets without a port.
            return address.hasSuffix("]") ? Backend("\(address):\(defaultPort)") : nil
        }
        return parsed.isEmpty || parsed.contains(nil) ? nil : parsed.compactMap(\.self)
    }

    private static func isDigit(_ byte: UInt8) -> Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(byte) }

    private static func isLowercaseLetter(_ byte: UInt8) -> Bool {
        (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(byte)
    }

    private static func isHostNameByte(_ byte: UInt8) -> Bool {
        // Setting bit 0x20 lowercases an ASCII letter.
        isDigit(byte) || isLowercaseLetter(byte | 0x20) || byte == UInt8(ascii: "-") || byte == UInt8(ascii: ".")
    }

    /// The hash that pins a CA.
    package static func hash(ofAuthority pem: String) throws(PKIError) -> String {
        hashPrefix + (try ClientCertificate(pem: pem).fingerprintSHA256)
    }

    /// Obtains the CA and the certificates that the node still lacks. It is safe to call repeatedly.
    package func run(group: any EventLoopGroup, logger: Logger) async throws {
        do { try await obtainMissingFiles(group, logger) } catch {
            throw await clockSkewError(behind: error, group, logger) ?? error
        }
    }

    /// Checks whether `error` is a certificate failure caused by a wrong clock on this machine. If so, returns an error
    /// that says this, to show in its place; otherwise nil.
    package func clockSkewError(
        behind error: any Error, _ group: any EventLoopGroup, _ logger: Logger
    ) async -> WorkerError? {
        // A TLS failure arrives as text, so the check searches it. `MasterClock` asks the masters for their time.
        // `trouble` is a sentence about the difference, or nil if that is at most a minute. `remedy` is a command that
        // sets the clock.
        guard "\(error)".contains("CERTIFICATE_VERIFY_FAILED"),
            let trouble = await MasterClock.difference(servers, group: group, logger: logger)?.trouble
        else { return nil }
        return WorkerError(
            "\(trouble). So the masters' certificates are not valid here. Set the clock, for example with "
                + "'\(ClockDifference.remedy)', then repeat this")
    }

    private func obtainMissingFiles(_ group: any EventLoopGroup, _ logger: Logger) async throws {
        try Files.makeDirectory(files.folder, mode: 0o700)
        if !Files.exists(files.authority) {
            try PrivateFile.write(try await fetchAuthority(group, logger), to: files.authority, mode: 0o644)
        }
        let authority = try PrivateFile.read(files.authority)
        guard try savedAuthorityMatchesHash() else {
            throw WorkerError(
                "\(files.authority) does not have the hash that was given; remove it to join another cluster")
        }
        if replacesCertificates || !Files.exists(files.certificate) {
            // The API client reads the token from this file.
            try Files.write(token, to: files.token, mode: 0o600)
            let client = try makeClient(authority, identity: nil, group, logger)
            let issued: IssuedCertificate
            do {
                issued = try await obtainCertificate(
                    SigningRequest(node: node, addresses: [], purpose: .client), client, logger)
            } catch let error as StatusError where error.code == 401 || error.code == 403 {
                throw WorkerError(Self.rejectedTokenMessage(error))
            }
            if replacesCertificates { try files.removeCertificates() }
            try files.write(issued, isServing: false)
            await client.shutdown()
            logger.notice("the cluster has signed the node's certificate", metadata: ["node": "\(node)"])
        }
        // With the client certificate in place, the token and the saved request (which holds a private key) are no
        // longer needed. This is outside the `if`, so that it also completes a run that was interrupted just before.
        for secret in [files.token, files.request] { try Files.remove(secret) }
        if !Files.exists(files.servingCertificate) {
            let client = try makeClient(authority, identity: try files.clientIdentity(), group, logger)
            let addresses = address.split(separator: ",").map(String.init)
            let issued = try await obtainCertificate(
                SigningRequest(node: node, addresses: addresses, purpose: .serving), client, logger)
            try files.write(issued, isServing: true)
            await client.shutdown()
        }
    }

    /// Whether the saved CA belongs to the cluster that `authorityHash` identifies. The hash of a former CA counts too.
    package func savedAuthorityMatchesHash() throws -> Bool {
        guard Files.exists(files.authority) else { return false }
        let former = Files.exists(files.formerAuthorities) ? try Files.text(files.formerAuthorities) : ""
        if former.split(separator: "\n").contains(where: { "sha256:\($0)" == authorityHash }) { return true }
        return try Self.pinnedChain(try PrivateFile.read(files.authority), authorityHash) != nil
    }

    /// The pinned CA, if the masters have it, and either this node does not trust it or they do not trust the node's
    /// certificate. A restore causes that when it takes back a replacement of the CA, finished or not.
    package func restoredAuthority(_ group: any EventLoopGroup, _ logger: Logger) async throws -> String? {
        guard let pinned = try Self.pinnedChain(try PrivateFile.read(files.authority), authorityHash) else {
            return try await fetchAuthority(group, logger)
        }
        guard Files.exists(files.certificate), try !hasCertificate(of: pinned) else { return nil }
        // During a replacement the masters trust a second CA.
        let tls: ClientTLS = try ClientTLS(trustRootsPEM: pinned)
        let http: HTTPClient = HTTPClient(
            configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        defer { Task { await http.shutdown() } }
        var lastProblem: String = "no server was given"
        for server in servers {
            do { return try hasCertificate(of: try await fetch(from: server, http)) ? nil : pinned } catch {
                lastProblem = "\(error)"
            }
        }
        throw WorkerError("cannot fetch the cluster's authority: \(lastProblem)")
    }

    /// Whether one of these CAs has signed the client certificate, which may have expired.
    private func hasCertificate(of authorities: String) throws -> Bool {
        let chain: [[UInt8]] = try pemCertificates(try PrivateFile.read(files.certificate))
        let trusted: TrustBundle = try TrustBundle(pem: authorities)
        do { _ = try trusted.verifyClient(chain) } catch PKIError.expired { return true } catch { return false }
        return true
    }

    /// Returns the error message for a bootstrap token that the masters rejected. No I/O.
    package static func rejectedTokenMessage(_ error: StatusError) -> String {
        let reason = error.code == 401 ? "the token is wrong, or its time is over" : "the token is not for workers"
        return "\(reason): 'tern token create --join worker' on a master prints a new command, "
            + "which is valid for 24 hours"
    }

    /// Obtains a certificate, resuming the request of an interrupted join if there is one. With
    /// `waitsForAdministrator`, a denied request is repeated, because another node with the same name may be removed
    /// later.
    private func obtainCertificate(
        _ request: SigningRequest, _ client: RESTClient, _ logger: Logger
    ) async throws -> IssuedCertificate {
        let isClientCertificate = request.purpose == .client
        // Only the request for the client certificate is saved and resumed, because it may have used up the token. A
        // serving certificate can simply be requested again.
        var resumed = isClientCertificate ? try files.request(of: node) : nil
        while true {
            do {
                return try await request.run(
                    through: client, resumed: resumed,
                    save: { if isClientCertificate { try files.save($0, of: node) } },
                    onTimeout: { try handleSigningTimeout($0, logger) })
            } catch is SigningDenial where resumed != nil {
                // The saved request was denied or deleted, so post a new one.
                resumed = nil
            } catch let denial as SigningDenial where waitsForAdministrator {
                logger.error("the masters deny the node's certificate: \(denial)")
                try await Task.sleep(for: Self.retryDelayAfterDenial)
            }
        }
    }

    /// Handles a CertificateSigningRequest, named `request`, that was not signed in time. With `waitsForAdministrator`
    /// it only logs the command with which an administrator can approve it, and the wait goes on. A service that exited
    /// instead would be restarted and post another request each time.
    private func handleSigningTimeout(_ request: String, _ logger: Logger) throws {
        guard waitsForAdministrator else {
            throw WorkerError("\(request) was not signed within \(SigningRequest.waitSecondsMax) s")
        }
        logger.warning(
            "no controller approves the node's certificate: 'kubectl certificate approve \(request)' if it may have it")
    }

    /// Returns an API client that authenticates with `identity`, or with the bootstrap token if that is nil.
    private func makeClient(
        _ authority: String, identity: TLSIdentity?, _ group: any EventLoopGroup, _ logger: Logger
    ) throws -> RESTClient {
        let tls = try ClientTLS(trustRootsPEM: authority, identity: identity)
        return try RESTClient(
            RESTClientConfiguration(
                servers: servers.map { "https://\($0)" }, tls: tls, tokenFile: identity == nil ? files.token : nil),
            group: group, logger: logger)
    }

    /// Fetches the CA certificate, trying the servers in order, and accepts it only if it has the expected hash.
    package func fetchAuthority(_ group: any EventLoopGroup, _ logger: Logger) async throws -> String {
        let tls = try ClientTLS(trustRootsPEM: nil, skipsVerification: true)
        let http = HTTPClient(configuration: HTTPClientConfiguration(tls: tls), group: group, logger: logger)
        var lastProblem = "no server was given"
        for server in servers {
            do {
                guard let pem = try Self.pinnedChain(try await fetch(from: server, http), authorityHash) else {
                    throw WorkerError("the authority of \(server) does not have the hash that was given")
                }
                await http.shutdown()
                return pem
            } catch HTTPClientError.connect(let reason, _), HTTPClientError.timeout(let reason) {
                lastProblem =
                    "\(reason). Check that the master runs, and that its firewall lets in TCP port \(server.port)"
            } catch {
                lastProblem = "\(error)"
            }
        }
        await http.shutdown()
        throw WorkerError("cannot fetch the cluster's authority: \(lastProblem)")
    }

    /// Returns the certificate in `pem` that has this hash, together with its issuers, which TLS needs in order to
    /// trust it. Other certificates are dropped, because the hash does not vouch for them. Returns nil if none matches.
    package static func pinnedChain(_ pem: String, _ hash: String) throws(PKIError) -> String? {
        guard hash.hasPrefix(hashPrefix) else { return nil }
        return try TrustBundle.chain(from: String(hash.dropFirst(hashPrefix.count)), in: pem)
    }

    private func fetch(from server: Backend, _ http: HTTPClient) async throws -> String {
        var request = HTTPClientRequest(
            method: "GET", endpoint: HTTPEndpoint(host: server.host, port: server.port, isSecure: true),
            target: Self.authorityPath, timeout: .seconds(5))
        request.responseBytesMax = Self.authorityBytesMax
        let response = try await http.send(request)
        guard response.status == 200 else { throw WorkerError("\(server) answers \(response.status)") }
        return String(buffer: response.body)
    }
}
