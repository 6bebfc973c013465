// The settings of a master for tokens of service accounts. Clouds and other services that trust these tokens need an
// issuer that they can reach.
import APIServer
import Identity
import NetPKI
import Operations

package struct ServiceAccountSettings: Sendable {
    /// The issuers of service account tokens, of which the first issues new ones; empty for the cluster's default.
    package var issuers: [String] = []
    /// The audiences of the API; if empty, the issuers are used.
    package var audiences: [String] = []
    /// The URL at which relying parties find the public keys; nil for the default below the issuer.
    package var jwksURI: String?
    /// Whether the service account tokens of pods are valid for a year, for clients that read the token file only once.
    package var extendsTokens = true
    /// The longest validity that a TokenRequest gets.
    package var tokenSecondsMax: Int64 = .max
    /// Additional keys whose tokens are accepted.
    package var keys: [ServiceAccountPublicKey] = []

    package init() {}

    /// The default issuer of service account tokens.
    package static func defaultIssuer(domain: String) -> String { "https://kubernetes.default.svc.\(domain)" }

    /// The accepted issuers; the first one signs. The default issuer stays accepted, because pods keep using their
    /// tokens for an hour after the operator changes the issuer.
    package func acceptedIssuers(domain: String) -> [String] {
        let clusterIssuer = Self.defaultIssuer(domain: domain)
        return issuers.contains(clusterIssuer) ? issuers : issuers + [clusterIssuer]
    }

    /// The API server's policy configuration with the settings for service account tokens filled in.
    package func policies(_ identity: ClusterIdentity, domain: String) -> PolicyConfiguration {
        let acceptedIssuers = acceptedIssuers(domain: domain)
        var policies = PolicyConfiguration(
            serviceAccountKey: identity.serviceAccountKey, verificationKeys: identity.tokenKeys + keys,
            issuer: acceptedIssuers[0], audiences: audiences)
        policies.furtherIssuers = Array(acceptedIssuers.dropFirst())
        policies.jwksURI = jwksURI
        policies.tokenSecondsMax = tokenSecondsMax
        policies.extendsTokens = extendsTokens
        return policies
    }

    /// Adds these settings to those that joining masters inherit.
    func export(_ settings: inout ClusterSettings) {
        settings.serviceAccountIssuer = issuers.joined(separator: ",")
        settings.apiAudiences = audiences.joined(separator: ",")
        settings.jwksURI = jwksURI ?? ""
        settings.extendsTokens = "\(extendsTokens)"
    }
}
