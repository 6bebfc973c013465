// An index of RBAC roles and bindings by subject: it finds the bindings of a user and the user's groups, and their
// rules, in a few dictionary lookups. It is rebuilt only when a role or binding changes.
import API
import Objects
import Synchronization

/// Roles and bindings at one moment.
struct RoleIndex: Sendable {
    struct Binding: Sendable {
        var name: String
        var namespace: String
        var roleKind: String
        var roleName: String
        /// The display name of each subject, by subject key.
        var subjects: [String: String]
    }

    private var bindings: [Binding] = []
    /// Indices into `bindings`, by subject key: `u:<user name>` or `g:<group name>`.
    private var bySubject: [String: [Int]] = [:]
    /// The rules of each role, by `<namespace>/<name>`. The namespace of a ClusterRole is empty.
    private var roles: [String: [PolicyRule]] = [:]

    init() {}

    init(reader: any ObjectReader) {
        for role in reader.list(.clusterRoles, namespace: nil) { roles["/\(role.name)"] = Self.rules(role) }
        for role in reader.list(.roles, namespace: nil) { roles["\(role.namespace)/\(role.name)"] = Self.rules(role) }
        for binding in reader.list(.clusterRoleBindings, namespace: nil) { add(binding) }
        for binding in reader.list(.roleBindings, namespace: nil) { add(binding) }
    }

    static func rules(_ role: JSON) -> [PolicyRule] { (role["rules"]?.elements ?? []).map { PolicyRule($0) } }

    private mutating func add(_ object: JSON) {
        var binding = Binding(
            name: object.name, namespace: object.namespace, roleKind: object["roleRef", "kind"]?.string ?? "",
            roleName: object["roleRef", "name"]?.string ?? "", subjects: [:])
        for subject in object["subjects"]?.elements ?? [] {
            let name = subject["name"]?.string ?? ""
            switch subject.kind {
            case "User": binding.subjects["u:\(name)"] = "User \(Go.quote(name))"
            case "Group": binding.subjects["g:\(name)"] = "Group \(Go.quote(name))"
            case "ServiceAccount":
                let subjectNamespace = subject["namespace"]?.string ?? ""
                let namespace = subjectNamespace.isEmpty ? object.namespace : subjectNamespace
                binding.subjects["u:system:serviceaccount:\(namespace):\(name)"] =
                    "ServiceAccount \(Go.quote("\(name)/\(namespace)"))"
            default: break
            }
        }
        for key in binding.subjects.keys { bySubject[key, default: []].append(bindings.count) }
        bindings.append(binding)
    }

    /// The rules of a role that a binding names; nil when there is no such role.
    func rules(of binding: Binding) -> [PolicyRule]? {
        roles[binding.roleKind == "Role" ? "\(binding.namespace)/\(binding.roleName)" : "/\(binding.roleName)"]
    }

    /// The bindings that apply to a user: ClusterRoleBindings, and the RoleBindings of `namespace` unless it is empty.
    /// Each comes with a description of the subject that matched.
    func bindings(for user: UserInfo, namespace: String) -> [(binding: Binding, subject: String)] {
        var subjectByIndex: [Int: String] = [:]
        for key in ["u:\(user.name)"] + user.groups.map({ "g:\($0)" }) {
            for index in bySubject[key] ?? [] where subjectByIndex[index] == nil {
                subjectByIndex[index] = bindings[index].subjects[key] ?? ""
            }
        }
        return subjectByIndex.keys.sorted().compactMap { index in
            let binding = bindings[index]
            guard binding.namespace.isEmpty || (!namespace.isEmpty && binding.namespace == namespace) else {
                return nil
            }
            return (binding, subjectByIndex[index] ?? "")
        }
    }

    /// All rules of a user, and an error message for each missing role.
    func rules(for user: UserInfo, namespace: String) -> (rules: [PolicyRule], errors: [String]) {
        var allRules: [PolicyRule] = []
        var errors: [String] = []
        for (binding, _) in bindings(for: user, namespace: namespace) {
            if let rules = rules(of: binding) {
                allRules += rules
            } else {
                errors.append(Self.roleNotFoundMessage(binding))
            }
        }
        return (allRules, errors)
    }

    static func roleNotFoundMessage(_ binding: Binding) -> String {
        "\(binding.roleKind.lowercased()).rbac.authorization.k8s.io \(Go.quote(binding.roleName)) not found"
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
