// The controllers' cached view of a service-account token Secret: only the fields that they read.
import API

/// The fields of such a Secret that the controller reads.
struct AccountToken: Sendable, Hashable {
    static let type = "kubernetes.io/service-account-token"
    static let nameAnnotation = "kubernetes.io/service-account.name"
    static let uidAnnotation = "kubernetes.io/service-account.uid"

    /// The Secret itself. `account` is the name of its ServiceAccount.
    var target: Target
    var account: String
    /// The UID of the ServiceAccount, from the annotation; "" if that is not set yet.
    var accountUID: String
    /// The Secret's `ca.crt` in base64; nil while the Secret lacks its token or namespace.
    var authority: String?
    /// The JWT header of the token, which identifies the signing key.
    var header: String

    init(_ secret: JSON) {
        target = Target(secret)
        account = secret.annotations[Self.nameAnnotation] ?? ""
        accountUID = secret.annotations[Self.uidAnnotation] ?? ""
        let hasTokenAndNamespace = ["token", "namespace"].allSatisfy { !(secret["data", $0]?.string ?? "").isEmpty }
        authority = hasTokenAndNamespace ? secret["data", "ca.crt"]?.string ?? "" : nil
        header = Self.header(secret)
    }

    static func header(_ secret: JSON) -> String {
        let token = secret["data", "token"]?.string.flatMap { Base64.bytes($0) } ?? []
        return String(decoding: token.prefix { $0 != UInt8(ascii: ".") }, as: UTF8.self)
    }

    var key: String { "\(target.namespace)/\(target.name)" }
    /// The index entry under which the cache lists all token Secrets of this ServiceAccount.
    var accountKey: String { Self.accountKey("\(target.namespace)/\(account)") }
    /// The index entry for a ServiceAccount's `namespace/name`.
    static func accountKey(_ key: String) -> String { "account:\(key)" }

    /// Whether the Secret has all its data, with the wanted CA and a token of a trusted key. `headers` holds the JWT
    /// headers of the trusted keys; if it is empty, any token is accepted.
    func isFilled(authority wanted: String, headers: Set<String> = []) -> Bool {
        authority != nil && (wanted.isEmpty || authority == Base64.encode(Array(wanted.utf8)))
            && (headers.isEmpty || headers.contains(header))
    }
}
