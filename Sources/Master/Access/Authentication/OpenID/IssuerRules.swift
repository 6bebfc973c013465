// The settings of an external token issuer (OpenID Connect): an entry of `jwt` in kube-apiserver's
// AuthenticationConfiguration, or the equivalent `--oidc-...` flags. No I/O.
import API
import CEL
import NetPKI
import Objects

package struct IssuerRules: Sendable {
    let url: String
    /// The URL of the issuer's metadata, if it is not below `url`.
    let discoveryURL: String
    /// The CA certificates in PEM; empty means the system's trust store.
    let authority: String
    let audiences: [String]
    let algorithms: Set<SignatureAlgorithm>
    let claims: ClaimRules

    /// The issuer's entry as it was written. When the settings are reloaded, an issuer with an equal entry is kept.
    let source: JSON

    /// Parses one issuer's entry. If it has errors, adds them to `issues` and returns nil. `disallowed` holds
    /// the issuer URLs of the cluster itself.
    init?(
        _ json: JSON, algorithms: Set<SignatureAlgorithm>, disallowed: [String], at path: FieldPath,
        _ issues: inout Issues
    ) {
        let issueCountBefore = issues.list.count
        let issuer = json["issuer"] ?? [:]
        let fieldPath = path["issuer"]
        url = issuer[text: "url"]
        discoveryURL = issuer[text: "discoveryURL"]
        authority = issuer[text: "certificateAuthority"]
        audiences = issuer[list: "audiences"].compactMap(\.string)
        self.algorithms = algorithms
        source = json
        if url.isEmpty {
            issues.required(fieldPath["url"])
        } else {
            Self.validateURL(url, at: fieldPath["url"], &issues)
        }
        if disallowed.contains(url) {
            issues.invalid(
                fieldPath["url"], .string(url), "URL must not overlap with disallowed issuers: \(disallowed)")
        }
        if !discoveryURL.isEmpty { Self.validateURL(discoveryURL, at: fieldPath["discoveryURL"], &issues) }
        if !discoveryURL.isEmpty && Self.withoutTrailingSlashes(url) == Self.withoutTrailingSlashes(discoveryURL) {
            issues.invalid(fieldPath["discoveryURL"], .string(discoveryURL), "discoveryURL must be different from URL")
        }
        Self.validateAudiences(issuer, audiences, at: fieldPath, &issues)
        if !authority.isEmpty {
            do throws(PKIError) { _ = try TrustBundle(pem: authority) } catch {
                issues.invalid(fieldPath["certificateAuthority"], "<omitted>", error.description)
            }
        }
        if issuer.has("egressSelectorType") {
            issues.forbidden(fieldPath["egressSelectorType"], "this server has no egress selectors")
        }
        guard let claims = ClaimRules(json, at: path, &issues), issues.list.count == issueCountBefore else {
            return nil
        }
        self.claims = claims
    }

    static func withoutTrailingSlashes(_ url: String) -> Substring {
        var rest = url[...]
        while rest.hasSuffix("/") { rest.removeLast() }
        return rest
    }

    private static func validateURL(_ url: String, at path: FieldPath, _ issues: inout Issues) {
        if !url.hasPrefix("https://") { issues.invalid(path, .string(url), "URL scheme must be https") }
        if url.dropFirst("https://".count).prefix(while: { $0 != "/" }).contains("@") {
            issues.invalid(path, .string(url), "URL must not contain a username or password")
        }
        if url.contains("?") { issues.invalid(path, .string(url), "URL must not contain a query") }
        if url.contains("#") { issues.invalid(path, .string(url), "URL must not contain a fragment") }
    }

    private static func validateAudiences(
        _ issuer: JSON, _ audiences: [String], at path: FieldPath, _ issues: inout Issues
    ) {
        if audiences.isEmpty {
            issues.required(path["audiences"], "at least one \(path["audiences"].text) is required")
        }
        for (index, audience) in audiences.enumerated() {
            if audience.isEmpty { issues.required(path["audiences"][index]) }
            if audiences[..<index].contains(audience) {
                issues.duplicate(path["audiences"][index], .string(audience))
            }
        }
        let policy = issuer[text: "audienceMatchPolicy"]
        if audiences.count > 1 && policy != "MatchAny" {
            issues.invalid(
                path["audienceMatchPolicy"], .string(policy),
                "audienceMatchPolicy must be MatchAny for multiple audiences")
        } else if !["", "MatchAny"].contains(policy) {
            issues.invalid(
                path["audienceMatchPolicy"], .string(policy),
                "audienceMatchPolicy must be empty or MatchAny for single audience")
        }
    }
}

// Parsing an issuer's claim mappings and validation rules.
extension ClaimRules {
    private static let claimsEnvironment = CELEnvironment.kubernetes.declaring("claims", claimsSchema)
    private static let userEnvironment = CELEnvironment.kubernetes.declaring("user", userSchema)

    init?(_ json: JSON, at path: FieldPath, _ issues: inout Issues) {
        let mappings = json["claimMappings"] ?? [:]
        let fieldPath = path["claimMappings"]
        guard
            let username = Self.parseSource(
                mappings["username"] ?? [:], at: fieldPath["username"], isRequired: true, requiresPrefix: true, &issues)
        else { return nil }
        self.username = username
        groups = Self.parseSource(
            mappings["groups"] ?? [:], at: fieldPath["groups"], isRequired: false, requiresPrefix: true, &issues)
        uid = Self.parseSource(
            mappings["uid"] ?? [:], at: fieldPath["uid"], isRequired: false, requiresPrefix: false, &issues)
        readExtra(mappings[list: "extra"], at: fieldPath["extra"], &issues)
        readClaimValidationRules(json[list: "claimValidationRules"], at: path["claimValidationRules"], &issues)
        for (index, rule) in json[list: "userValidationRules"].enumerated() {
            let fieldPath = path["userValidationRules"][index]["expression"]
            guard !rule[text: "expression"].isEmpty else {
                issues.required(fieldPath)
                continue
            }
            let expression = Self.compile(
                rule[text: "expression"], Self.userEnvironment, [.bool], at: fieldPath, &issues)
            if let expression { userChecks.append(Check(expression: expression, message: rule[text: "message"])) }
        }
        validateEmailVerified(at: fieldPath["username"]["expression"], &issues)
    }

