// The settings of a master for access to its API: authentication, audit log, priority and fairness.
import APIServer
import Access
import Admission
import Logging
import NIOCore
import NetHTTP
import NetPKI

package struct AccessSettings: Sendable {
    package var authentication = AuthenticationSettings()
    package var anonymous = AnonymousAccess.everywhere
    package var authorization = AuthorizationSettings()
    /// The servers of authorization webhooks, by the paths of their kubeconfigs.
    package var authorizationServers: [String: AuthorizationServer] = [:]
    /// The admission plugins that are enabled or disabled.
    package var plugins = PluginChoice()
    /// The limits of the EventRateLimit admission plugin.
    package var eventLimits: [EventLimit] = []
    package var frontProxy = FrontProxySettings()
    /// The CAs of front proxies in PEM; nil selects the cluster's own.
    package var frontProxyAuthority: String?
    /// The operator's CAs of client certificates in PEM, which are trusted beside the cluster's own.
    package var clientAuthorities: String = ""
    /// The operator's certificates for the API.
    package var namedCertificates = NamedIdentities()
    package var audit: AuditSettings?
    /// The HTTP proxy for issuers and webhooks outside the cluster.
    package var outboundProxy = OutboundProxy()
    /// Whether API Priority and Fairness is enabled.
    package var isFair = true
    /// `--max-requests-inflight`; `writesMax` is `--max-mutating-requests-inflight`.
    package var readsMax = 4000
    package var writesMax = 2000

    package init() {}

    /// All CAs of client certificates in PEM.
    package func clientAuthorities(beside own: String) -> String {
        clientAuthorities.isEmpty ? own : own + "\n" + clientAuthorities
    }

    /// The configured chain of authorizers; nil if the master uses the default.
    package func authorizers(
        _ metrics: MetricsRegistry, group: any EventLoopGroup, logger: Logger
    ) -> AuthorizerChain? {
        if authorization.isDefault { return nil }
        return AuthorizerChain(
            authorization, servers: authorizationServers, metrics: metrics, group: group, logger: logger)
    }

    package func apply(to settings: inout APIServerConfiguration) {
        settings.audit = audit
        settings.outboundProxy = outboundProxy
        settings.isFair = isFair
        settings.readsInFlightMax = readsMax
        settings.writesInFlightMax = writesMax
    }

    package func apply(to policies: inout PolicyConfiguration, _ tokens: OpenIDTokens) {
        policies.allowAnonymous(anonymous)
        policies.plugins = plugins
        policies.eventLimits = eventLimits
        policies.frontProxy = frontProxy
        policies.outsideTokens = tokens
    }
}
