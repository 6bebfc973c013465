// Authenticates a request: by front-proxy headers, client certificate or bearer token (service account, OpenID Connect,
// static or bootstrap), or else as anonymous. Invalid credentials get 401 and are never treated as anonymous. The
// objects that a token is bound to are looked up on every request, so deleting them revokes the token.
import API
import Objects

package final class Authenticator: Sendable {
    /// The common name of the certificate that masters show to kubelets.
    package static let kubeletClientName = "kube-apiserver-kubelet-client"

    package enum TokenResult: Sendable {
        /// The token is valid. `audiences` are those of the requested audiences that it is valid for.
        case user(Identification, audiences: [String])
        /// The token is invalid, for these reasons. A TokenReview shows them.
        case refused([String])
    }

    /// Verifies service-account tokens, and knows the audiences of this API server.
    private let tokens: TokenIssuer
    private let staticTokens: [String: UserInfo]
    private let openIDTokens: OpenIDTokens?
    private let frontProxy: FrontProxySettings
    private let anonymous: AnonymousAccess

    package init(
        tokens: TokenIssuer, staticTokens: [String: UserInfo] = [:], openIDTokens: OpenIDTokens? = nil,
        frontProxy: FrontProxySettings = FrontProxySettings(), anonymous: AnonymousAccess = .everywhere
    ) {
        self.tokens = tokens
        self.staticTokens = staticTokens
        self.openIDTokens = openIDTokens
        self.frontProxy = frontProxy
        self.anonymous = anonymous
    }

    func identify(_ credentials: Credentials, reader: any ObjectReader) throws(StatusError) -> Identification {
        if let proxy = credentials.proxy, let user = frontProxy.user(proxy) {
            return Identification(user: Self.authenticated(user))
        }
        if let certificate = credentials.certificate, !certificate.commonName.isEmpty {
            return Identification(user: Self.authenticated(Self.user(certificate)))
        }
        if let token = credentials.bearerToken {
            if token.isEmpty { throw Status.unauthorized() }
            let result = authenticate(token: token, audiences: [], now: credentials.now, reader: reader)
            guard case .user(let identification, _) = result else { throw Status.unauthorized() }
            return identification
        }
        guard credentials.certificate == nil, credentials.proxy == nil, anonymous.allows(credentials.path) else {
            throw Status.unauthorized()
        }
        return Identification(user: .anonymous)
    }

    /// Maps a client certificate to a user. A master's kubelet-client certificate never grants administrator rights
    /// here, so a Node that reports a master's address gains nothing. Masters of `41be169d` have a form of that
    /// certificate with the administrators' group.
    private static func user(_ certificate: Credentials.Certificate) -> UserInfo {
        var groups = certificate.organizations
        if certificate.commonName == Self.kubeletClientName { groups.removeAll { $0 == "system:masters" } }
        var user = UserInfo(name: certificate.commonName, groups: groups)
        user.extra["authentication.kubernetes.io/credential-id"] = certificate.fingerprint.map { ["X509SHA256=" + $0] }
        return user
    }

    /// Fetches the issuer's keys if the bearer token is an OpenID Connect token that needs them, then calls `done`.
    func refreshIssuerKeys(_ credentials: Credentials, _ done: @escaping @Sendable () -> Void) {
        guard let openIDTokens, let token = credentials.bearerToken else { return done() }
        openIDTokens.refresh(token, now: credentials.now, done)
    }

    /// Fetches the issuer's keys for the token of a TokenReview, if they are missing.
    package func refreshIssuerKeys(token: String, now: Double) async {
        guard let openIDTokens else { return }
        await withCheckedContinuation { continuation in
            openIDTokens.refresh(token, now: now) { continuation.resume() }
        }
    }

    /// Authenticates a token. Without `audiences` it must be valid for this API server.
    package func authenticate(token: String, audiences: [String], now: Double, reader: any ObjectReader) -> TokenResult
    {
        let acceptedAudiences = audiences.isEmpty ? tokens.audiences : audiences
        if let user = staticTokens[token] {
            let sharedAudiences = tokens.audiences.filter(acceptedAudiences.contains)
            return sharedAudiences.isEmpty
                ? .refused(["invalid bearer token"])
                : .user(Identification(user: Self.authenticated(user)), audiences: sharedAudiences)
        }
        // A token that `tokens` has verified before is this cluster's own, so it need not be parsed again.
        if let openIDTokens, !openIDTokens.isEmpty, !tokens.hasVerified(token),
            let outcome = openIDTokens.verify(token, now: now)
        {
            return tokenResult(outcome, acceptedAudiences)
        }
        switch tokens.authenticate(token, audiences: acceptedAudiences, now: now, reader: reader) {
        case .user(var identification, let matched):
            identification.user = Self.authenticated(identification.user)
            return .user(identification, audiences: matched)
        case .refused(let reasons):
            // A bootstrap token is valid only for this API server's audiences.
            let sharedAudiences = tokens.audiences.filter(acceptedAudiences.contains)
            if !sharedAudiences.isEmpty, let user = BootstrapToken.authenticate(token, now: now, reader: reader) {
                return .user(Identification(user: Self.authenticated(user)), audiences: sharedAudiences)
            }
            return .refused(["invalid bearer token"] + reasons)
        }
    }

    /// A token of an external issuer is valid for this API server only, whatever audiences it contains.
    private func tokenResult(_ outcome: OpenIDIssuer.Outcome, _ acceptedAudiences: [String]) -> TokenResult {
        switch outcome {
        case .user(let user, _):
            let sharedAudiences = tokens.audiences.filter(acceptedAudiences.contains)
            if sharedAudiences.isEmpty { return .refused(["invalid bearer token"]) }
            return .user(Identification(user: Self.authenticated(user)), audiences: sharedAudiences)
        case .refused(let text): return .refused(["invalid bearer token", text])
        case .unknownKey:
            let text = "oidc: verify token: failed to verify signature: the issuer has no such key"
            return .refused(["invalid bearer token", text])
        }
    }

    /// Adds the group `system:authenticated`, unless the user is anonymous.
    static func authenticated(_ user: UserInfo) -> UserInfo {
        var user = user
        if user.name == "system:anonymous" || user.groups.contains("system:unauthenticated") { return user }
        if !user.groups.contains("system:authenticated") { user.groups.append("system:authenticated") }
        return user
    }
}

