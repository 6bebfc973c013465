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

    /// Parses one issuer's entry. If it has errors, adds them to `issues` and returns nil.
    init?(
        _ tree: JSON, algorithms: Set<SignatureAlgorithm>, disallowed: [String], at path: FieldPath,
        _ issues: inout Issues
    ) {
        let before = issues.list.count
        let issuer = tree["issuer"] ?? [:]
        let here = path["issuer"]
        url = issuer[text: "url"]
        discoveryURL = issuer[text: "discoveryURL"]
        authority = issuer[text: "certificateAuthority"]
        audiences = issuer[list: "audiences"].compactMap(\.string)
        self.algorithms = algorithms
        source = tree
        if url.isEmpty { issues.required(here["url"]) } else { Self.check(url, at: here["url"], &issues) }
        if disallowed.contains(url) {
            issues.invalid(here["url"], .string(url), "URL must not overlap with disallowed issuers: \(disallowed)")
        }
        if !discoveryURL.isEmpty { Self.check(discoveryURL, at: here["discoveryURL"], &issues) }
        if !discoveryURL.isEmpty && Self.trimmed(url) == Self.trimmed(discoveryURL) {
            issues.invalid(here["discoveryURL"], .string(discoveryURL), "discoveryURL must be different from URL")
        }
        Self.checkAudiences(issuer, audiences, at: here, &issues)
        if !authority.isEmpty {
            do throws(PKIError) { _ = try TrustBundle(pem: authority) } catch {
                issues.invalid(here["certificateAuthority"], "<omitted>", error.description)
            }
        }
        if issuer.has("egressSelectorType") {
            issues.forbidden(here["egressSelectorType"], "this server has no egress selectors")
        }
        guard let claims = ClaimRules(tree, at: path, &issues), issues.list.count == before else { return nil }
        self.claims = claims
    }

    static func trimmed(_ url: String) -> Substring {
        var rest = url[...]
        while rest.hasSuffix("/") { rest.removeLast() }
        return rest
    }

    private static func check(_ url: String, at path: FieldPath, _ issues: inout Issues) {
        if !url.hasPrefix("https://") { issues.invalid(path, .string(url), "URL scheme must be https") }
        if url.dropFirst(8).prefix(while: { $0 != "/" }).contains("@") {
            issues.invalid(path, .string(url), "URL must not contain a username or password")
        }
        if url.contains("?") { issues.invalid(path, .string(url), "URL must not contain a query") }
        if url.contains("#") { issues.invalid(path, .string(url), "URL must not contain a fragment") }
    }

    private static func checkAudiences(
        _ issuer: JSON, _ audiences: [String], at path: FieldPath, _ issues: inout Issues
    ) {
        if audiences.isEmpty {
            issues.required(path["audiences"], "at least one \(path["audiences"].text) is required")
        }
        for (place, audience) in audiences.enumerated() {
            if audience.isEmpty { issues.required(path["audiences"][place]) }
            if audiences[..<place].contains(audience) {
                issues.duplicate(path["audiences"][place], .string(audience))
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

// Claims.
extension ClaimRules {
    private static let claimsEnvironment = CELEnvironment.kubernetes.declaring("claims", claims)
    private static let userEnvironment = CELEnvironment.kubernetes.declaring("user", user)

    init?(_ tree: JSON, at path: FieldPath, _ issues: inout Issues) {
        let mappings = tree["claimMappings"] ?? [:]
        let here = path["claimMappings"]
        guard
            let username = Self.source(
                mappings["username"] ?? [:], at: here["username"], isNeeded: true, hasPrefix: true, &issues)
        else { return nil }
        self.username = username
        groups = Self.source(
            mappings["groups"] ?? [:], at: here["groups"], isNeeded: false, hasPrefix: true, &issues)
        uid = Self.source(mappings["uid"] ?? [:], at: here["uid"], isNeeded: false, hasPrefix: false, &issues)
        readExtra(mappings[list: "extra"], at: here["extra"], &issues)
        readRules(tree[list: "claimValidationRules"], at: path["claimValidationRules"], &issues)
        for (place, rule) in tree[list: "userValidationRules"].enumerated() {
            let here = path["userValidationRules"][place]["expression"]
            guard !rule[text: "expression"].isEmpty else {
                issues.required(here)
                continue
            }
            let expression = Self.compile(rule[text: "expression"], Self.userEnvironment, [.bool], at: here, &issues)
            if let expression { userChecks.append(Check(expression: expression, message: rule[text: "message"])) }
        }
        checkEmail(at: here["username"]["expression"], &issues)
    }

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

    private static func source(
        _ tree: JSON, at path: FieldPath, isNeeded: Bool, hasPrefix: Bool, _ issues: inout Issues
    ) -> Source? {
        let claim = tree[text: "claim"]
        let text = tree[text: "expression"]
        switch (claim.isEmpty, text.isEmpty) {
        case (false, false): issues.invalid(path, "", "claim and expression can't both be set")
        case (true, true): if isNeeded { issues.required(path, "claim or expression is required") }
        case (true, false):
            if tree.has("prefix") {
                issues.invalid(path["prefix"], tree["prefix"], "may not be specified when expression is set")
            }
            return compile(text, at: path["expression"], &issues).map { .expression($0) }
        case (false, true):
            if hasPrefix && !tree.has("prefix") {
                issues.required(
                    path["prefix"],
                    "prefix is required when claim is set. It can be set to an empty string to disable prefixing")
            }
            return .claim(claim, prefix: tree[text: "prefix"])
        }
        return nil
    }

    private mutating func readExtra(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (place, mapping) in list.enumerated() {
            let key = mapping[text: "key"]
            let here = path[place]
            let domain = key.contains("/") ? String(key.prefix { $0 != "/" }) : ""
            if domain.isEmpty || !Names.dnsSubdomain(domain).isEmpty || key.hasSuffix("/") {
                issues.invalid(here["key"], .string(key), "must be a domain-prefixed path (such as \"acme.io/foo\")")
            }
            if key != key.lowercased() { issues.invalid(here["key"], .string(key), "must be lowercase") }
            if ["k8s.io", "kubernetes.io"].contains(where: { domain == $0 || domain.hasSuffix(".\($0)") }) {
                issues.invalid(
                    here["key"], .string(key),
                    "k8s.io, kubernetes.io and their subdomains are reserved for Kubernetes use")
            }
            if extra.contains(where: { $0.key == key }) { issues.duplicate(here["key"], .string(key)) }
            let text = mapping[text: "valueExpression"]
            if text.isEmpty { issues.required(here["valueExpression"]) }
            guard !text.isEmpty, let value = Self.compile(text, at: here["valueExpression"], &issues) else { continue }
            extra.append((key, value))
        }
    }

    private mutating func readRules(_ list: [JSON], at path: FieldPath, _ issues: inout Issues) {
        for (place, rule) in list.enumerated() {
            let (claim, text, message) = (rule[text: "claim"], rule[text: "expression"], rule[text: "message"])
            let here = path[place]
            switch (claim.isEmpty, text.isEmpty) {
            case (false, false): issues.invalid(here, .string(claim), "claim and expression can't both be set")
            case (true, true): issues.required(here, "claim or expression is required")
            case (false, true):
                if !message.isEmpty {
                    issues.invalid(here["message"], .string(message), "may not be specified when claim is set")
                }
                if required.contains(where: { $0.claim == claim }) { issues.duplicate(here["claim"], .string(claim)) }
                required.append((claim, rule[text: "requiredValue"]))
            case (true, false):
                if !rule[text: "requiredValue"].isEmpty {
                    issues.invalid(
                        here["requiredValue"], rule["requiredValue"], "may not be specified when expression is set")
                }
                let made = Self.compile(text, Self.claimsEnvironment, [.bool], at: here["expression"], &issues)
                if let made { claimChecks.append(Check(expression: made, message: message)) }
            }
        }
    }

    /// Requires a check of `email_verified` if the username expression uses `email`. Otherwise users could choose their
    /// names through unverified addresses.
    private func checkEmail(at path: FieldPath, _ issues: inout Issues) {
        guard case .expression(let name) = username, Self.fields(name).contains("email") else { return }
        let others = [name] + extra.map(\.value) + claimChecks.map(\.expression)
        if others.contains(where: { Self.fields($0).contains("email_verified") }) { return }
        issues.invalid(
            path, .string(name.text),
            "claims.email_verified must be used in claimMappings.username.expression or "
                + "claimMappings.extra[*].valueExpression or claimValidationRules[*].expression when claims.email is "
                + "used in claimMappings.username.expression")
    }

    private static func fields(_ expression: Expression) -> Set<String> {
        do { return try CELEnvironment.fields(of: "claims", in: expression.text) } catch { return [] }
    }
}