    /// Compiles an expression, or adds an issue and returns nil. `types` are the allowed result types; empty allows
    /// any.
    private static func compile(
        _ text: String, _ environment: CELEnvironment = claimsEnvironment, _ types: [CELType] = [], at path: FieldPath,
        _ issues: inout Issues
    ) -> Expression? {
        do throws(CELCompileError) {
            return Expression(text: text, program: try environment.compile(text, returning: types))
        } catch {
            issues.invalid(path, .string(text), error.detail)
            return nil
        }
    }

    /// Parses a mapping with either `claim` or `expression`. With `requiresPrefix`, a `claim` needs a `prefix` too.
    private static func parseSource(
        _ json: JSON, at path: FieldPath, isRequired: Bool, requiresPrefix: Bool, _ issues: inout Issues
    ) -> Source? {
        let claim = json[text: "claim"]
        let text = json[text: "expression"]
        switch (claim.isEmpty, text.isEmpty) {
        case (false, false): issues.invalid(path, "", "claim and expression can't both be set")
        case (true, true): if isRequired { issues.required(path, "claim or expression is required") }
        case (true, false):
            if json.has("prefix") {
                issues.invalid(path["prefix"], json["prefix"], "may not be specified when expression is set")
            }
            return compile(text, at: path["expression"], &issues).map { .expression($0) }
        case (false, true):
            if requiresPrefix && !json.has("prefix") {
                issues.required(
                    path["prefix"],
                    "prefix is required when claim is set. It can be set to an empty string to disable prefixing")
            }
            return .claim(claim, prefix: json[text: "prefix"])
        }
        return nil
    }

    private mutating func readExtra(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (index, mapping) in list.enumerated() {
            let key = mapping[text: "key"]
            let fieldPath = path[index]
            let domain = key.contains("/") ? String(key.prefix { $0 != "/" }) : ""
            // `Names.dnsSubdomain` returns the problems of a name, so an empty result means valid.
            if domain.isEmpty || !Names.dnsSubdomain(domain).isEmpty || key.hasSuffix("/") {
                issues.invalid(
                    fieldPath["key"], .string(key), "must be a domain-prefixed path (such as \"acme.io/foo\")")
            }
            if key != key.lowercased() { issues.invalid(fieldPath["key"], .string(key), "must be lowercase") }
            if ["k8s.io", "kubernetes.io"].contains(where: { domain == $0 || domain.hasSuffix(".\($0)") }) {
                issues.invalid(
                    fieldPath["key"], .string(key),
                    "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use")
            }
            if extra.contains(where: { $0.key == key }) { issues.duplicate(fieldPath["key"], .string(key)) }
            let text = mapping[text: "valueExpression"]
            if text.isEmpty { issues.required(fieldPath["valueExpression"]) }
            guard !text.isEmpty, let value = Self.compile(text, at: fieldPath["valueExpression"], &issues) else {
                continue
            }
            extra.append((key, value))
        }
    }

    private mutating func readClaimValidationRules(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (index, rule) in list.enumerated() {
            let (claim, text, message) = (rule[text: "claim"], rule[text: "expression"], rule[text: "message"])
            let fieldPath = path[index]
            switch (claim.isEmpty, text.isEmpty) {
            case (false, false): issues.invalid(fieldPath, .string(claim), "claim and expression can't both be set")
            case (true, true): issues.required(fieldPath, "claim or expression is required")
            case (false, true):
                if !message.isEmpty {
                    issues.invalid(fieldPath["message"], .string(message), "may not be specified when claim is set")
                }
                if requiredClaims.contains(where: { $0.claim == claim }) {
                    issues.duplicate(fieldPath["claim"], .string(claim))
                }
                requiredClaims.append((claim, rule[text: "requiredValue"]))
            case (true, false):
                if !rule[text: "requiredValue"].isEmpty {
                    issues.invalid(
                        fieldPath["requiredValue"], rule["requiredValue"], "may not be specified when expression is set"
                    )
                }
                let compiled = Self.compile(text, Self.claimsEnvironment, [.bool], at: fieldPath["expression"], &issues)
                if let compiled { claimChecks.append(Check(expression: compiled, message: message)) }
            }
        }
    }

    /// Requires a check of `email_verified` if the username expression uses `email`. Otherwise users could choose their
    /// names through unverified addresses.
    private func validateEmailVerified(at path: FieldPath, _ issues: inout Issues) {
        guard case .expression(let name) = username, Self.referencedClaims(name).contains("email") else { return }
        let candidates = [name] + extra.map(\.value) + claimChecks.map(\.expression)
        if candidates.contains(where: { Self.referencedClaims($0).contains("email_verified") }) { return }
        issues.invalid(
            path, .string(name.text),
            "claims.email_verified must be used in claimMappings.username.expression or "
                + "claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is "
                + "used in claimMappings.username.expression")
    }

    private static func referencedClaims(_ expression: Expression) -> Set<String> {
        do { return try CELEnvironment.fields(of: "claims", in: expression.text) } catch { return [] }
    }
}
