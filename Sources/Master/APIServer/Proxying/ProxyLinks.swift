// Rewrites links in answers of proxied servers. An absolute path begins at the server's root, which for the client is
// below the proxy's path. Links to other hosts and relative links stay unchanged. No I/O.

package struct ProxyLinks: Sendable {
    /// The proxy's path without a slash at the end.
    package var prefix: String
    /// The server's `host:port`, and the host in the client's request.
    package var server: String
    package var client: String

    package init(prefix: String, server: String, client: String) {
        self.prefix = prefix
        self.server = server
        self.client = client
    }

    /// The link that works for the client.
    package func rewritten(_ link: String) -> String {
        let parts = Parts(link)
        guard let parts, parts.path.hasPrefix("/"), parts.host.isEmpty || parts.host == server || parts.host == client
        else { return link }
        let keptOrigin = parts.host == client && !client.isEmpty ? parts.origin : ""
        let hasPrefixAlready = parts.path == prefix || parts.path.hasPrefix(prefix + "/")
        return keptOrigin + (hasPrefixAlready ? "" : prefix) + parts.path
    }

    private struct Parts {
        /// Scheme and host as written, or "".
        var origin = ""
        var host = ""
        /// The path, including the query and the fragment.
        var path: Substring

        /// Splits a link; nil if it has no host and path (`mailto:`, `javascript:`).
        init?(_ link: String) {
            var rest = link[...]
            if let colon = rest.firstIndex(where: { ":/?#".contains($0) }), rest[colon] == ":" {
                rest = rest[rest.index(after: colon)...]
                guard rest.hasPrefix("//") else { return nil }
            }
            path = rest
            guard rest.hasPrefix("//") else { return }
            let authority = rest.dropFirst(2)
            let end = authority.firstIndex { "/?#".contains($0) } ?? authority.endIndex
            host = String(authority[..<end])
            path = authority[end...]
            origin = String(link[..<end])
        }
    }
}
