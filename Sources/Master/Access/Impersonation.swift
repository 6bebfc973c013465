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
                user.extra[HeaderKey.unescaped(String(name.dropFirst(Self.extraPrefix.count))), default: []].append(
                    value)
            default: break
            }
        }
        if user.name.isEmpty { throw Status.badRequest(Self.withoutName(user)) }
        var refusal: StatusError?
        if let request {
            for mode in ImpersonationMode.all(for: user, caller: caller) {
                let checks = ConstrainedImpersonation(mode, caller, authorizer, reader)
                do throws(StatusError) { return completed(try checks.user(user, for: request)) } catch {
                    refusal = refusal ?? error
                }
            }
        }
        do throws(StatusError) { try check(caller, user, reader) } catch { throw refusal ?? error }
        return completed(user)
    }

    private static func withoutName(_ user: UserInfo) -> String {
        let groups =
            user.groups.isEmpty
            ? "[]string(nil)" : "[]string{\(user.groups.map { Go.quote($0) }.joined(separator: ", "))}"
        return
            "requested &user.DefaultInfo{Name:\"\", UID:\(Go.quote(user.uid)), Groups:\(groups), "
            + "Extra:map[string][]string(nil)} "
            + "without impersonating a user name"
    }

    private func check(_ caller: UserInfo, _ user: UserInfo, _ reader: any ObjectReader) throws(StatusError) {
        if let (namespace, name) = Self.account(user.name) {
            try allow(caller, "", "serviceaccounts", namespace: namespace, name: name, reader)
        } else {
            try allow(caller, "", "users", name: user.name, reader)
        }
        for group in user.groups { try allow(caller, "", "groups", name: group, reader) }
        if !user.uid.isEmpty { try allow(caller, Self.group, "uids", name: user.uid, reader) }
        for (key, values) in user.extra.sorted(by: { $0.key < $1.key }) {
            for value in values { try allow(caller, Self.group, "userextras", subresource: key, name: value, reader) }
        }
    }

    private func allow(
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
    package static func account(_ user: String) -> (String, String)? {
        let parts = user.split(separator: ":", omittingEmptySubsequences: false)
        guard parts.count == 4, parts[0] == "system", parts[1] == "serviceaccount" else { return nil }
        return (String(parts[2]), String(parts[3]))
    }

    /// Adds the groups that the user has implicitly, such as `system:authenticated`.
    private func completed(_ user: UserInfo) -> UserInfo {
        var user = user
        if user.name == "system:anonymous" {
            if !user.groups.contains("system:unauthenticated") { user.groups.append("system:unauthenticated") }
            return user
        }
        if user.groups.isEmpty, let (namespace, _) = Self.account(user.name) {
            user.groups = ["system:serviceaccounts", "system:serviceaccounts:\(namespace)"]
        }
        return Authenticator.authenticated(user)
    }
}
