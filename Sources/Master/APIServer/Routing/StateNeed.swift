// The only list of requests that a master answers without a majority. Any request that is not named here is judged on
// a confirmed state, so a new handler is safe by default. No I/O.
import API

package enum StateNeed: Sendable, Hashable {
    /// The request fails without a majority.
    case confirmed
    /// Without a majority, the request is judged and answered on this master's own copy.
    case confirmedIfPossible
    /// The request is about this process, reads no object, and never waits for other masters.
    case local

    private static let processRoots: Set<String> = ["healthz", "livez", "readyz", "metrics", "version"]
    private static let processPaths: Set<String> = ["/tern/status", "/tern/machine"]

    /// `query` returns a parameter of the request.
    package init(_ path: RequestPath, query: (String) -> String?) {
        let isRead = ["get", "list", "watch", "head"].contains(path.verb)
        if !path.isResource {
            let root = path.path.split(byte: "/").first.map { String($0) } ?? ""
            let isAboutProcess = Self.processRoots.contains(root) || Self.processPaths.contains(path.path)
            if path.path == "/tern/heartbeat" || (isRead && isAboutProcess) {
                self = .local
            } else {
                self = isRead ? .confirmedIfPossible : .confirmed
            }
        } else if isRead, path.subresource.isEmpty || path.subresource == "status" {
            let acceptsOldState = ["resourceVersion", "continue"].contains { query($0)?.isEmpty == false }
            let isHealth = path.group.isEmpty && path.resource == "componentstatuses"
            self = acceptsOldState || isHealth ? .confirmedIfPossible : .confirmed
        } else {
            self = .confirmed
        }
    }
}
