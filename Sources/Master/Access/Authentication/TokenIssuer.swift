// Service-account tokens: JWTs that are bound to an account, and often to a pod, node or Secret. Issued for
// `serviceaccounts/token`, verified on every request. Verified signatures and claims are cached; the existence of the
// bound objects is checked each time.
import API
import NetPKI
import Objects
import Synchronization

package final class TokenIssuer: Sendable {
    /// The issuer of new tokens.
    package var issuer: String { issuers[0] }
    /// The issuers whose tokens are accepted.
    private let issuers: [String]
    private let jwksURI: String
    /// The audiences of this API server.
    package let audiences: [String]
    private let key: ServiceAccountKey
    /// The keys whose tokens are accepted: the public half of `key`, then further ones for the rotation of keys.
    private let verificationKeys: [ServiceAccountPublicKey]
    /// Whether tokens that kubelets request for the API are valid for a year.
    package let extendsTokens: Bool
    private let verified = VerifiedTokens()

    /// The token lifetime that kubelets request. As in Kubernetes, such a token is really valid for a year if
    /// `extendsTokens` is set, and using it after this time causes a warning.
    package static let kubeletSeconds: Int64 = 3607
    package static let extendedSeconds: Int64 = 365 * 24 * 3600
    /// The tolerance for a token's `nbf` (not before) time, and the grace period after a bound object's deletion time.
    static let leewaySeconds: Double = 60

    package init(
        key: ServiceAccountKey, issuer: String, furtherIssuers: [String] = [], audiences: [String] = [],
        verificationKeys: [ServiceAccountPublicKey] = [], jwksURI: String? = nil, extendsTokens: Bool = true
    ) {
        self.key = key
        self.extendsTokens = extendsTokens
        issuers = [issuer] + furtherIssuers
        self.audiences = audiences.isEmpty ? issuers : audiences
        self.verificationKeys = [key.publicKey] + verificationKeys.filter { $0 != key.publicKey }
        self.jwksURI = jwksURI ?? "\(issuer)/openid/v1/jwks"
    }

    /// Verifies a service-account token. A refusal without reasons means that the token is not from this cluster.
    package func authenticate(
        _ token: String, audiences accepted: [String], now: Double, reader: any ObjectReader
    )
        -> Authenticator.TokenResult
    {
        guard let known = verify(token) else { return .refused([]) }
        let claims: JSON = known.claims
        // A legacy token is stored in a Secret, and has a fixed issuer and no audiences of its own.
        let isLegacyToken = claims["iss"]?.string == SecretToken.issuer
        guard isLegacyToken || claims["iss"]?.string.map(issuers.contains) == true else { return .refused([]) }
        let tokenAudiences = isLegacyToken ? self.audiences : Self.audiences(claims)
        let matched = tokenAudiences.filter(accepted.contains)
        if matched.isEmpty {
            return .refused([
                "token audiences \(Self.quoted(tokenAudiences)) is invalid for the target audiences "
                    + Self.quoted(accepted)
            ])
        }
        if let expiresAt = claims["exp"]?.double, now > expiresAt {
            return .refused(["service account token has expired"])
        }
        if let notBefore = claims["nbf"]?.double, now + Self.leewaySeconds < notBefore {
            return .refused(["service account token is not valid yet"])
        }
        do {
            let identification =
                isLegacyToken
                ? try SecretToken(token, claims).identify(now: now, reader: reader)
                : Identification(
                    user: try known.binding.get().user(now: now, reader: reader),
                    annotations: Self.staleTokenAnnotations(claims, now: now))
            return .user(identification, audiences: matched)
        } catch {
            return .refused([error.text])
        }
    }

    /// Whether this token was already verified.
    func hasVerified(_ token: String) -> Bool { verified.find(token) != nil }

    /// The warning for a token that the kubelet has already replaced, which means that the client does not reread the
    /// token file.
    private static func staleTokenAnnotations(_ claims: JSON, now: Double) -> [String: String] {
        guard let warnAfter = claims["kubernetes.io", "warnafter"]?.double, now > warnAfter else { return [:] }
        let subject = claims["sub"]?.string ?? ""
        let text = "subject: \(subject), seconds after warning threshold: \(Int64(now - warnAfter))"
        return ["authentication.k8s.io/stale-token": text]
    }

    private static func quoted(_ list: [String]) -> String { "[\(list.map { Go.quote($0) }.joined(separator: " "))]" }

    private static func audiences(_ claims: JSON) -> [String] {
        if let single = claims["aud"]?.string { return [single] }
        return claims["aud"]?.elements.compactMap(\.string) ?? []
    }

    /// The claims of a token with a valid signature.
    private func verify(_ token: String) -> VerifiedToken? {
        if let cached = verified.find(token) { return cached }
        for key in verificationKeys {
            do {
                let known: VerifiedToken = VerifiedToken(try JSON.parse(try key.verify(token)))
                verified.store(token, known)
                return known
            } catch { continue }
        }
        return nil
    }

    /// Signs claims. A failure becomes a 500.
    package func sign(_ claims: JSON) throws(StatusError) -> String {
        do { return try key.sign(claims: claims.serialized()) } catch {
            throw Status.internalError("signing a service account token: \(error)")
        }
    }

    /// The document at `/.well-known/openid-configuration`.
    package func openIDConfiguration() -> JSON {
        [
            "issuer": .string(issuer), "jwks_uri": .string(jwksURI),
            "response_types_supported": ["id_token"],
            "subject_types_supported": ["public"],
            "id_token_signing_alg_values_supported": .array(
                Set(verificationKeys.map(\.algorithm.rawValue)).sorted().map { .string($0) })
        ]
    }

    /// The document at `/openid/v1/jwks`.
    package func openIDKeys() -> JSON {
        do { return try JSON.parse(ServiceAccountPublicKey.jwks(verificationKeys)) } catch { return ["keys": []] }
    }
}

