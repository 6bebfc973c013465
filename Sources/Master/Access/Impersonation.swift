// Impersonation through the `Impersonate-*` headers. The request continues as another user if the caller has either
// constrained permissions for this request (`ConstrainedImpersonation`), or the legacy verb `impersonate` for the user
// name and for each requested group, UID and extra field.
import API
import Objects

package struct Impersonation: Sendable {
    let authorizer: Authorizer
    private static let group = "authentication.k8s.io"
    private static let extraPrefix = "impersonate-extra-"

    /// Returns the impersonated user, or `caller` if there are no headers. Throws if the caller lacks permission.
    /// `request` is the action to perform as that user; without it, only the legacy verb `impersonate` is checked.
    func user(
        _ caller: UserInfo, _ headers: [(name: String, value: String)], for request: RequestAttributes? = nil,
        reader: any ObjectReader
    ) throws(StatusError) -> UserInfo {
        if headers.isEmpty { return caller }
        var user = UserInfo(name: "")
        for (name, value) in headers {
            switch name {
            case "impersonate-user": user.name = value
            case "impersonate-uid": user.uid = value
            case "impersonate-group": user.groups.append(value)
            case _ where name.hasPrefix(Self.extraPrefix):
                let key = HeaderKey.unescaped(String(name.dropFirst(Self.extraPrefix.count)))
                user.extra[key, default: []].append(value)
            default: break
            }
        }
        if user.name.isEmpty { throw Status.badRequest(Self.missingNameMessage(user)) }
        // Try the constrained modes, then the legacy verb. If all fail, the first error is reported.
        var refusal: StatusError?
        if let request {
            for mode in ImpersonationMode.all(for: user, caller: caller) {
                let checks = ConstrainedImpersonation(mode, caller, authorizer, reader)
                do throws(StatusError) { return withImplicitGroups(try checks.user(user, for: request)) } catch {
                    refusal = refusal ?? error
                }
            }
        }
        do throws(StatusError) { try checkLegacyPermissions(caller, user, reader) } catch { throw refusal ?? error }
        return withImplicitGroups(user)
    }

    /// Kubernetes' message, which prints the user as a Go value.
    private static func missingNameMessage(_ user: UserInfo) -> String {
        let groups =
            user.groups.isEmpty
            ? "[]string(nil)" : "[]string{\(user.groups.map { Go.quote($0) }.joined(separator: ", "))}"
        return
            "requested &user.DefaultInfo{Name:\"\", UID:\(Go.quote(user.uid)), Groups:\(groups), "
            + "Extra:map[string][]string(nil)} "
            + "without impersonating a user name"
    }

    /// Requires the verb `impersonate` for the user name and for each group, UID and extra field.
    private func checkLegacyPermissions(
        _ caller: UserInfo, _ user: UserInfo, _ reader: any ObjectReader
    ) throws(StatusError) {
        if let (namespace, name) = Self.serviceAccount(user.name) {
            try requirePermission(caller, "", "serviceaccounts", namespace: namespace, name: name, reader)
        } else {
            try requirePermission(caller, "", "users", name: user.name, reader)
        }
        for group in user.groups { try requirePermission(caller, "", "groups", name: group, reader) }
        if !user.uid.isEmpty { try requirePermission(caller, Self.group, "uids", name: user.uid, reader) }
        for (key, values) in user.extra.sorted(by: { $0.key < $1.key }) {
            for value in values {
                try requirePermission(caller, Self.group, "userextras", subresource: key, name: value, reader)
            }
        }
    }

    /// Requires the verb `impersonate` on an object. `group` is the API group of `resource`, empty for the core group.
    private func requirePermission(
        _ caller: UserInfo, _ group: String, _ resource: String, subresource: String = "", namespace: String = "",
        name: String,
        _ reader: any ObjectReader
    ) throws(StatusError) {
        let request = RequestAttributes(
            user: caller, verb: "impersonate", isResourceRequest: true, group: group, version: "v1", resource: resource,
            subresource: subresource,
            namespace: namespace, name: name)
        let decision = authorizer.authorize(request, reader: reader)
        if decision.outcome != .allowed { throw Status.forbidden(request, reason: decision.reason) }
    }

    /// The namespace and name in the user name of a service account.
    package static func serviceAccount(_ user: String) -> (String, String)? {
        let parts = user.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0] == "system", parts[1] == "serviceaccount" else { return nil }
        return (String(parts[2]), String(parts[3]))
    }

    /// Adds the groups that the user has implicitly, such as `system:authenticated`.
    private func withImplicitGroups(_ user: UserInfo) -> UserInfo {
        var user = user
        if user.name == "system:anonymous" {
            if !user.groups.contains("system:unauthenticated") { user.groups.append("system:unauthenticated") }
            return user
        }
        if user.groups.isEmpty, let (namespace, _) = Self.serviceAccount(user.name) {
            user.groups = ["system:serviceaccounts", "system:serviceaccounts:\(namespace)"]
        }
        return Authenticator.authenticated(user)
    }
}
