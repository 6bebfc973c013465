// `serviceaccounts/token`: issues a signed token for a TokenRequest. The caller passes the ServiceAccount; the object
// to which the token is bound (a Pod, Secret or Node) is looked up here.
import API
import Access
import Objects

struct TokenRequests: Sendable {
    let tokens: TokenIssuer
    let secondsMax: Int64
    private static let defaultSeconds: Int64 = 3600
    private static let secondsMin: Int64 = 600
    private static let kind = GroupVersionKind("authentication.k8s.io", "v1", "TokenRequest")

    func issue(_ request: JSON, account: JSON, reader: any ObjectReader, now: Double) throws(StatusError) -> JSON {
        try validateIdentity(request, account)
        let requestedSeconds = request["spec", "expirationSeconds"]?.int ?? Self.defaultSeconds
        try validateExpiration(requestedSeconds)
        let seconds: Int64 = min(requestedSeconds, secondsMax)
        let requestedAudiences = request["spec", "audiences"]?.elements.compactMap(\.string) ?? []
        let audiences = requestedAudiences.isEmpty ? tokens.audiences : requestedAudiences
        var claims = baseClaims(account, audiences, now: now)
        try bind(&claims, request["spec", "boundObjectRef"], account: account, reader: reader)
        // As in Kubernetes, a pod's default token stays valid longer than requested, for clients that never reload it.
        // The claim `warnafter` holds the requested expiry.
        let isExtended =
            tokens.extendsTokens && seconds == TokenIssuer.kubeletSeconds && audiences == tokens.audiences
            && claims["kubernetes.io", "pod"] != nil
        claims["exp"] = .int(Int64(now) + (isExtended ? TokenIssuer.extendedSeconds : seconds))
        if isExtended { claims["kubernetes.io", "warnafter"] = .int(Int64(now) + seconds) }
        let token = try tokens.sign(claims)
        RequestScope.annotate(
            "authentication.kubernetes.io/issued-credential-id", "JTI=\(claims["jti"]?.string ?? "")")
        return response(request, account, audiences, seconds, token, now: now)
    }

    /// The warning for an answer whose token lives shorter than the request has asked for.
    static func warnings(_ request: JSON, answer: JSON) -> [String] {
        let requested: Int64 = request["spec", "expirationSeconds"]?.int ?? defaultSeconds
        guard answer.kind == kind.kind, let granted = answer["spec", "expirationSeconds"]?.int, granted < requested
        else { return [] }
        return ["requested expiration of \(requested) seconds shortened to \(granted) seconds"]
    }

    /// Compares name and uid in the request with the account, so that a request for a deleted account gets
    /// no token of a new one with the same name.
    private func validateIdentity(_ request: JSON, _ account: JSON) throws(StatusError) {
        var issues = Issues()
        if !request.name.isEmpty && request.name != account.name {
            issues.invalid("metadata.name", .string(request.name), "must match the service account name if specified")
            try throwIfInvalid(issues, account.name)
        }
        if !request.uid.isEmpty && request.uid != account.uid {
            throw Status.conflict(
                GroupVersionResource(Self.kind.group, Self.kind.version, Self.kind.kind), account.name,
                "the UID in the token request (\(request.uid)) does not match the UID of the service account "
                    + "(\(account.uid))")
        }
    }

    private func throwIfInvalid(_ issues: Issues, _ name: String) throws(StatusError) {
        if issues.isEmpty { return }
        let causes = issues.list.map { StatusCause(reason: $0.reason, message: $0.message, field: $0.field) }
        throw Status.invalid(Self.kind, name, causes)
    }

    private func validateExpiration(_ seconds: Int64) throws(StatusError) {
        var issues = Issues()
        let path: FieldPath = "spec.expirationSeconds"
        if seconds < Self.secondsMin {
            issues.invalid(path, .int(seconds), "may not specify a duration less than 10 minutes")
        }
        if seconds > 1 << 32 {
            issues.invalid(path, .int(seconds), "may not specify a duration larger than 2^32 seconds")
        }
        try throwIfInvalid(issues, "")
    }

