// The proxy for a master's calls to servers outside the cluster: OpenID Connect issuers and webhooks with a URL.
// `HTTPS_PROXY` and `NO_PROXY` work as in kube-apiserver (golang.org/x/net/http/httpproxy). Calls to masters, kubelets
// and Services never use the proxy. No message may contain the proxy's password. No I/O.
import API
import NetHTTP

package struct OutboundProxy: Sendable {
    /// The address and login of the proxy; nil if none is used.
    private var relay: HTTPRelay?
    /// The entries of `NO_PROXY`, in lower case.
    private var noProxyEntries: [String] = []
    /// Why `HTTPS_PROXY` is not used although it is set.
    package private(set) var problem: String?

    /// Creates the settings without a proxy.
    package init() {}

    /// `variable` gives the value of an environment variable.
    package init(variable: (String) -> String?) {
        func value(_ name: String) -> String? {
            [name, name.lowercased()].compactMap { variable($0) }.first { !$0.isEmpty }
        }
        guard let url = value("HTTPS_PROXY") else { return }
        relay = Self.relay(url)
        if relay == nil { problem = "HTTPS_PROXY is not used: its form must be http://[USER:PASSWORD@]HOST[:PORT]" }
        noProxyEntries = (value("NO_PROXY") ?? "").lowercased().split { $0 == "," || $0.isWhitespace }.map(String.init)
    }

    /// Returns the endpoint routed through the proxy, or unchanged if it is to be called directly.
    package func route(_ endpoint: HTTPEndpoint) -> HTTPEndpoint {
        let host = endpoint.host.lowercased()
        guard let relay, endpoint.isSecure, host != "localhost", IPAddress(host)?.isLoopback != true,
            !noProxyEntries.contains(where: { Self.matches($0, host: host, port: endpoint.port) })
        else { return endpoint }
        var routed = endpoint
        routed.via = HTTPRoute(host: endpoint.host, port: endpoint.port, relay: relay)
        return routed
    }

    private static func relay(_ url: String) -> HTTPRelay? {
        var rest = url.lowercased().hasPrefix("http://") ? url.dropFirst("http://".count) : url[...]
        guard !rest.contains("://") else { return nil }
        var authorization: String?
        if let at = rest.lastIndex(of: "@") {
            guard let login = percentDecode(rest[..<at], plusIsSpace: false) else { return nil }
            authorization = "Basic " + Base64.encode((login.contains(":") ? login : login + ":").utf8)
            rest = rest[at...].dropFirst()
        }
        guard let (host, port) = splitAuthority(String(rest.prefix { $0 != "/" })) else { return nil }
        return HTTPRelay(proxy: host, port: port ?? 80, authorization: authorization)
    }

    /// Whether a `NO_PROXY` entry matches. `example.com` matches itself and its subdomains, `.example.com` and
    /// `*.example.com` only the subdomains.
    private static func matches(_ entry: String, host: String, port: Int) -> Bool {
        if entry == "*" { return true }
        let address = IPAddress(host)
        if entry.contains("/") { return address.flatMap { CIDR(entry)?.contains($0) } ?? false }
        if let entryAddress = IPAddress(entry) { return entryAddress == address }
        guard let (name, entryPort) = splitAuthority(entry), entryPort == nil || entryPort == port else { return false }
        if let address { return IPAddress(name) == address }
        let domain = name.hasPrefix("*.") ? String(name.dropFirst()) : name
        return domain.hasPrefix(".") ? host.hasSuffix(domain) : host == domain || host.hasSuffix(".\(domain)")
    }
}