/// A token with a valid signature. Its claims depend only on its text, so a cache may keep them.
final class VerifiedToken: Sendable {
    let claims: JSON
    /// Not used for a legacy token, whose claims have another form.
    let binding: Result<BoundToken, TokenRejection>

    init(_ claims: JSON) {
        self.claims = claims
        binding = Result { () throws(TokenRejection) -> BoundToken in try BoundToken(claims) }
    }
}

/// A cache of the claims of verified tokens, with a size limit.
final class VerifiedTokens: Sendable {
    static let tokensMax = 4096
    private let cached = Mutex<[String: VerifiedToken]>([:])

    func find(_ token: String) -> VerifiedToken? { cached.withLock { $0[token] } }
    func store(_ token: String, _ known: VerifiedToken) {
        cached.withLock { cached in
            if cached.count >= Self.tokensMax { cached.removeAll(keepingCapacity: true) }
            cached[token] = known
        }
    }
}

/// The objects to which a token's claims bind it.
struct BoundToken: Sendable {
    private let claimedUser: UserInfo
    /// The objects that must exist for the token to be valid.
    private var required: [(resource: GroupVersionResource, namespace: String?, name: String, uid: String)] = []

    init(_ claims: JSON) throws(TokenRejection) {
        let bound: JSON = claims["kubernetes.io"] ?? [:]
        let namespace = bound["namespace"]?.string ?? ""
        let name = bound["serviceaccount", "name"]?.string ?? ""
        let uid = bound["serviceaccount", "uid"]?.string ?? ""
        guard !namespace.isEmpty, !name.isEmpty, claims["sub"]?.string == "system:serviceaccount:\(namespace):\(name)"
        else {
            throw TokenRejection(text: "service account claims are malformed")
        }
        required.append((.serviceAccounts, namespace, name, uid))
        var user = UserInfo(
            name: "system:serviceaccount:\(namespace):\(name)", uid: uid,
            groups: ["system:serviceaccounts", "system:serviceaccounts:\(namespace)"])
        if let id = claims["jti"]?.string { user.extra["authentication.kubernetes.io/credential-id"] = ["JTI=\(id)"] }
        for (member, resource, isNamespaced) in [
            ("pod", GroupVersionResource.pods, true), ("secret", .secrets, true), ("node", .nodes, false)
        ] {
            guard let object = bound[member], let name = object["name"]?.string else { continue }
            // Only a pod's node lacks a UID, if it did not exist when the token was issued.
            let uid: String = object["uid"]?.string ?? ""
            // A pod's token names the node only for information: it stays valid when the node is deleted.
            if member != "node" || bound["pod"] == nil {
                required.append((resource, isNamespaced ? namespace : nil, name, uid))
            }
            if member != "secret" {
                user.extra["authentication.kubernetes.io/\(member)-name"] = [name]
                if !uid.isEmpty { user.extra["authentication.kubernetes.io/\(member)-uid"] = [uid] }
            }
        }
        claimedUser = user
    }

    /// The token's user, if all its objects exist in `reader`.
    func user(now: Double, reader: any ObjectReader) throws(TokenRejection) -> UserInfo {
        for (resource, namespace, name, uid) in required {
            try requireLiveObject(resource, namespace, name: name, uid: uid, now: now, reader: reader)
        }
        return claimedUser
    }

    /// Throws unless the object exists with this UID, and its deletion time, if any, passed at most the leeway ago.
    private func requireLiveObject(
        _ resource: GroupVersionResource, _ namespace: String?, name: String, uid: String, now: Double,
        reader: any ObjectReader
    ) throws(TokenRejection) {
        guard let object = reader.get(resource, namespace: namespace, name: name) else {
            throw TokenRejection(text: "\(resource.groupResource) \(Go.quote(name)) not found")
        }
        if object.uid != uid { throw TokenRejection(text: "service account token has been invalidated") }
        if let deletionTime = object["metadata", "deletionTimestamp"]?.string.flatMap(Timestamp.parseSeconds),
            now > deletionTime + TokenIssuer.leewaySeconds
        {
            throw TokenRejection(text: "service account token has been invalidated")
        }
    }
}
