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

    /// The origin of a field of the user: a claim with a prefix, or a CEL expression over the claims.
    enum Source: Sendable {
        case claim(String, prefix: String)
        case expression(Expression)
    }

    /// A validation rule: an expression that must be true, and the message if it is not.
    struct Check: Sendable {
        let expression: Expression
        let message: String
    }

    var username: Source
    var groups: Source?
    var uid: Source?
    var extra: [(key: String, value: Expression)] = []
    /// Claims that must have a certain value.
    var requiredClaims: [(claim: String, value: String)] = []
    /// The `claimValidationRules` that have an expression.
    var claimChecks: [Check] = []
    /// The `userValidationRules`, which see the resulting user.
    var userChecks: [Check] = []

    /// The types of the CEL variables `claims` and `user`.
    static let claimsSchema = CELSchema.map(.dynamic)
    static let userSchema = CELSchema.object(
        "kubernetes.UserInfo",
        [
            CELSchema.Property(name: "username", schema: .string), CELSchema.Property(name: "uid", schema: .string),
            CELSchema.Property(name: "groups", schema: .list(.string)),
            CELSchema.Property(name: "extra", schema: .map(.list(.string)))
        ])

    /// Builds the user from verified claims. Throws if a mapping or a validation rule fails.
    func user(_ claims: JSON) throws(TokenRejection) -> UserInfo {
        var user = UserInfo(name: try name(claims))
        if let groups { user.groups = try stringListValue(groups, claims, "groups", fieldName: "group") }
        if let uid { user.uid = try stringValue(uid, claims, "uid") }
        if let id = claims["jti"]?.string, !id.isEmpty {
            user.extra["authentication.kubernetes.io/credential-id"] = ["JTI=\(id)"]
        }
        for (key, value) in extra {
            let actual = try Self.stringList(try evaluate(value, claims, "extra"), "extra")
            if !actual.isEmpty { user.extra[key] = actual }
        }
        for (claim, value) in requiredClaims {
            guard let actual = claims[claim] else {
                throw TokenRejection(text: "oidc: required claim \(claim) not present in ID token")
            }
            guard actual.string == value else {
                throw TokenRejection(
                    text: "oidc: required claim \(claim) value does not match. Got = \(actual.string ?? actual.text), "
                        + "want = \(value)")
            }
        }
        // `.data` binds a CEL variable to JSON with the given schema.
        try enforce(claimChecks, ["claims": .data(claims, Self.claimsSchema)], "claim validation expression")
        try enforce(userChecks, ["user": .data(Self.json(user), Self.userSchema)], "user info validation rule")
        return user
    }

    private func name(_ claims: JSON) throws(TokenRejection) -> String {
        let name = try stringValue(username, claims, "username")
        guard case .claim(let claim, _) = username else {
            if name.isEmpty { throw TokenRejection(text: "oidc: empty username via CEL expression is not allowed") }
            return name
        }
        if claim == "email", let isVerified = claims["email_verified"], isVerified != true {
            throw TokenRejection(text: "oidc: email not verified")
        }
        return name
    }

    /// The user as CEL expressions see it. All fields of Kubernetes' type are present, even if they are empty.
    private static func json(_ user: UserInfo) -> JSON {
        var json = user.tree
        for (member, empty) in [("uid", JSON.string("")), ("groups", .array([])), ("extra", [:])]
        where json[member] == nil { json[member] = empty }
        return json
    }
}

// Evaluating claims. `fieldName` and `member` only label the error messages.
extension ClaimRules {
    private func stringValue(_ source: Source, _ claims: JSON, _ fieldName: String) throws(TokenRejection) -> String {
        switch source {
        case .claim(let claim, let prefix):
            guard let value = claims[claim] else {
                throw TokenRejection(text: "oidc: parse \(fieldName) claims \(Go.quote(claim)): claim not present")
            }
            guard let text = value.string else {
                throw TokenRejection(
                    text: "oidc: parse \(fieldName) claims \(Go.quote(claim)): the claim is not a string")
            }
            return prefix + text
        case .expression(let expression):
            guard let text = try evaluate(expression, claims, fieldName).string else {
                throw TokenRejection(
                    text: "oidc: error evaluating \(fieldName) claim expression: "
                        + "\(fieldName) claim expression must return a string")
            }
            return text
        }
    }

    private func stringListValue(
        _ source: Source, _ claims: JSON, _ member: String, fieldName: String
    ) throws(TokenRejection) -> [String] {
        switch source {
        case .claim(let claim, let prefix):
            guard let value = claims[claim], !value.isNull else { return [] }
            if let single = value.string { return [prefix + single] }
            guard case .array(let elements) = value, elements.allSatisfy({ $0.string != nil }) else {
                throw TokenRejection(
                    text: "oidc: parse \(member) claim \(Go.quote(claim)): the claim is not a list of strings")
            }
            return elements.compactMap(\.string).map { prefix + $0 }
        case .expression(let expression):
            return try Self.stringList(try evaluate(expression, claims, fieldName), fieldName)
        }
    }

    /// A claim expression's result as a list of strings. Empty strings and null count as no value.
    private static func stringList(_ value: JSON, _ fieldName: String) throws(TokenRejection) -> [String] {
        switch value {
        case .null: return []
        case .string(let text): return text.isEmpty ? [] : [text]
        case .array(let elements) where elements.allSatisfy({ $0.string != nil }):
            return elements.compactMap(\.string).filter { !$0.isEmpty }
        default:
            throw TokenRejection(
                text: "oidc: error evaluating \(fieldName) claim expression: "
                    + "expression must return a string or a list of strings")
        }
    }

    private func evaluate(_ expression: Expression, _ claims: JSON, _ fieldName: String) throws(TokenRejection) -> JSON
    {
        do throws(CELFailure) {
            switch expression.program.evaluate(["claims": .data(claims, Self.claimsSchema)]).result {
            case .success(let value): return try value.json()
            case .failure(let failure): throw failure
            }
        } catch {
            throw TokenRejection(text: "oidc: error evaluating \(fieldName) claim expression: \(error.message)")
        }
    }

    private func enforce(
        _ checks: [Check], _ variables: [String: CELBinding], _ fieldName: String
    ) throws(TokenRejection) {
        for check in checks {
            switch check.expression.program.evaluate(variables).result {
            case .success(.bool(true)): continue
            case .success:
                let reason = check.message.isEmpty ? "" : ": \(check.message)"
                throw TokenRejection(
                    text: "oidc: error evaluating \(fieldName): validation expression '\(check.expression.text)' "
                        + "failed\(reason)")
            case .failure(let failure):
                throw TokenRejection(text: "oidc: error evaluating \(fieldName): \(failure.message)")
            }
        }
    }
}

/// The reason why a token with a valid signature is not accepted.
struct TokenRejection: Error {
    var text: String
}