    /// The claims that every token has. `exp` is a placeholder, which `issue` overwrites.
    private func baseClaims(_ account: JSON, _ audiences: [String], now: Double) -> JSON {
        let seconds = Int64(now)
        return [
            "aud": .array(audiences.map { .string($0) }), "exp": 0, "iat": .int(seconds), "iss": .string(tokens.issuer),
            "jti": .string(Identity.uid()),
            "kubernetes.io": [
                "namespace": .string(account.namespace),
                "serviceaccount": ["name": .string(account.name), "uid": .string(account.uid)]
            ],
            "nbf": .int(seconds), "sub": .string("system:serviceaccount:\(account.namespace):\(account.name)")
        ]
    }

    /// Adds the claims that tie the token to the object in `reference`, the request's `boundObjectRef`, if any.
    private func bind(
        _ claims: inout JSON, _ reference: JSON?, account: JSON, reader: any ObjectReader
    )
        throws(StatusError)
    {
        guard let reference, !reference.isNull else { return }
        let name = reference["name"]?.string ?? ""
        switch (reference.kind, reference.apiVersion) {
        case ("Pod", "v1"):
            let pod = try boundObject(.pods, account.namespace, name, reference, reader)
            if pod["spec", "serviceAccountName"]?.string != account.name {
                let text =
                    "cannot bind token for serviceaccount \(Go.quote(account.name)) "
                    + "to pod running with different serviceaccount name."
                throw Status.badRequest(text)
            }
            claims["kubernetes.io", "pod"] = ["name": .string(name), "uid": .string(pod.uid)]
            bindNode(&claims, of: pod, reader)
        case ("Secret", "v1"):
            let secret = try boundObject(.secrets, account.namespace, name, reference, reader)
            claims["kubernetes.io", "secret"] = ["name": .string(name), "uid": .string(secret.uid)]
        case ("Node", "v1"):
            let node = try boundObject(.nodes, nil, name, reference, reader)
            claims["kubernetes.io", "node"] = ["name": .string(name), "uid": .string(node.uid)]
        default:
            let version = reference.apiVersion
            let typeName = "\(version.contains("/") ? "" : "/")\(version), Kind=\(reference.kind)"
            throw Status.badRequest("cannot bind token to object of type \(typeName)")
        }
    }

    private func bindNode(_ claims: inout JSON, of pod: JSON, _ reader: any ObjectReader) {
        guard let name = pod["spec", "nodeName"]?.string, !name.isEmpty else { return }
        var node: JSON = ["name": .string(name)]
        if let uid = reader.get(.nodes, namespace: nil, name: name)?.uid { node["uid"] = .string(uid) }
        claims["kubernetes.io", "node"] = node
    }

    private func boundObject(
        _ resource: GroupVersionResource, _ namespace: String?, _ name: String, _ reference: JSON,
        _ reader: any ObjectReader
    ) throws(StatusError) -> JSON {
        guard let object = reader.get(resource, namespace: namespace, name: name) else {
            throw Status.notFound(resource, name)
        }
        let uid = reference["uid"]?.string ?? ""
        if !uid.isEmpty && uid != object.uid {
            let text =
                "the UID in the bound object reference (\(uid)) does not match the UID in record. "
                + "The object might have been deleted and then recreated"
            throw Status.conflict(GroupVersionResource("", "v1", object.kind), name, text)
        }
        return object
    }

    private func response(
        _ request: JSON, _ account: JSON, _ audiences: [String], _ seconds: Int64, _ token: String, now: Double
    ) -> JSON {
        [
            "kind": "TokenRequest", "apiVersion": "authentication.k8s.io/v1",
            "metadata": [
                "name": .string(account.name), "namespace": .string(account.namespace), "uid": .string(account.uid),
                "creationTimestamp": .string(Timestamp.text(now))
            ],
            "spec": [
                "audiences": .array(audiences.map { .string($0) }), "expirationSeconds": .int(seconds),
                "boundObjectRef": request["spec", "boundObjectRef"] ?? .null
            ],
            "status": ["token": .string(token), "expirationTimestamp": .string(Timestamp.text(now + Double(seconds)))]
        ]
    }
}
