// Validates a webhook's `clientConfig`: an https URL, or a Service with a path. Messages match Kubernetes'.
import API

enum WebhookClientCheck {
    private static let form = "; desired format: https://host[/path]"

    static func url(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        let (address, fragment) = cut(text, at: "#")
        let (place, query) = cut(address, at: "?")
        let (scheme, rest) = scheme(of: place)
        if scheme != "https" {
            issues.invalid(path, .string(scheme), "'https' is the only allowed URL scheme\(form)")
        }
        let authority = cut(rest, at: "/").before
        let parts = authority.split(separator: "@", omittingEmptySubsequences: false)
        let host = String(parts.last ?? "")
        if host.isEmpty {
            issues.invalid(path, .string(""), "host must be specified\(form)")
        } else if splitsWrongly(host) {
            issues.required(path, "url must be a valid URL: parse \(Go.quote(text)): invalid port after host\(form)")
        }
        if parts.count > 1 {
            let user = parts.dropLast().joined(separator: "@")
            issues.invalid(path, .string(user), "user information is not permitted in the URL")
        }
        if !fragment.isEmpty { issues.invalid(path, .string(fragment), "fragments are not permitted in the URL") }
        if !query.isEmpty { issues.invalid(path, .string(query), "query parameters are not permitted in the URL") }
    }

    private static func cut(_ text: String, at mark: Character) -> (before: String, after: String) {
        guard let index = text.firstIndex(of: mark) else { return (text, "") }
        return (String(text[..<index]), String(text[text.index(after: index)...]))
    }

    /// Splits `https://host/path` into `https` and `host/path`. Without `//` the rest is empty.
    private static func scheme(of text: String) -> (scheme: String, rest: String) {
        let (scheme, rest) = cut(text, at: ":")
        guard scheme.utf8.count < text.utf8.count else { return ("", "") }
        return (scheme.lowercased(), rest.hasPrefix("//") ? String(rest.dropFirst(2)) : "")
    }

    private static func splitsWrongly(_ host: String) -> Bool {
        guard let colon = host.lastIndex(of: ":"), !host.hasSuffix("]") else { return false }
        let port = host[host.index(after: colon)...]
        return !port.isEmpty && UInt16(port) == nil
    }

    static func service(_ service: JSON, at path: FieldPath, _ issues: inout Issues) {
        for name in ["name", "namespace"] where (service[name]?.string ?? "").isEmpty { issues.required(path[name]) }
        let port = service["port"]?.int ?? 443
        if !(1...65535).contains(port) {
            let range = "must be between 1 and 65535, inclusive"
            issues.invalid(path["port"], .int(port), "port is not valid: \(range)")
        }
        guard let target = service["path"]?.string, target != "/", !target.isEmpty else { return }
        if target == "//" { return issues.invalid(path["path"], .string(target), "segment[0] may not be empty") }
        if !target.hasPrefix("/") { issues.invalid(path["path"], .string(target), "must start with a '/'") }
        var steps = target.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
        if steps.count > 1 && steps.last == "" { steps.removeLast() }
        for (index, step) in steps.enumerated() {
            if step.isEmpty {
                issues.invalid(path["path"], .string(target), "segment[\(index)] may not be empty")
                continue
            }
            for problem in Names.dnsSubdomain(String(step)) {
                issues.invalid(path["path"], .string(target), "segment[\(index)]: \(problem)")
            }
        }
    }
}
