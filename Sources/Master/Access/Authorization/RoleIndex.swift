// An index of RBAC roles and bindings by subject: it finds the bindings of a user and the user's groups, and their
// rules, in a few dictionary lookups. It is rebuilt only when a role or binding changes.
import API
import Objects
import Synchronization

/// Roles and bindings at one moment.
struct RoleIndex: Sendable {
    /// One subject's share of a binding.
    final class Grant: Sendable {
        /// The binding's position among all bindings; ClusterRoleBindings come first.
        let position: Int
        /// The rules of the bound role, or the message that it does not exist.
        let rules: Result<[PolicyRule], MissingRole>
        /// The reason that is given for a request that these rules allow.
        let reason: String

        init(position: Int, rules: Result<[PolicyRule], MissingRole>, reason: String) {
            self.position = position
            self.rules = rules
            self.reason = reason
        }
    }

    struct MissingRole: Error {
        let message: String
    }

    /// The grants of one user or group. They are kept by namespace, so that a request costs the same however many
    /// namespaces bind that subject.
    private struct Grants {
        var everywhere: [Grant] = []
        var byNamespace: [String: [Grant]] = [:]

        mutating func add(_ grant: Grant, in namespace: String) {
            if namespace.isEmpty { everywhere.append(grant) } else { byNamespace[namespace, default: []].append(grant) }
        }
    }

    private var users: [ExactText: Grants] = [:]
    private var groups: [ExactText: Grants] = [:]
    /// The rules of each role, by `<namespace>/<name>`. The namespace of a ClusterRole is empty.
    private var roles: [ExactText: [PolicyRule]] = [:]

    init() {}

    init(reader: any ObjectReader) {
        for role in reader.list(.clusterRoles, namespace: nil) { roles[ExactText("/\(role.name)")] = Self.rules(role) }
        for role in reader.list(.roles, namespace: nil) {
            roles[ExactText("\(role.namespace)/\(role.name)")] = Self.rules(role)
        }
        let bindings = reader.list(.clusterRoleBindings, namespace: nil) + reader.list(.roleBindings, namespace: nil)
        for (position, binding) in bindings.enumerated() { add(binding, at: position) }
    }

    static func rules(_ role: JSON) -> [PolicyRule] { (role["rules"]?.elements ?? []).map { PolicyRule($0) } }

    private mutating func add(_ binding: JSON, at position: Int) {
        let namespace = binding.namespace
        let roleKind = binding["roleRef", "kind"]?.string ?? ""
        let roleName = binding["roleRef", "name"]?.string ?? ""
        let missing = "\(roleKind.lowercased()).rbac.authorization.k8s.io \(Go.quote(roleName)) not found"
        let rules: Result<[PolicyRule], MissingRole> =
            roles[ExactText("\(roleKind == "Role" ? namespace : "")/\(roleName)")].map { .success($0) }
            ?? .failure(MissingRole(message: missing))
        let source =
            namespace.isEmpty
            ? "ClusterRoleBinding \(Go.quote(binding.name))" : "RoleBinding \(Go.quote("\(binding.name)/\(namespace)"))"
        for subject in binding["subjects"]?.elements ?? [] {
            let name = subject["name"]?.string ?? ""
            func grant(to shownName: String) -> Grant {
                let reason =
                    "RBAC: allowed by \(source) of \(roleKind) \(Go.quote(roleName)) to \(subject.kind) "
                    + Go.quote(shownName)
                return Grant(position: position, rules: rules, reason: reason)
            }
            switch subject.kind {
            case "User": users[ExactText(name), default: Grants()].add(grant(to: name), in: namespace)
            case "Group": groups[ExactText(name), default: Grants()].add(grant(to: name), in: namespace)
            case "ServiceAccount":
                let subjectNamespace = subject["namespace"]?.string ?? ""
                let home = subjectNamespace.isEmpty ? namespace : subjectNamespace
                users[ExactText("system:serviceaccount:\(home):\(name)"), default: Grants()]
                    .add(grant(to: "\(name)/\(home)"), in: namespace)
            default: break
            }
        }
    }

    /// One grant for each binding that applies to a user, in the order of the bindings: ClusterRoleBindings, and the
    /// RoleBindings of `namespace` unless it is empty.
    func grants(for user: UserInfo, namespace: String) -> [Grant] {
        var found: [Grant] = []
        func collect(_ grants: Grants?) {
            guard let grants else { return }
            found += grants.everywhere
            if let local = grants.byNamespace[namespace] { found += local }
        }
        collect(users[ExactText(user.name)])
        for group in user.groups { collect(groups[ExactText(group)]) }
        // The sort is stable, so the user's own grant of a binding is kept rather than a group's.
        found.sort { $0.position < $1.position }
        var lastPosition = -1
        return found.filter { grant in
            defer { lastPosition = grant.position }
            return grant.position != lastPosition
        }
    }

    /// All rules of a user, and an error message for each missing role.
    func rules(for user: UserInfo, namespace: String) -> (rules: [PolicyRule], errors: [String]) {
        var allRules: [PolicyRule] = []
        var errors: [String] = []
        for grant in grants(for: user, namespace: namespace) {
            switch grant.rules {
            case .success(let rules): allRules += rules
            case .failure(let missing): errors.append(missing.message)
            }
        }
        return (allRules, errors)
    }
}

/// Caches the `RoleIndex` until a role or binding changes.
final class RoleIndexCache: Sendable {
    private struct State {
        /// The reader's change stamp when the index was last known to be current. Comparing it is the fast check.
        var stamp: Int64?
        /// The UIDs and resource versions of all roles and bindings, compared when the stamp differs or is missing.
        var signature: [String] = []
        var index = RoleIndex()
    }
    private let state = Mutex(State())

    init() {}

    private static let resources: [GroupVersionResource] = [.clusterRoles, .roles, .clusterRoleBindings, .roleBindings]

    func index(_ reader: any ObjectReader) -> RoleIndex {
        let stamp = reader.stamp
        if let stamp, let index = state.withLock({ $0.stamp == stamp ? $0.index : nil }) { return index }
        let signature = Self.resources.flatMap { resource in
            [resource.resource] + reader.list(resource, namespace: nil).map { "\($0.uid)/\($0.resourceVersion)" }
        }
        let unchanged = state.withLock { state -> RoleIndex? in
            guard state.signature == signature else { return nil }
            state.stamp = stamp
            return state.index
        }
        if let unchanged { return unchanged }
        let index = RoleIndex(reader: reader)
        state.withLock { $0 = State(stamp: stamp, signature: signature, index: index) }
        return index
    }
}
