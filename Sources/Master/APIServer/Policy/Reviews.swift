// The review resources (TokenReview, SubjectAccessReview, SelfSubjectReview and so on). A client posts one and gets the
// result at once; nothing is stored.
import API
import Access
import Admission
import Objects

package struct Reviews: Sendable {
    private let access: AccessControl
    private let tokens: TokenIssuer
    private let requests: TokenRequests

    package init(access: AccessControl, tokens: TokenIssuer, tokenSecondsMax: Int64 = .max) {
        self.access = access
        self.tokens = tokens
        requests = TokenRequests(tokens: tokens, secondsMax: tokenSecondsMax)
    }

    package func openIDConfiguration() -> JSON { tokens.openIDConfiguration() }
    package func openIDKeys() -> JSON { tokens.openIDKeys() }

    /// Evaluates a posted review or TokenRequest; nil if the resource is neither. `parent` is the ServiceAccount of a
    /// TokenRequest.
    package func create(
        _ attributes: RequestAttributes, _ object: JSON, parent: JSON?, reader: any ObjectReader, now: Double
    ) throws(StatusError) -> JSON? {
        switch (attributes.group, attributes.resource, attributes.subresource) {
        case ("", "serviceaccounts", "token"):
            // A node must not learn which accounts exist.
            try checkNodeRestriction(attributes, object, reader, now)
            guard let parent else { throw Status.notFound(.serviceAccounts, attributes.name) }
            return try requests.issue(object, account: parent, reader: reader, now: now)
        case ("authentication.k8s.io", "tokenreviews", ""): return try tokenReview(object, reader, now)
        case ("authentication.k8s.io", "selfsubjectreviews", ""): return selfReview(attributes.user, now)
        case ("authorization.k8s.io", "selfsubjectaccessreviews", ""):
            return try accessReview(object, user: attributes.user, namespace: nil, reader)
        case ("authorization.k8s.io", "subjectaccessreviews", ""):
            return try accessReview(object, user: nil, namespace: nil, reader)
        case ("authorization.k8s.io", "localsubjectaccessreviews", ""):
            return try accessReview(object, user: nil, namespace: attributes.namespace, reader)
        case ("authorization.k8s.io", "selfsubjectrulesreviews", ""):
            return try rulesReview(object, attributes.user, reader)
        default: return nil
        }
    }

    /// Does the asynchronous work for a TokenReview's token, which the synchronous `create` cannot do. Call it first.
    package func prepare(_ attributes: RequestAttributes, _ object: JSON, now: Double) async {
        guard attributes.resource == "tokenreviews", let token = object["spec", "token"]?.string else { return }
        await access.authenticator.refreshIssuerKeys(token: token, now: now)
    }

    /// A kubelet may request tokens only for the pods on its node.
    private func checkNodeRestriction(
        _ attributes: RequestAttributes, _ object: JSON, _ reader: any ObjectReader, _ now: Double
    ) throws(StatusError) {
        let kind = GroupVersionKind("authentication.k8s.io", "v1", "TokenRequest")
        var write = WriteRequest(
            operation: .create, attributes: attributes, kind: kind, object: object, old: nil, isDryRun: false, now: now)
        try NodeRestriction(authorizer: access.authorizer).admit(&write, reader: reader)
    }

    private func selfReview(_ user: UserInfo, _ now: Double) -> JSON {
        [
            "kind": "SelfSubjectReview", "apiVersion": "authentication.k8s.io/v1",
            "metadata": ["creationTimestamp": .string(Timestamp.text(now))],
            "status": ["userInfo": user.tree]
        ]
    }

    /// Kubernetes clears these before it looks at a review.
    private static let clearedMetadata: Set<String> = [
        "namespace", "managedFields", "uid", "selfLink", "creationTimestamp", "deletionTimestamp",
        "deletionGracePeriodSeconds"
    ]

    private static func echoedMetadata(_ review: JSON) -> JSON {
        var metadata: JSON = review["metadata"] ?? [:]
        for field in clearedMetadata { metadata[field] = nil }
        return metadata
    }

    private func tokenReview(_ object: JSON, _ reader: any ObjectReader, _ now: Double) throws(StatusError) -> JSON {
        let token = object["spec", "token"]?.string ?? ""
        if token.isEmpty { throw Status.badRequest("token is required for TokenReview in authentication") }
        let audiences = object["spec", "audiences"]?.elements.compactMap(\.string) ?? []
        var status: JSON
        switch access.authenticator.authenticate(token: token, audiences: audiences, now: now, reader: reader) {
        // `matched` are the audiences for which the token is valid.
        case .user(let identity, let matched):
            status = [
                "authenticated": true, "user": identity.user.tree, "audiences": .array(matched.map { .string($0) })
            ]
        case .refused(let reasons):
            status = ["user": [:], "error": .string(RoleAuthorizer.aggregateMessage(reasons))]
        }
        return [
            "kind": "TokenReview", "apiVersion": "authentication.k8s.io/v1", "metadata": Self.echoedMetadata(object),
            "spec": object["spec"] ?? [:], "status": status
        ]
    }
}

/// Access reviews.
extension Reviews {
    private static let group = "authorization.k8s.io"

