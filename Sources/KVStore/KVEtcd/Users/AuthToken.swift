// The tokens that Authenticate returns. A token names its user and its time, and is signed with the cluster's secret,
// so every member can verify it and a login needs no log entry. The signature also covers the user's password hash: a
// new password, or the deletion of the user, invalidates the token.
import Crypto
import KVCore

/// A token whose signature is valid.
package struct AuthToken: Hashable, Sendable {
    package let user: Key
    /// Seconds since 1970.
    package let issued: Int64

    package init(user: Key, issued: Int64) {
        self.user = user
        self.issued = issued
    }

    /// Verifies a token's text; nil if the table's secret did not sign it for the user's current password.
    package init?(_ text: String, _ table: AuthTable) {
        let parts = text.split(separator: ".", maxSplits: 2, omittingEmptySubsequences: false)
        guard parts.count == 3, let name = Hexadecimal.bytes(parts[0]), let issued = Int64(parts[1]),
            let signature = Hexadecimal.bytes(parts[2]), !table.secret.isEmpty, table.users[Key(name)] != nil
        else { return nil }
        self.init(user: Key(name), issued: issued)
        let key = SymmetricKey(data: table.secret)
        guard HMAC<SHA256>.isValidAuthenticationCode(signature, authenticating: signedPayload(table), using: key) else {
            return nil
        }
    }

    /// The token as clients get it: `USER.ISSUED.SIGNATURE`, with the user and the signature in hexadecimal.
    package func text(_ table: AuthTable) -> String {
        let signature = HMAC<SHA256>.authenticationCode(
            for: signedPayload(table), using: SymmetricKey(data: table.secret))
        let signatureBytes: [UInt8] = signature.withUnsafeBytes { Array($0) }
        return "\(Hexadecimal.text(user.bytes)).\(issued).\(Hexadecimal.text(signatureBytes))"
    }

    private func signedPayload(_ table: AuthTable) -> [UInt8] {
        var writer = ByteWriter()
        writer.put(user.bytes)
        writer.put(issued)
        writer.put(table.users[user]?.password ?? [])
        return writer.bytes
    }
}

/// When one member last saw each token. As in etcd, a token expires when it was not used for its lifetime.
package struct TokenUses: Sendable {
    /// The maximum number of tracked tokens. An untracked token expires one lifetime after it was issued, even if in
    /// use.
    private static let tokensMax = 100_000
    private let ttlSeconds: Int64
    private var lastUses: [AuthToken: Int64] = [:]
    private var lastPruneTime: Int64 = 0

    package init(ttlSeconds: Int64) { self.ttlSeconds = ttlSeconds }

    /// Records a use. Returns false if the token has expired.
    package mutating func use(_ token: AuthToken, now: Int64) -> Bool {
        let cutoff = now - ttlSeconds
        if lastPruneTime < cutoff {
            lastUses = lastUses.filter { $0.value >= cutoff }
            lastPruneTime = now
        }
        let lastActivity = max(token.issued, lastUses[token] ?? .min)
        guard lastActivity >= cutoff else { return false }
        if lastUses.count < Self.tokensMax || lastUses[token] != nil { lastUses[token] = now }
        return true
    }
}
