// Builds from one configuration the parts of the API server that decide on a request: authentication, authorization,
// admission, and the validation rules of each kind. Other code creates a `Policy` instead of creating these parts one
// by one. It reads no files, and its only state is caches.
import API
import Access
import Admission
import Kinds
import NetPKI
import Objects

/// The settings of a cluster's policy.
package struct PolicyConfiguration: Sendable {
    package var serviceAccountKey: ServiceAccountKey
    /// Public keys, besides `serviceAccountKey`, whose signature on a service account token is accepted.
    package var verificationKeys: [ServiceAccountPublicKey]
    /// The `iss` claim of the service account tokens that this cluster issues.
    package var issuer: String
    /// Other `iss` values that are accepted in this cluster's own service account tokens, such as a former `issuer`.
    package var furtherIssuers: [String] = []
    /// The URL at which relying parties find the keys; nil for the default below the issuer.
    package var jwksURI: String?
    /// Whether tokens of pods are valid for a year.
    package var extendsTokens = true
    /// A TokenRequest for more seconds gets a token for this many.
    package var tokenSecondsMax: Int64 = .max
    /// The audiences of the API; if empty, the issuers are used.
    package var audiences: [String]
    /// The ranges from which Services get cluster IPs and node ports.
    package var network: ServiceNetwork
    /// Static bearer tokens and their users, for the development cluster and for tests.
    package var staticTokens: [String: UserInfo]
    var isAnonymousAllowed: Bool
    /// The paths that anonymous clients may request, if they are allowed at all; empty for every path.
    var anonymousPaths: Set<String> = []
    /// Verifies users' tokens from external OpenID Connect providers, which sign with their own keys; nil if none is
    /// configured. These are unrelated to `furtherIssuers` and service accounts.
    package var outsideTokens: OpenIDTokens?
    package var frontProxy = FrontProxySettings()
    /// The configured authorizers; nil means Node and RBAC.
    package var authorizers: AuthorizerChain?
    /// Seconds that pods tolerate an unready or unreachable node unless they say otherwise; Kubernetes' default.
    package var notReadyTolerationSeconds: Int64 = 300
    package var unreachableTolerationSeconds: Int64 = 300
    package var podSecurity = PodSecurityConfiguration()
    /// The admission plugins that are enabled or disabled, unlike the default.
    package var plugins = PluginChoice()
    /// Whether admission webhooks and policies apply.
    package var hasDynamicAdmission: Bool = true
    /// The limits of the admission plugin `EventRateLimit`.
    package var eventLimits: [EventLimit] = []
    /// Where Pod Security counts its decisions.
    package var podSecurityMetrics: PodSecurityMetrics?

    package init(
        serviceAccountKey: ServiceAccountKey, verificationKeys: [ServiceAccountPublicKey] = [],
        issuer: String = "https://kubernetes.default.svc.cluster.local", audiences: [String] = [],
        network: ServiceNetwork = ServiceNetwork(),
        staticTokens: [String: UserInfo] = [:], isAnonymousAllowed: Bool = true
    ) {
        self.serviceAccountKey = serviceAccountKey
        self.verificationKeys = verificationKeys
        self.issuer = issuer
        self.audiences = audiences
        self.network = network
        self.staticTokens = staticTokens
        self.isAnonymousAllowed = isAnonymousAllowed
    }
}

extension PolicyConfiguration {
    package mutating func allowAnonymous(_ access: AnonymousAccess) {
        isAnonymousAllowed = access != .nowhere
        if case .paths(let paths) = access { anonymousPaths = paths } else { anonymousPaths = [] }
    }

    fileprivate var anonymous: AnonymousAccess {
        if !isAnonymousAllowed { return .nowhere }
        return anonymousPaths.isEmpty ? .everywhere : .paths(anonymousPaths)
    }
}

/// All policy of one cluster. A class, because a copy of a struct would retain each of its many parts.
package final class Policy: Sendable {
    package let access: AccessControl
    package let admission: AdmissionChain
    let hasDynamicAdmission: Bool
    /// The rules of each built-in kind for preparing, validating and deleting its objects.
    package let kinds: KindTable
    /// Answers TokenReviews, access reviews and TokenRequests.
    package let reviews: Reviews

    package init(_ configuration: PolicyConfiguration) {
        let tokens = TokenIssuer(
            key: configuration.serviceAccountKey, issuer: configuration.issuer,
            furtherIssuers: configuration.furtherIssuers, audiences: configuration.audiences,
            verificationKeys: configuration.verificationKeys, jwksURI: configuration.jwksURI,
            extendsTokens: configuration.extendsTokens)
        let authenticator = Authenticator(
            tokens: tokens, staticTokens: configuration.staticTokens, openIDTokens: configuration.outsideTokens,
            frontProxy: configuration.frontProxy, anonymous: configuration.anonymous)
        let authorizer = Authorizer(nodeRules: DefaultRoles.nodeRules, chain: configuration.authorizers)
        access = AccessControl(authenticator: authenticator, authorizer: authorizer)
        admission = AdmissionChain(
            authorizer: authorizer, notReadyTolerationSeconds: configuration.notReadyTolerationSeconds,
            unreachableTolerationSeconds: configuration.unreachableTolerationSeconds,
            podSecurity: configuration.podSecurity, podSecurityMetrics: configuration.podSecurityMetrics,
            choice: configuration.plugins, eventLimits: configuration.eventLimits)
        hasDynamicAdmission = configuration.hasDynamicAdmission
        kinds = KindTable(network: configuration.network)
        reviews = Reviews(access: access, tokens: tokens, tokenSecondsMax: configuration.tokenSecondsMax)
    }
}