/// Bootstrap tokens, with which new nodes request their first certificate: Secrets of type
/// `bootstrap.kubernetes.io/token`.
enum BootstrapToken {
    static func authenticate(_ token: String, now: Double, reader: any ObjectReader) -> UserInfo? {
        // A token is `<id>.<secret>`, with 6 and 16 characters.
        let parts = token.split(separator: ".", omittingEmptySubsequences: false)
        guard parts.count == 2, parts[0].utf8.count == 6, parts[1].utf8.count == 16 else { return nil }
        let id = String(parts[0])
        guard let secret = reader.get(.secrets, namespace: "kube-system", name: "bootstrap-token-\(id)"),
            !secret.isBeingDeleted,
            secret["type"]?.string == "bootstrap.kubernetes.io/token", decodedValue(secret, "token-id") == id,
            constantTimeEquals(Array(decodedValue(secret, "token-secret").utf8), Array(parts[1].utf8)),
            decodedValue(secret, "usage-bootstrap-authentication") == "true"
        else { return nil }
        let expiration = decodedValue(secret, "expiration")
        if !expiration.isEmpty {
            guard let expiresAt = Timestamp.parseSeconds(expiration), now < expiresAt else { return nil }
        }
        let extraGroups = decodedValue(secret, "auth-extra-groups").split(separator: ",").map { String($0) }.filter {
            $0.hasPrefix("system:bootstrappers:")
        }
        return UserInfo(name: "system:bootstrap:\(id)", groups: ["system:bootstrappers"] + extraGroups)
    }

    private static func decodedValue(_ secret: JSON, _ key: String) -> String {
        guard let text = secret["data", key]?.string, let bytes = Base64.bytes(text) else { return "" }
        return String(decoding: bytes, as: UTF8.self)
    }

    /// Compares in constant time.
    static func constantTimeEquals(_ left: [UInt8], _ right: [UInt8]) -> Bool {
        guard left.count == right.count, !left.isEmpty else { return false }
        return zip(left, right).reduce(UInt8(0)) { $0 | ($1.0 ^ $1.1) } == 0
    }
}
