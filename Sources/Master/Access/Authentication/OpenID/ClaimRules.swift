// Maps the claims of an OpenID Connect token to a user, with one issuer's precompiled mappings and validation rules.
// Error messages match kube-apiserver's, and appear in TokenReviews. No I/O.
import API
import CEL
import Objects

struct ClaimRules: Sendable {
    /// An expression with its text.
    struct Expression: Sendable {
        let text: String
        let program: CELProgram
    }

    enum Source: Sendable {
        case claim(String, prefix: String)
        case expression(Expression)
    }

    struct Check: Sendable {
        let expression: Expression
        let message: String
    }

    var username: Source
    var groups: Source?
    var uid: Source?
    var extra: [(key: String, value: Expression)] = []
    /// Claims that must have a certain value.
    var required: [(claim: String, value: String)] = []
    var claimChecks: [Check] = []
    var userChecks: [Check] = []

    static let claims = CELSchema.map(.dynamic)
    static let user = CELSchema.object(
        "kubernetes.UserInfo",
        [
            CELSchema.Property(name: "username", schema: .string), CELSchema.Property(name: "uid", schema: .string),
            CELSchema.Property(name: "groups", schema: .list(.string)),
            CELSchema.Property(name: "extra", schema: .map(.list(.string)))
        ])

    func user(_ claims: JSON) throws(TokenRefusal) -> UserInfo {
        var user = UserInfo(name: try name(claims))
        if let groups { user.groups = try texts(groups, claims, "groups", title: "group") }
        if let uid { user.uid = try text(uid, claims, "uid") }
        if let id = claims["jti"]?.string, !id.isEmpty {
            user.extra["authentication.kubernetes.io/credential-id"] = ["JTI=\(id)"]
        }
        for (key, value) in extra {
            let found = try Self.list(try run(value, claims, "extra"), "extra")
            if !found.isEmpty { user.extra[key] = found }
        }
        for (claim, value) in required {
            guard let found = claims[claim] else {
                throw TokenRefusal(text: "oidc: required claim \(claim) not present in ID token")
            }
            guard found.string == value else {
                throw TokenRefusal(
                    text: "oidc: required claim \(claim) value does not match. Got = \(found.string ?? found.text), "
                        + "want = \(value)")
            }
        }
        try check(claimChecks, ["claims": .data(claims, Self.claims)], "claim validation expression")
        try check(userChecks, ["user": .data(Self.tree(user), Self.user)], "user info validation rule")
        return user
    }

    private func name(_ claims: JSON) throws(TokenRefusal) -> String {
        let name = try text(username, claims, "username")
        guard case .claim(let claim, _) = username else {
            if name.isEmpty { throw TokenRefusal(text: "oidc: empty username via CEL expression is not allowed") }
            return name
        }
        if claim == "email", let isVerified = claims["email_verified"], isVerified != true {
            throw TokenRefusal(text: "oidc: email not verified")
        }
        return name
    }

    /// The user as CEL expressions see it. All fields of Kubernetes' type are present, even if they are empty.
    private static func tree(_ user: UserInfo) -> JSON {
        var tree = user.tree
        for (member, empty) in [("uid", JSON.string("")), ("groups", .array([])), ("extra", [:])]
        where tree[member] == nil { tree[member] = empty }
        return tree
    }
}

// Values.
extension ClaimRules {
    private func text(_ source: Source, _ claims: JSON, _ title: String) throws(TokenRefusal) -> String {
        switch source {
        case .claim(let claim, let prefix):
            guard let value = claims[claim] else {
                throw TokenRefusal(text: "oidc: parse \(title) claims \(Go.quote(claim)): claim not present")
            }
            guard let text = value.string else {
                throw TokenRefusal(text: "oidc: parse \(title) claims \(Go.quote(claim)): the claim is not a string")
            }
            return prefix + text
        case .expression(let expression):
            guard let text = try run(expression, claims, title).string else {
                throw TokenRefusal(
                    text: "oidc: error evaluating \(title) claim expression: \(title) claim expression must return a "
                        + "string")
            }
            return text
        }
    }

    private func texts(
        _ source: Source, _ claims: JSON, _ member: String, title: String
    ) throws(TokenRefusal) -> [String] {
        switch source {
        case .claim(let claim, let prefix):
            guard let value = claims[claim] else { return [] }
            if let one = value.string { return [prefix + one] }
            guard case .array(let elements) = value, elements.allSatisfy({ $0.string != nil }) else {
                throw TokenRefusal(
                    text: "oidc: parse \(member) claim \(Go.quote(claim)): the claim is no list of strings")
            }
            return elements.compactMap(\.string).map { prefix + $0 }
        case .expression(let expression): return try Self.list(try run(expression, claims, title), title)
        }
    }

    /// A claim expression's result as a list of strings. Empty strings and null count as no value.
    private static func list(_ value: JSON, _ title: String) throws(TokenRefusal) -> [String] {
        switch value {
        case .null: return []
        case .string(let text): return text.isEmpty ? [] : [text]
        case .array(let elements) where elements.allSatisfy({ $0.string != nil }):
            return elements.compactMap(\.string).filter { !$0.isEmpty }
        default:
            throw TokenRefusal(
                text: "oidc: error evaluating \(title) claim expression: expression must return a string or a list of "
                    + "strings")
        }
    }

    private func run(_ expression: Expression, _ claims: JSON, _ title: String) throws(TokenRefusal) -> JSON {
        do throws(CELFailure) {
            switch expression.program.evaluate(["claims": .data(claims, Self.claims)]).result {
            case .success(let value): return try value.json()
            case .failure(let failure): throw failure
            }
        } catch {
            throw TokenRefusal(text: "oidc: error evaluating \(title) claim expression: \(error.message)")
        }
    }

    private func check(
        _ checks: [Check], _ variables: [String: CELBinding], _ title: String
    ) throws(TokenRefusal) {
        for check in checks {
            switch check.expression.program.evaluate(variables).result {
            case .success(.bool(true)): continue
            case .success:
                let reason = check.message.isEmpty ? "" : ": \(check.message)"
                throw TokenRefusal(
                    text: "oidc: error evaluating \(title): validation expression '\(check.expression.text)' "
                        + "failed\(reason)")
            case .failure(let failure):
                throw TokenRefusal(text: "oidc: error evaluating \(title): \(failure.message)")
            }
        }
    }
}

/// The reason why a token with a valid signature is not accepted.
struct TokenRefusal: Error {
    var text: String
}
