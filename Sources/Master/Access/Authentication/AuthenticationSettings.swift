// Authentication settings: external token issuers (OpenID Connect), and anonymous requests. The file has the format of
// kube-apiserver's `AuthenticationConfiguration`.
import API
import NetPKI
import Objects

/// The paths that may be requested without credentials.
package enum AnonymousAccess: Sendable, Equatable {
    case everywhere
    case nowhere
    case paths(Set<String>)

    func allows(_ path: String) -> Bool {
        switch self {
        case .everywhere: true
        case .nowhere: false
        case .paths(let paths): paths.contains(path)
        }
    }
}

package struct AuthenticationSettings: Sendable {
    package typealias Problem = SettingsProblem

    package var issuers: [IssuerRules] = []
    /// The settings for anonymous requests; nil if the file has none, and the flag decides.
    package var anonymous: AnonymousAccess?

    package init() {}

    private static let issuersMax = 64

    /// Reads the content of `--authentication-config`. `disallowed` contains the issuers of the cluster itself.
    package init(file: JSON, disallowed: [String]) throws(Problem) {
        let versions = ["v1", "v1beta1", "v1alpha1"].map { "apiserver.config.k8s.io/\($0)" }
        guard file.kind == "AuthenticationConfiguration", versions.contains(file.apiVersion) else {
            throw Problem("must be an AuthenticationConfiguration of apiserver.config.k8s.io/v1")
        }
        var issues = Issues()
        // Reports unknown fields and values of the wrong type.
        FileShape.authentication.check(file, at: .root, refusesUnknown: true, &issues)
        let entries = file[list: "jwt"]
        if entries.count > Self.issuersMax { issues.tooMany("jwt", count: entries.count, max: Self.issuersMax) }
        for (index, entry) in entries.prefix(Self.issuersMax).enumerated() {
            let path = FieldPath("jwt")[index]
            let rules = IssuerRules(
                entry, algorithms: Set(SignatureAlgorithm.allCases), disallowed: disallowed, at: path, &issues)
            guard let rules else { continue }
            let issuerPath = path["issuer"]
            if issuers.contains(where: { $0.url == rules.url }) {
                issues.duplicate(issuerPath["url"], .string(rules.url))
            }
            if !rules.discoveryURL.isEmpty, issuers.contains(where: { $0.discoveryURL == rules.discoveryURL }) {
                issues.duplicate(issuerPath["discoveryURL"], .string(rules.discoveryURL))
            }
            issuers.append(rules)
        }
        readAnonymous(file["anonymous"], &issues)
        if !issues.isEmpty { throw Problem(issues) }
    }

    private mutating func readAnonymous(_ json: JSON?, _ issues: inout Issues) {
        guard let json, !json.isNull else { return }
        let paths = json[list: "conditions"].compactMap { $0["path"]?.string }
        if json["enabled"] != true {
            anonymous = .nowhere
            if !paths.isEmpty {
                issues.invalid(
                    "anonymous.conditions", json["conditions"],
                    "enabled should be set to true when conditions are defined")
            }
        } else {
            anonymous = paths.isEmpty ? .everywhere : .paths(Set(paths))
        }
    }
}

/// The `--oidc-...` flags of kube-apiserver.
package struct OpenIDFlags: Sendable {
    package var issuerURL = ""
    package var clientID = ""
    package var usernameClaim = "sub"
    package var usernamePrefix = ""
    package var groupsClaim = ""
    package var groupsPrefix = ""
    /// The claims that tokens must have, as `key=value`.
    package var requiredClaims: [String] = []
    /// The CA certificates in PEM; empty means the system's trust store.
    package var authority = ""
    package var algorithms: [String] = []

    package init() {}
}

extension AuthenticationSettings {
    /// Settings with one issuer, given by flags.
    package init(flags: OpenIDFlags, disallowed: [String]) throws(Problem) {
        guard !flags.issuerURL.isEmpty, !flags.clientID.isEmpty else {
            throw Problem("--oidc-issuer-url and --oidc-client-id must be set together")
        }
        var algorithms: Set<SignatureAlgorithm> = []
        for name in flags.algorithms.isEmpty ? ["RS256"] : flags.algorithms {
            guard let algorithm = SignatureAlgorithm(rawValue: name) else {
                throw Problem("--oidc-signing-algs: unsupported signing alg: \(Go.quote(name))")
            }
            algorithms.insert(algorithm)
        }
        var rules: [JSON] = []
        for claim in flags.requiredClaims {
            guard let equalsSign = claim.firstIndex(of: "="), equalsSign != claim.startIndex else {
                throw Problem("--oidc-required-claim: \(Go.quote(claim)) is not key=value")
            }
            rules.append([
                "claim": .string(String(claim[..<equalsSign])),
                "requiredValue": .string(String(claim[claim.index(after: equalsSign)...]))
            ])
        }
        // As in kube-apiserver, `-` means no prefix, and the default is `<issuer>#` except for the claim `email`.
        var prefix = flags.usernamePrefix == "-" ? "" : flags.usernamePrefix
        if flags.usernamePrefix.isEmpty && flags.usernameClaim != "email" { prefix = flags.issuerURL + "#" }
        var mappings: JSON = ["username": ["claim": .string(flags.usernameClaim), "prefix": .string(prefix)]]
        if !flags.groupsClaim.isEmpty {
            mappings["groups"] = ["claim": .string(flags.groupsClaim), "prefix": .string(flags.groupsPrefix)]
        }
        let json: JSON = [
            "issuer": [
                "url": .string(flags.issuerURL), "audiences": [.string(flags.clientID)],
                "certificateAuthority": .string(flags.authority)
            ],
            "claimValidationRules": .array(rules), "claimMappings": mappings
        ]
        var issues = Issues()
        let issuer = IssuerRules(json, algorithms: algorithms, disallowed: disallowed, at: "oidc", &issues)
        guard let issuer else { throw Problem(issues) }
        issuers = [issuer]
    }
}
