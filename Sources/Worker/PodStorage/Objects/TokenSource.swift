// Fetches and caches the service-account tokens of pods, through TokenRequest. Each token is bound to its pod, and
// renewed after 80 % of its lifetime. One from the future is renewed at each refresh, because the masters refuse it
// once their clocks are corrected.
import API
import NetPKI
import Pods
import Synchronization
import System

package final class TokenSource: Sendable {
    package static let tokensMax = 4096

    private struct Key: Hashable {
        var podUID: String
        var account: String
        var audience: String
        var seconds: Int64
    }
    /// A token, with times on the monotonic clock (`Clock.steady`).
    private struct Token {
        var bytes: [UInt8]
        var renewAt: Nanoseconds
        var expiresAt: Nanoseconds
        /// By the clock of the master that has issued it.
        var issuedAt: Nanoseconds

        var isFromFuture: Bool { issuedAt &- Clock.now() > TokenSource.clockDifferenceMax }
    }

    /// The API accepts a token whose beginning lies so far ahead.
    private static let clockDifferenceMax: Nanoseconds = .seconds(60)

    private let client: any ObjectClient
    private let tokens = Mutex<[Key: Token]>([:])

    package init(client: any ObjectClient) { self.client = client }

    /// Returns a valid token. If renewing fails, the cached token is used until it expires. An empty `audience` selects
    /// the API server's default. `seconds` is the requested lifetime.
    package func token(for pod: JSON, audience: String, seconds: Int64) async throws(StatusError) -> [UInt8] {
        try await validToken(for: pod, audience, seconds).bytes
    }

    /// A token with its expiry time, in the form of a TokenRequest's status.
    package func status(for pod: JSON, audience: String, seconds: Int64) async throws(StatusError) -> JSON {
        let token = try await validToken(for: pod, audience, seconds)
        // Convert from the monotonic clock to the wall clock.
        let expiry = Clock.now() &+ (token.expiresAt &- Clock.steady())
        return [
            "token": .string(String(decoding: token.bytes, as: UTF8.self)),
            "expirationTimestamp": .string(TimeText.text(expiry))
        ]
    }

    private func validToken(for pod: JSON, _ audience: String, _ seconds: Int64) async throws(StatusError) -> Token {
        let account = pod["spec", "serviceAccountName"]?.string?.nonEmpty ?? "default"
        let key = Key(podUID: pod.uid, account: account, audience: audience, seconds: seconds)
        let now = Clock.steady()
        let cached = tokens.withLock { $0[key] }
        if let cached, now < cached.renewAt, !cached.isFromFuture { return cached }
        do throws(StatusError) {
            let token = try await request(pod, account, audience, seconds, now)
            tokens.withLock { tokens in
                if tokens.count >= Self.tokensMax { tokens = tokens.filter { $0.value.expiresAt > now } }
                if tokens.count < Self.tokensMax { tokens[key] = token }
            }
            return token
        } catch {
            if let cached, now < cached.expiresAt { return cached }
            throw error
        }
    }

    /// Drops the cached tokens that the key `keyID` did not sign, and returns whether there were any. The pods get new
    /// tokens when their volumes are refreshed.
    package func drop(ofOthersThan keyID: String) -> Bool {
        guard !keyID.isEmpty else { return false }
        return tokens.withLock { tokens in
            let count = tokens.count
            tokens = tokens.filter { _, token in
                // The JWT header, before the first dot, names the signing key. Keep a token that cannot be decoded.
                let header = String(decoding: token.bytes.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self)
                return Base64URL.decode(header).map { String(decoding: $0, as: UTF8.self).contains("\"\(keyID)\"") }
                    ?? true
            }
            return tokens.count < count
        }
    }

    package func forget(podUID: String) {
        tokens.withLock { tokens in tokens = tokens.filter { $0.key.podUID != podUID } }
    }

    private func request(
        _ pod: JSON, _ account: String, _ audience: String, _ seconds: Int64, _ now: Nanoseconds
    )
        async throws(StatusError) -> Token
    {
        let body: JSON = [
            "apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest",
            "metadata": ["name": .string(account), "namespace": .string(pod.namespace)],
            "spec": [
                "audiences": audience.isEmpty ? [] : [.string(audience)], "expirationSeconds": .int(seconds),
                "boundObjectRef": [
                    "apiVersion": "v1", "kind": "Pod", "name": .string(pod.name), "uid": .string(pod.uid)
                ]
            ]
        ]
        let response = try await client.create(
            .serviceAccounts, namespace: pod.namespace, name: account, subresource: "token", body)
        guard let token = response["status", "token"]?.string else {
            throw StatusError(status: [
                "code": 500, "reason": "InternalError", "message": "the token request was answered without a token"
            ])
        }
        let expiry = response["status", "expirationTimestamp"]?.string.flatMap(TimeText.parse)
        let granted: Nanoseconds = .seconds(response["spec", "expirationSeconds"]?.int ?? seconds)
        let lifetime = max(.second, min(granted, expiry.map { $0 &- Clock.now() } ?? granted))
        // Renew after 80 % of the lifetime, and at least once a day.
        let renewAfter = min(lifetime / 5 * 4, .seconds(86400))
        return Token(
            bytes: Array(token.utf8), renewAt: now &+ renewAfter, expiresAt: now &+ lifetime,
            issuedAt: expiry.map { $0 &- granted } ?? Clock.now())
    }
}
