// An index of RBAC roles and bindings by subject: it finds the bindings of a user and the user's groups, and their
// rules, in a few dictionary lookups. A changed role or binding updates only its own entries.
import API
import Objects
import Synchronization

/// Roles and bindings at one moment.
struct RoleIndex: Sendable {
    static let resources: [GroupVersionResource] = [.clusterRoles, .roles, .clusterRoleBindings, .roleBindings]

    /// The rights that one binding gives to a user.
    struct Grant {
        /// The rules of the bound role, or the message that it does not exist.
        let rules: Result<[PolicyRule], MissingRole>
        /// The reason that is given for a request that these rules allow.
        let reason: String
    }

    struct MissingRole: Error {
        let message: String
    }

    private enum Subject: Hashable {
        case user(ExactText)
        case group(ExactText)
    }

    private final class Binding: Sendable {
        /// Empty for a ClusterRoleBinding.
        let namespace: String
        let name: String
        /// The key of the bound role in `roles`.
        let role: ExactText
        let missingRole: MissingRole
        /// Each subject, with the reason of its grant.
        let subjects: [(subject: Subject, reason: String)]

        init(_ binding: JSON) {
            let (namespace, name) = (binding.namespace, binding.name)
            let roleKind = binding["roleRef", "kind"]?.string ?? ""
            let roleName = binding["roleRef", "name"]?.string ?? ""
            (self.namespace, self.name) = (namespace, name)
            role = ExactText(roleKind == "Role" && !namespace.isEmpty ? "\(namespace)/\(roleName)" : roleName)
            missingRole = MissingRole(
                message: "\(roleKind.lowercased()).rbac.authorization.k8s.io \(Go.quote(roleName)) not found")
            let source =
                namespace.isEmpty
                ? "ClusterRoleBinding \(Go.quote(name))" : "RoleBinding \(Go.quote("\(name)/\(namespace)"))"
            let reason = "RBAC: allowed by \(source) of \(roleKind) \(Go.quote(roleName)) to "
            subjects = (binding["subjects"]?.elements ?? []).compactMap { json in
                Self.subject(json, in: namespace).map { ($0.subject, reason + "\(json.kind) \(Go.quote($0.shown))") }
            }
        }

        private static func subject(_ json: JSON, in namespace: String) -> (subject: Subject, shown: String)? {
            let name = json["name"]?.string ?? ""
            switch json.kind {
            case "User": return (.user(ExactText(name)), name)
            case "Group": return (.group(ExactText(name)), name)
            case "ServiceAccount":
                let ownNamespace = json["namespace"]?.string ?? ""
                let home = ownNamespace.isEmpty ? namespace : ownNamespace
                return (.user(ExactText("system:serviceaccount:\(home):\(name)")), "\(name)/\(home)")
            default: return nil
            }
        }

        /// ClusterRoleBindings come first, and then the names decide.
        func precedes(_ other: Binding) -> Bool {
            namespace.isEmpty == other.namespace.isEmpty ? name < other.name : namespace.isEmpty
        }
    }

    /// One subject's share of a binding.
    private typealias Share = (binding: Binding, reason: String)

    /// The shares of each subject, by the namespace of their bindings. So a request costs the same however many
    /// namespaces bind that subject.
    private var shares: [Subject: [String: [Share]]] = [:]
    /// The bindings and the rules of the roles, each by the key of its `ChangedObject`.
    private var bindings: [ExactText: Binding] = [:]
    private var roles: [ExactText: [PolicyRule]] = [:]

    static func rules(_ role: JSON) -> [PolicyRule] { (role["rules"]?.elements ?? []).map { PolicyRule($0) } }

    /// Adds, replaces or removes an object of one of the `resources`.
    mutating func apply(_ change: ChangedObject, of resource: GroupVersionResource) {
        let key = ExactText(change.key)
        if resource == .roles || resource == .clusterRoles { return roles[key] = change.object.map(Self.rules) }
        if let old = bindings.removeValue(forKey: key) { removeShares(of: old) }
        guard let binding = change.object.map({ Binding($0) }) else { return }
        bindings[key] = binding
        for (subject, reason) in binding.subjects {
            shares[subject, default: [:]][binding.namespace, default: []].append((binding, reason))
        }
    }

    private mutating func removeShares(of binding: Binding) {
        for subject in Set(binding.subjects.map(\.subject)) {
            shares[subject]?[binding.namespace]?.removeAll { $0.binding === binding }
            if shares[subject]?[binding.namespace]?.isEmpty == true { shares[subject]?[binding.namespace] = nil }
            if shares[subject]?.isEmpty == true { shares[subject] = nil }
        }
    }

    /// One grant for each binding that applies to a user, in the order of the bindings: ClusterRoleBindings, and the
    /// RoleBindings of `namespace` unless it is empty.
    func grants(for user: UserInfo, namespace: String) -> [Grant] {
        var found: [Share] = []
        func collect(_ subject: Subject) {
            guard let byNamespace = shares[subject] else { return }
            found += byNamespace[""] ?? []
            if !namespace.isEmpty { found += byNamespace[namespace] ?? [] }
        }
        collect(.user(ExactText(user.name)))
        for group in user.groups { collect(.group(ExactText(group))) }
        // The sort is stable, so the user's own share of a binding is kept rather than a group's.
        found.sort { $0.binding.precedes($1.binding) }
        var last: Binding?
        return found.compactMap { binding, reason in
            defer { last = binding }
            guard binding !== last else { return nil }
            return Grant(
                rules: roles[binding.role].map { .success($0) } ?? .failure(binding.missingRole), reason: reason)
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

/// Keeps a `RoleIndex` in step with the readers that ask for it.
final class RoleIndexCache: Sendable {
    private struct State {
        /// The stamp of the reader whose objects the index has.
        var stamp: Int64?
        var cursors: [GroupVersionResource: ChangeCursor] = [:]
        var index: RoleIndex = RoleIndex()

        /// Applies the reader's changes. Returns false if the reader cannot tell them.
        mutating func applyChanges(_ reader: any ObjectReader) -> Bool {
            if cursors.isEmpty { index = RoleIndex() }
            for resource in RoleIndex.resources {
                guard let changes = reader.changes(of: resource, since: &cursors[resource, default: ChangeCursor()])
                else { return false }
                for change in changes { index.apply(change, of: resource) }
            }
            return true
        }

        mutating func rebuild(_ reader: any ObjectReader) {
            self = State()
            for resource in RoleIndex.resources {
                for object in reader.list(resource, namespace: nil) {
                    index.apply((Informer<JSON>.key(of: object), object), of: resource)
                }
            }
        }
    }
    private let state: Mutex<State> = Mutex(State())

    init() {}

    /// The index of exactly the reader's roles and bindings. It is updated under the lock, so concurrent callers share
    /// the work.
    func index(_ reader: any ObjectReader) -> RoleIndex {
        let stamp = reader.stamp
        return state.withLock { state in
            if stamp == nil || stamp != state.stamp, !state.applyChanges(reader) { state.rebuild(reader) }
            state.stamp = stamp
            return state.index
        }
    }
}
