// Validates a webhook's `clientConfig`: an https URL, or a Service with a path. Messages match Kubernetes'.
import API

enum WebhookClientCheck {
    private static let formatHint = "; desired format: https://host[/path]"

    static func validateURL(_ text: String, at path: FieldPath, _ issues: inout Issues) {
        let (withoutFragment, fragment) = cut(text, at: "#")
        let (withoutQuery, query) = cut(withoutFragment, at: "?")
        let (scheme, rest) = scheme(of: withoutQuery)
        if scheme != "https" {
            issues.invalid(path, .string(scheme), "'https' is the only allowed URL scheme\(formatHint)")
        }
        let authority = cut(rest, at: "/").before
        let parts = authority.split(separator: "@", omittingEmptySubsequences: false)
        let host = String(parts.last ?? "")
        if host.isEmpty {
            issues.invalid(path, .string(""), "host must be specified\(formatHint)")
        } else if hasInvalidPort(host) {
            issues.required(
                path, "url must be a valid URL: parse \(Go.quote(text)): invalid port after host\(formatHint)")
        }
        if parts.count > 1 {
            let user = parts.dropLast().joined(separator: "@")
            issues.invalid(path, .string(user), "user information is not permitted in the URL")
        }
        if !fragment.isEmpty { issues.invalid(path, .string(fragment), "fragments are not permitted in the URL") }
        if !query.isEmpty { issues.invalid(path, .string(query), "query parameters are not permitted in the URL") }
    }

    /// Splits at the first `separator`. Without one, `after` is empty.
    private static func cut(_ text: String, at separator: Character) -> (before: String, after: String) {
        guard let index = text.firstIndex(of: separator) else { return (text, "") }
        return (String(text[..<index]), String(text[text.index(after: index)...]))
    }

    /// Splits `https://host/path` into `https` and `host/path`. Without `//` the rest is empty.
    private static func scheme(of text: String) -> (scheme: String, rest: String) {
        let (scheme, rest) = cut(text, at: ":")
        guard scheme.utf8.count < text.utf8.count else { return ("", "") }
        return (scheme.lowercased(), rest.hasPrefix("//") ? String(rest.dropFirst(2)) : "")
    }

    private static func hasInvalidPort(_ host: String) -> Bool {
        guard let colon = host.lastIndex(of: ":"), !host.hasSuffix("]") else { return false }
        let port = host[host.index(after: colon)...]
        return !port.isEmpty && UInt16(port) == nil
    }

    static func validateService(_ service: JSON, at path: FieldPath, _ issues: inout Issues) {
        for name in ["name", "namespace"] where (service[name]?.string ?? "").isEmpty { issues.required(path[name]) }
        let port = service["port"]?.int ?? 443
        if !(1...65535).contains(port) {
            let range = "must be between 1 and 65535, inclusive"
            issues.invalid(path["port"], .int(port), "port is not valid: \(range)")
        }
        guard let urlPath = service["path"]?.string, urlPath != "/", !urlPath.isEmpty else { return }
        if urlPath == "//" { return issues.invalid(path["path"], .string(urlPath), "segment[0] may not be empty") }
        if !urlPath.hasPrefix("/") { issues.invalid(path["path"], .string(urlPath), "must start with a '/'") }
        var segments = urlPath.dropFirst().split(separator: "/", omittingEmptySubsequences: false)
        if segments.count > 1 && segments.last == "" { segments.removeLast() }
        for (index, segment) in segments.enumerated() {
            if segment.isEmpty {
                issues.invalid(path["path"], .string(urlPath), "segment[\(index)] may not be empty")
                continue
            }
            for problem in Names.dnsSubdomain(String(segment)) {
                issues.invalid(path["path"], .string(urlPath), "segment[\(index)]: \(problem)")
            }
        }
    }
}
