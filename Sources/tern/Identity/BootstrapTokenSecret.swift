// Generates bootstrap tokens, and the Secrets that store them in Kubernetes' format. No I/O.
import API
import Controllers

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

    /// Parses a lifetime such as `30m`, `24h`, `7d` or `0` into seconds; nil if it is malformed.
    static func seconds(_ text: String) -> Int64? {
        if text == "0" { return 0 }
        // The limit on the count keeps the result, even in milliseconds, far from overflowing.
        guard let unit = text.last, let factor = ["s": 1, "m": 60, "h": 3600, "d": 86_400][unit] as Int64?,
            let count = Int64(text.dropLast()), count > 0, count < 1 << 32
        else { return nil }
        return count * factor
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
