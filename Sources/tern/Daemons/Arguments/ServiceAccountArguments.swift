// The flags of `tern master` for tokens of service accounts. Names and meaning are kube-apiserver's. Clouds and other
// services that accept these tokens need an issuer that they can reach.
import ArgumentParser
import FoundationEssentials
import MasterSetup
import NetPKI
import Program
import System

struct ServiceAccountArguments: ParsableArguments {
    @Option(
        help: """
            The issuer of service-account tokens; may be repeated. The first issues new tokens; tokens from any listed \
            issuer or the default issuer are accepted. Must be the same on every master. [default: \
            https://kubernetes.default.svc.<cluster-domain>]
            """)
    var serviceAccountIssuer: [String] = []
    @Option(help: "The audiences of the API, comma-separated. [default: the issuers]")
    var apiAudiences = ""
    @Option(help: "The https URL of the public keys (JWKS), if they are not served under the issuer URL.")
    var serviceAccountJwksUri: String?
    @Option(
        help: "Whether tokens of pods are valid for a year, for clients that read the file only once: true or false.")
    var serviceAccountExtendTokenExpiration = true
    @Option(help: "The longest validity of a requested token, at least 1h. [default: no limit]")
    var serviceAccountMaxTokenExpiration: TimeLength?
    @Option(help: "A file with RSA or ECDSA keys (PEM) whose tokens are also accepted; may be repeated.")
    var serviceAccountKeyFile: [String] = []

    private var issuers: [String] {
        serviceAccountIssuer.flatMap { $0.split(separator: ",").map(String.init) }
    }

    func validate() throws {
        if let limit = serviceAccountMaxTokenExpiration, limit.seconds < 3600 {
            throw ValidationError("--service-account-max-token-expiration must be at least 1h")
        }
        for issuer in issuers where issuer.contains(":") && URL(string: issuer) == nil {
            throw ValidationError("--service-account-issuer contained a ':' but was not a valid URL: \(issuer)")
        }
        guard Set(issuers).count == issuers.count else {
            throw ValidationError("--service-account-issuer names an issuer twice")
        }
        if let uri = serviceAccountJwksUri, URL(string: uri)?.scheme != "https" {
            throw ValidationError("--service-account-jwks-uri requires https scheme, parsed as: \(uri)")
        }
    }

    /// The cluster's own token issuers. An external (OIDC) issuer must not use any of these names.
    func ownIssuers(domain: String) -> [String] {
        var settings = ServiceAccountSettings()
        settings.issuers = issuers
        // The added name is the issuer of legacy tokens, which are stored in Secrets.
        return settings.acceptedIssuers(domain: domain) + ["kubernetes/serviceaccount"]
    }

    func settings() throws -> ServiceAccountSettings {
        var settings = ServiceAccountSettings()
        settings.issuers = issuers
        settings.audiences = apiAudiences.split(separator: ",").map { String($0.filter { $0 != " " }) }
        if let limit = serviceAccountMaxTokenExpiration { settings.tokenSecondsMax = Int64(limit.seconds) }
        settings.jwksURI = serviceAccountJwksUri
        settings.extendsTokens = serviceAccountExtendTokenExpiration
        for path in serviceAccountKeyFile {
            do { settings.keys += try ServiceAccountPublicKey.all(pem: try SavedText.read(path)) } catch {
                throw ValidationError("--service-account-key-file \(path): \(error)")
            }
        }
        return settings
    }
}
