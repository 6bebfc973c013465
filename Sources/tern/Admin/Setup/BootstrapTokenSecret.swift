// Generates bootstrap tokens, and the Secrets that store them in Kubernetes' format. No I/O.
import API
import Controllers
import System

enum BootstrapTokenSecret {
    static let type = "bootstrap.kubernetes.io/token"
    private static let alphabet = Array("abcdefghijklmnopqrstuvwxyz0123456789")

    /// A random token of the form `abcdef.0123456789abcdef`.
    static func random(using generator: inout some RandomNumberGenerator) -> String {
        func randomString(_ count: Int) -> String {
            String((0..<count).map { _ in alphabet[Int.random(in: alphabet.indices, using: &generator)] })
        }
        return randomString(6) + "." + randomString(16)
    }

    /// Parses a lifetime into seconds: Go's notation, such as `1h30m` or `0`, or whole days; nil if it is malformed.
    static func seconds(_ text: String) -> Int64? {
        if text == "0" { return 0 }
        // The limit on the count keeps the result, even in milliseconds, far from overflowing.
        if text.hasSuffix("d"), let days = UInt32(text.dropLast()), days > 0 { return Int64(days) * 86_400 }
        // Less than a second must not become 0, which means no expiry.
        return GoDuration.milliseconds(text).flatMap { $0 >= 1000 ? $0 / 1000 : nil }
    }

    /// The Secret of a bootstrap token. With `joinsWorkers`, the token may request the certificates of a node.
    static func object(
        _ token: String, expiration: String?, description: String, limits: TokenLimits = TokenLimits(),
        joinsWorkers: Bool = true
    ) -> JSON {
        let parts = token.split(separator: ".").map(String.init)
        let (id, secret) = (parts.first ?? "", parts.last ?? "")
        var data: JSON = [
            "token-id": .string(id), "token-secret": .string(secret), "usage-bootstrap-authentication": "true"
        ]
        if joinsWorkers { data["auth-extra-groups"] = "system:bootstrappers:tern:default-node-token" }
        if let expiration { data["expiration"] = .string(expiration) }
        if !description.isEmpty { data["description"] = .string(description) }
        for (key, value) in limits.data { data[key] = .string(value) }
        return [
            "apiVersion": "v1", "kind": "Secret",
            "metadata": ["name": .string("bootstrap-token-\(id)"), "namespace": "kube-system"],
            "type": .string(type), "stringData": data
        ]
    }

    /// A line of `tern token list`.
    static func row(_ secret: JSON) -> String {
        func value(_ key: String) -> String {
            guard let text = secret["data", key]?.string,
                case .success(let bytes) = Result(catching: { try Base64.decode(text) })
            else { return "" }
            return String(decoding: bytes, as: UTF8.self)
        }
        func padded(_ text: String, _ width: Int) -> String {
            text + String(repeating: " ", count: max(1, width - text.count))
        }
        let expiration = value("expiration")
        let limits = TokenLimits(secret).text
        return padded("\(value("token-id")).\(value("token-secret"))", 26)
            + padded(expiration.isEmpty ? "<never>" : expiration, 23) + value("description")
            + (limits.isEmpty ? "" : " (\(limits))")
    }
}
