// The controllers' cached view of a bootstrap token Secret.
import API

/// A bootstrap token and its expiration.
package struct BootstrapToken: Sendable, Hashable {
    /// The key of the Secret's data that holds `masterCount`.
    package static let masterCountKey: String = "tern-until-masters"

    package var target: Target
    /// The token ends once so many masters have joined; nil if only its expiration counts.
    package var masterCount: Int?
    /// The expiration time in milliseconds since 1970; nil if the token never expires.
    package var expiration: Int64?
    /// The secret part of a token that may sign.
    var signingKey: [UInt8]?
    var id: String

    package init(_ secret: JSON) {
        target = Target(secret)
        func field(_ name: String) -> [UInt8] { secret["data", name]?.string.flatMap(Base64.bytes) ?? [] }
        id = String(decoding: field("token-id"), as: UTF8.self)
        masterCount = Int(String(decoding: field(Self.masterCountKey), as: UTF8.self))
        let signs: Bool =
            field("usage-bootstrap-signing") == Array("true".utf8) && secret.name == "bootstrap-token-\(id)"
        signingKey = signs && !field("token-secret").isEmpty ? field("token-secret") : nil
        // An expiration that cannot be parsed counts as past, as Kubernetes decides.
        expiration = secret["data", "expiration"]?.string.map { Self.decodeTime($0) ?? 0 }
    }

    private static func decodeTime(_ encoded: String) -> Int64? {
        do { return Timestamp.milliseconds(String(decoding: try Base64.decode(encoded), as: UTF8.self)) } catch {
            return nil
        }
    }
}
