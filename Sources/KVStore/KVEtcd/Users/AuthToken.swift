// The tokens that Authenticate returns. A token names its user and its time, and is signed with the cluster's secret,
// so every member can verify it and a login needs no log entry. The signature also covers the user's password hash: a
// new password, or the deletion of the user, ends the token.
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
            let code = Hexadecimal.bytes(parts[2]), !table.secret.isEmpty, table.users[Key(name)] != nil
        else { return nil }
        self.init(user: Key(name), issued: issued)
        let key = SymmetricKey(data: table.secret)
        guard HMAC<SHA256>.isValidAuthenticationCode(code, authenticating: signed(table), using: key) else {
            return nil
        }
    }

    package func text(_ table: AuthTable) -> String {
        let code = HMAC<SHA256>.authenticationCode(for: signed(table), using: SymmetricKey(data: table.secret))
        return "\(Hexadecimal.text(user.bytes)).\(issued).\(Hexadecimal.text(code.withUnsafeBytes { Array($0) }))"
    }

    private func signed(_ table: AuthTable) -> [UInt8] {
        var writer = ByteWriter()
        writer.put(user.bytes)
        writer.put(issued)
        writer.put(table.users[user]?.password ?? [])
        return writer.bytes
    }
}

/// When one member last saw each token. As in etcd, a token ends when it was not used for its lifetime.
package struct TokenUses: Sendable {
    /// The maximum number of tracked tokens. An untracked token expires one lifetime after it was issued, even if in
    /// use.
    private static let tokensMax = 100_000
    private let lifeSeconds: Int64
    private var used: [AuthToken: Int64] = [:]
    private var sweptAt: Int64 = 0

    package init(lifeSeconds: Int64) { self.lifeSeconds = lifeSeconds }

    /// Records a use. Returns false if the token has ended.
    package mutating func use(_ token: AuthToken, now: Int64) -> Bool {
        let bound = now - lifeSeconds
        if sweptAt < bound {
            used = used.filter { $0.value >= bound }
            sweptAt = now
        }
        guard max(token.issued, used[token] ?? .min) >= bound else { return false }
        if used.count < Self.tokensMax || used[token] != nil { used[token] = now }
        return true
    }
}