    /// Answers an access review for `user` or, if that is nil, for the user in its spec.
    /// `namespace` is set only for a LocalSubjectAccessReview.
    private func accessReview(
        _ object: JSON, user: UserInfo?, namespace: String?, _ reader: any ObjectReader
    )
        throws(StatusError) -> JSON
    {
        let spec = object["spec"] ?? [:]
        try validate(spec, metadata: object["metadata"], needsUser: user == nil, namespace: namespace)
        let selectors = ReviewSelectors(spec["resourceAttributes"] ?? .null)
        let attributes = Self.attributes(spec, selectors, user: user ?? Self.user(spec))
        let decision = access.authorizer.authorize(attributes, reader: reader)
        var status: JSON = ["allowed": .bool(decision.outcome == .allowed)]
        if decision.outcome == .denied { status["denied"] = true }
        if !decision.reason.isEmpty { status["reason"] = .string(decision.reason) }
        let notes = [decision.failure].filter { !$0.isEmpty } + selectors.notes
        if !notes.isEmpty { status["evaluationError"] = .string(notes.joined(separator: "; ")) }
        let kind =
            user != nil
            ? "SelfSubjectAccessReview" : namespace == nil ? "SubjectAccessReview" : "LocalSubjectAccessReview"
        let metadata: JSON = namespace.map { ["namespace": .string($0)] } ?? [:]
        return [
            "kind": .string(kind), "apiVersion": .string("\(Self.group)/v1"), "metadata": metadata,
            "spec": Self.withoutEmpty(spec), "status": status
        ]
    }

    private func validate(_ spec: JSON, metadata: JSON?, needsUser: Bool, namespace: String?) throws(StatusError) {
        var issues = Issues()
        let resource = spec["resourceAttributes"].flatMap { $0.isNull ? Optional<JSON>.none : $0 }
        let nonResource = spec["nonResourceAttributes"].flatMap { $0.isNull ? Optional<JSON>.none : $0 }
        if let nonResource, resource != nil {
            let invalidValue: JSON = ["Path": nonResource["path"] ?? "", "Verb": nonResource["verb"] ?? ""]
            issues.invalid(
                "spec.nonResourceAttributes", invalidValue, "cannot be specified in combination with resourceAttributes"
            )
        }
        if resource == nil && nonResource == nil {
            issues.invalid(
                "spec.resourceAttributes", .null,
                "exactly one of nonResourceAttributes or resourceAttributes must be specified")
        }
        if needsUser && (spec["user"]?.string ?? "").isEmpty && (spec["groups"]?.elements ?? []).isEmpty {
            issues.invalid("spec.user", "", "at least one of user or group must be specified")
        }
        if !Self.clearedMetadata.isSuperset(of: metadata?.object?.keys ?? []) {
            issues.invalid(
                "metadata", metadata, namespace == nil ? "must be empty" : "must be empty except for namespace")
        }
        if let resource { ReviewSelectors.validate(resource, &issues) }
        let requestedNamespace = resource?["namespace"]?.string ?? ""
        if let namespace {
            if resource != nil, requestedNamespace != namespace {
                issues.invalid(
                    "spec.resourceAttributes.namespace", .string(requestedNamespace), "must match metadata.namespace")
            }
            if nonResource != nil {
                issues.invalid("spec.nonResourceAttributes", nonResource, "disallowed on this kind of request")
            }
        }
        if issues.isEmpty { return }
        let causes = issues.list.map { StatusCause(reason: $0.reason, message: $0.message, field: $0.field) }
        throw Status.invalid(GroupVersionKind(Self.group, "v1", ""), "", causes)
    }

    private static func user(_ spec: JSON) -> UserInfo {
        var extra: [String: [String]] = [:]
        for member in spec["extra"]?.object?.members ?? [] {
            extra[member.key] = member.value.elements.compactMap(\.string)
        }
        return UserInfo(
            name: spec["user"]?.string ?? "", uid: spec["uid"]?.string ?? "",
            groups: spec["groups"]?.elements.compactMap(\.string) ?? [],
            extra: extra)
    }

    private static func attributes(
        _ spec: JSON, _ selectors: ReviewSelectors, user: UserInfo
    ) -> RequestAttributes {
        if let requested = spec["resourceAttributes"], !requested.isNull {
            func text(_ member: String) -> String { requested[member]?.string ?? "" }
            let version = text("version")
            var attributes = RequestAttributes(
                user: user, verb: text("verb"), isResourceRequest: true, group: text("group"),
                version: version.isEmpty ? "*" : version, resource: text("resource"),
                subresource: text("subresource"), namespace: text("namespace"), name: text("name"))
            (attributes.fieldSelector, attributes.labelSelector) = (selectors.field, selectors.label)
            return attributes
        }
        let requested = spec["nonResourceAttributes"]
        return RequestAttributes(
            user: user, verb: requested?["verb"]?.string ?? "", isResourceRequest: false,
            path: requested?["path"]?.string ?? ""
        )
    }

    /// The value without empty strings and nulls.
    private static func withoutEmpty(_ value: JSON) -> JSON {
        guard case .object(let object) = value else { return value }
        let members = object.members.filter { $0.value != "" && !$0.value.isNull }
        return .object(JSONObject(uniqueMembers: members.map { .init(key: $0.key, value: withoutEmpty($0.value)) }))
    }

    private func rulesReview(_ object: JSON, _ user: UserInfo, _ reader: any ObjectReader) throws(StatusError) -> JSON {
        let namespace = object["spec", "namespace"]?.string ?? ""
        if namespace.isEmpty { throw Status.badRequest("no namespace on request") }
        let (rules, errors) = access.authorizer.rules(for: user, namespace: namespace, reader: reader)
        var status: JSON = [
            "resourceRules": .array(rules.filter { !$0.resources.isEmpty }.map(\.json)),
            "nonResourceRules": .array(rules.filter { !$0.urls.isEmpty }.map(\.json)),
            "incomplete": .bool(!errors.isEmpty)
        ]
        if !errors.isEmpty { status["evaluationError"] = .string(RoleAuthorizer.aggregateMessage(errors)) }
        return [
            "kind": "SelfSubjectRulesReview", "apiVersion": .string("\(Self.group)/v1"), "metadata": [:], "spec": [:],
            "status": status
        ]
    }
}
