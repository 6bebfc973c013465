// The flags of `tern master` for access to the API: authentication, front proxies, priority and fairness.
// Names and meaning are kube-apiserver's. Files are read once, at the start; only the authentication file is read again
// when it changes.
import Access
import ArgumentParser
import Logging
import Machine
import Master
import MasterSetup
import NetPKI
import System

struct AccessArguments: ParsableArguments {
    @OptionGroup var authorization: AuthorizationArguments
    @Option(help: "An AuthenticationConfiguration as kube-apiserver reads it: outside token issuers, anonymous access.")
    var authenticationConfig: String?
    @Option(help: "Whether requests without credentials are answered. [default: true]")
    var anonymousAuth: Bool?
    @Option(help: "The URL of an OpenID Connect issuer whose tokens are accepted.")
    var oidcIssuerUrl: String?
    @Option(help: "The audience that the issuer's tokens must have.")
    var oidcClientId: String?
    @Option(help: "The claim that is the user's name.")
    var oidcUsernameClaim = "sub"
    @Option(help: "A prefix for user names; - for none. [default: the issuer's URL and #, but nothing for email]")
    var oidcUsernamePrefix = ""
    @Option(help: "The claim with the user's groups.")
    var oidcGroupsClaim = ""
    @Option(help: "A prefix for group names.")
    var oidcGroupsPrefix = ""
    @Option(help: "A claim that tokens must have, as key=value; may be repeated.")
    var oidcRequiredClaim: [String] = []
    @Option(help: "CA file for verifying the issuer's certificate. [default: the machine's]")
    var oidcCaFile: String?
    @Option(help: "Signature algorithms of the issuer's tokens, comma-separated.")
    var oidcSigningAlgs = "RS256"
    @Option(help: "CA file for verifying front proxy certificates. [default: the cluster's front-proxy-ca]")
    var requestheaderClientCaFile: String?
    @Option(help: "Common names of front proxies' certificates; empty: all.")
    var requestheaderAllowedNames = "front-proxy-client"
    @Option(help: "Headers in which a front proxy names the user.")
    var requestheaderUsernameHeaders = "X-Remote-User"
    @Option(help: "Headers in which a front proxy gives the user's UID.")
    var requestheaderUidHeaders = "X-Remote-Uid"
    @Option(help: "Headers in which a front proxy names the user's groups.")
    var requestheaderGroupHeaders = "X-Remote-Group"
    @Option(help: "Prefixes of the headers in which a front proxy sends extra attributes of the user.")
    var requestheaderExtraHeadersPrefix = "X-Remote-Extra-"

    @Option(help: "Whether FlowSchemas and PriorityLevelConfigurations control request queuing.")
    var enablePriorityAndFairness = true
    @Option(
        help: "The limit of concurrent reads. With priority and fairness, the two limits are summed into one total.")
    var maxRequestsInflight = 4000
    @Option(help: "The limit of concurrent writes.")
    var maxMutatingRequestsInflight = 2000

    func validate() throws {
        for (flag, value) in [
            ("--max-requests-inflight", maxRequestsInflight),
            ("--max-mutating-requests-inflight", maxMutatingRequestsInflight)
        ] where value < 1 { throw ValidationError("\(flag) must be at least 1") }
        if authenticationConfig != nil && (oidcIssuerUrl != nil || oidcClientId != nil) {
            throw ValidationError("--authentication-config and the --oidc-... flags cannot be used together")
        }
        if (oidcIssuerUrl == nil) != (oidcClientId == nil) {
            throw ValidationError("--oidc-issuer-url and --oidc-client-id must be set together")
        }
    }

    /// The access settings from the flags. `issuers` are the cluster's own token issuers.
    func settings(issuers: [String]) throws -> AccessSettings {
        var settings = AccessSettings()
        settings.authentication = try authentication(ownIssuers: issuers)
        if settings.authentication.anonymous != nil && anonymousAuth != nil {
            throw ValidationError("--anonymous-auth cannot be set when --authentication-config says it")
        }
        // The cases name the paths on which requests without credentials are accepted.
        settings.anonymous = settings.authentication.anonymous ?? (anonymousAuth == false ? .nowhere : .everywhere)
        try authorization.apply(to: &settings)
        settings.frontProxy = frontProxy
        settings.frontProxyAuthority = try requestheaderClientCaFile.map { try SavedText.read($0) }

        settings.outboundProxy = .fromEnvironment
        settings.isFair = enablePriorityAndFairness
        settings.readsMax = maxRequestsInflight
        settings.writesMax = maxMutatingRequestsInflight
        return settings
    }

    private func splitList(_ text: String) -> [String] {
        text.split(separator: ",").map { String($0.filter { $0 != " " }) }.filter { !$0.isEmpty }
    }

    /// Reads `--authentication-config`, or else the `--oidc-...` flags. An external issuer must not have the name of
    /// one of the cluster's own `issuers`.
    private func authentication(ownIssuers issuers: [String]) throws -> AuthenticationSettings {
        if let path = authenticationConfig { return try Self.readAuthentication(path, ownIssuers: issuers) }
        guard let oidcIssuerUrl, let oidcClientId else { return AuthenticationSettings() }
        var flags = OpenIDFlags()
        flags.issuerURL = oidcIssuerUrl
        flags.clientID = oidcClientId
        flags.usernameClaim = oidcUsernameClaim
        flags.usernamePrefix = oidcUsernamePrefix
        flags.groupsClaim = oidcGroupsClaim
        flags.groupsPrefix = oidcGroupsPrefix
        flags.requiredClaims = oidcRequiredClaim
        flags.authority = try oidcCaFile.map { try SavedText.read($0) } ?? ""
        flags.algorithms = splitList(oidcSigningAlgs)
        do { return try AuthenticationSettings(flags: flags, disallowed: issuers) } catch {
            throw ValidationError("\(error)")
        }
    }

    private static func readAuthentication(
        _ path: String, ownIssuers issuers: [String]
    ) throws -> AuthenticationSettings {
        do {
            return try AuthenticationSettings(
                file: try ConfigurationFile.read(path), disallowed: issuers)
        } catch {
            throw ValidationError("--authentication-config \(path): \(error)")
        }
    }

    private var frontProxy: FrontProxySettings {
        var settings = FrontProxySettings()
        settings.allowedNames = splitList(requestheaderAllowedNames)
        settings.userHeaders = splitList(requestheaderUsernameHeaders)
        settings.uidHeaders = splitList(requestheaderUidHeaders)
        settings.groupHeaders = splitList(requestheaderGroupHeaders)
        settings.extraPrefixes = splitList(requestheaderExtraHeadersPrefix)
        return settings
    }

    /// Checks the authentication and authorization files once a minute, and applies changes. An invalid file is logged
    /// and ignored.
    func watchConfigFiles(_ master: MasterNode, issuers: [String], _ logger: Logger) {
        authorization.watchConfigFiles(master, logger)
        guard let path = authenticationConfig else { return }
        ConfigurationFile.watch([path], holding: "token issuers", logger) {
            master.replaceIssuers(try Self.readAuthentication(path, ownIssuers: issuers).issuers)
        }
    }
}
