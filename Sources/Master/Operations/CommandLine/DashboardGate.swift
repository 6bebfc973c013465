// The access filter of `tern dashboard`, which forwards requests with the user's credentials. Any local program or web
// page can reach its port, so only a browser with the secret key passes, and only to the paths that the dashboard
// reads. It never forwards writes, requests for Secrets, or pod proxies, whose scripts would run in the dashboard's
// origin. No I/O.
import API

package struct DashboardGate: Sendable {
    package enum Verdict: Sendable, Hashable {
        case forward
        /// The request has the correct key, so the browser gets the cookie and is sent on to the page.
        case enter
        case refused(status: Int, String)
    }

    package struct Request: Sendable {
        package var method = "GET"
        /// The request's path and query, as received.
        package var target: String
        package var host: String?
        package var cookie: String?
        /// The query parameter `key`.
        package var key: String?
        package var isUpgrade = false
        package init(target: String) { self.target = target }
    }

    private static let localHosts: Set<String> = ["127.0.0.1", "localhost", "[::1]"]
    private static let statusPaths: Set<String> = ["/version", "/readyz"]
    private static let listPaths: Set<String> = [
        "/api/v1/pods", "/api/v1/nodes", "/api/v1/events", "/apis/apps/v1/deployments", "/apis/apps/v1/statefulsets",
        "/apis/apps/v1/daemonsets", "/apis/batch/v1/jobs", "/apis/metrics.k8s.io/v1beta1/nodes"
    ]

    private let key: String
    private let cookieName: String

    /// The cookie's name derives from the key, because dashboards on several ports share the browser's cookies.
    package init(key: String) {
        self.key = key
        cookieName = "tern-\(key.prefix(4))"
    }

    /// The cookie that is set when a request presents the key. Browsers do not send it with requests from other sites.
    package var cookie: String { "\(cookieName)=\(key); Path=/; HttpOnly; SameSite=Strict" }

    package func evaluate(_ request: Request) -> Verdict {
        guard let host = request.host, Self.localHosts.contains(Self.hostWithoutPort(host)) else {
            return .refused(status: 403, "this port answers to localhost only")
        }
        guard request.method == "GET", !request.isUpgrade else {
            return .refused(status: 405, "the dashboard only reads")
        }
        let path = String(request.target.prefix { $0 != "?" })
        if path == "/", let presentedKey = request.key {
            return presentedKey == key
                ? .enter : .refused(status: 403, "the key is wrong: use the URL that was printed last")
        }
        let cookies = (request.cookie ?? "").split(separator: ";").map { $0.drop { $0 == " " } }
        guard cookies.contains(where: { $0 == "\(cookieName)=\(key)" }) else {
            return .refused(status: 403, "open the URL that 'tern dashboard' printed: it contains the key")
        }
        return Self.isAllowedPath(path) ? .forward : .refused(status: 404, "the dashboard does not read this")
    }

    private static func hostWithoutPort(_ host: String) -> String {
        if host.hasPrefix("[") { return String(host.prefix { $0 != "]" }) + "]" }
        return String(host.prefix { $0 != ":" }).lowercased()
    }

    /// Whether the dashboard needs to read this path. Paths with percent-encoding are rejected, because the dashboard
    /// uses none.
    private static func isAllowedPath(_ path: String) -> Bool {
        let parts = path.split(byte: "/", omittingEmptySubsequences: false).dropFirst().map(String.init)
        if path.contains(byte: "%") || parts.contains(".") || parts.contains("..") { return false }
        if statusPaths.contains(path) || listPaths.contains(path) || parts.first == "dashboard" { return true }
        guard path.hasPrefix(bytes: "/api/v1/namespaces/"), parts.count > 4 else { return false }
        // The parts are api/v1/namespaces/NAMESPACE/events or api/v1/namespaces/NAMESPACE/pods/NAME/log.
        let isEventList = parts[4] == "events" && parts.count == 5
        let isPodLog = parts[4] == "pods" && parts.count == 7 && parts[6] == "log"
        return isEventList || isPodLog
    }
}
