// The permissions of each default role, over all resources, verbs and scopes, compared with the table of Kubernetes'
// own default roles (`Data/Golden/policy/default-roles.tsv`).
import API
import Access
import Foundation
import Objects
import Testing

/// One rule of the table, and the plainest possible reading of it.
private struct TableRule {
    var verbs: [String]
    var groups: [String]
    var resources: [String]
    /// Of objects; of a rule without resources: paths.
    var names: [String]

    func allowsPath(_ verb: String, _ path: String) -> Bool {
        guard resources.isEmpty, groups == ["-"], verbs.contains("*") || verbs.contains(verb) else { return false }
        return names.contains { $0 == path || ($0.hasSuffix("*") && path.hasPrefix($0.dropLast())) }
    }

    func allows(_ verb: String, _ group: String, _ resource: String, _ name: String) -> Bool {
        guard verbs.contains("*") || verbs.contains(verb), groups.contains("*") || groups.contains(group) else {
            return false
        }
        let tail = resource.split(separator: "/").dropFirst().first.map { "*/\($0)" }
        guard resources.contains("*") || resources.contains(resource) || tail.map(resources.contains) == true else {
            return false
        }
        return names.isEmpty || names.contains(name)
    }
}

private struct DefaultRole: Sendable, CustomStringConvertible {
    var kind: String
    var namespace: String
    var name: String
    var description: String { "\(kind) \(namespace)/\(name)" }
}

/// The roles and rules of the table.
private struct RoleTable {
    var roles: [DefaultRole] = []
    var rules: [String: [TableRule]] = [:]
    /// Every group and resource that a rule names, and those that are served.
    var resources: [(group: String, resource: String)] = []
    /// Every path that a rule names, one below it, and some that none names.
    var paths: Set<String> = ["/", "/apis/apps/v1", "/logs", "/metrics/cadvisor", "/debug/pprof/heap", "/livezz"]
    var verbs = Set(["get", "list", "watch", "create", "update", "patch", "delete", "deletecollection", "bind"])

    init() throws {
        let file = URL(fileURLWithPath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
            .deletingLastPathComponent().appendingPathComponent("Data/Golden/policy/default-roles.tsv")
        var known = Set(SchemaTable().served.map { "\($0.group) \($0.plural)" })
        for line in try String(contentsOf: file, encoding: .utf8).split(separator: "\n") where !line.hasPrefix("#") {
            let columns = line.split(separator: "\t", omittingEmptySubsequences: false).map(String.init)
            func list(_ place: Int) -> [String] { columns[place].split(separator: ",").map(String.init) }
            let role = DefaultRole(kind: columns[0], namespace: columns[1], name: columns[2])
            if rules[role.description] == nil { roles.append(role) }
            let groups = list(4).map { $0 == "core" ? "" : $0 }
            let rule = TableRule(verbs: list(3), groups: groups, resources: list(5), names: list(6))
            rules[role.description, default: []].append(rule)
            verbs.formUnion(rule.verbs.filter { $0 != "*" })
            if groups == ["-"] { paths.formUnion(rule.names.flatMap { [$0, "\($0)/below", "\($0.dropLast())x"] }) }
            for group in groups where group != "*" {
                known.formUnion(rule.resources.filter { !$0.hasPrefix("*") }.map { "\(group) \($0)" })
            }
        }
        resources = known.sorted().map { text in
            let parts = text.split(separator: " ", omittingEmptySubsequences: false)
            return (String(parts[0]), String(parts[1]))
        }
    }

    /// With what an aggregated role takes in.
    func rules(of role: DefaultRole) -> [TableRule] {
        let parts = ["view": ["view"], "edit": ["edit", "view"], "admin": ["admin", "edit", "view"]][role.name] ?? []
        // The masters serve the usage, and give the right that metrics-server's manifest gives.
        let usage = TableRule(
            verbs: ["get", "list", "watch"], groups: ["metrics.k8s.io"], resources: ["pods", "nodes"], names: [])
        return (rules[role.description] ?? []) + (parts.isEmpty ? [] : [usage])
            + parts.flatMap { rules["ClusterRole /system:aggregate-to-\($0)"] ?? [] }
    }
}

/// Default roles and one binding of the user `u`; compiled once.
private struct BoundReader: ObjectReader {
    var memory = MemoryReader.cluster
    var stamp: Int64? { 1 }
    func get(_ resource: GroupVersionResource, namespace: String?, name: String) -> JSON? {
        memory.get(resource, namespace: namespace, name: name)
    }
    func list(_ resource: GroupVersionResource, namespace: String?) -> [JSON] {
        memory.list(resource, namespace: namespace)
    }

    init(_ role: DefaultRole, everywhere: Bool) {
        let binding: JSON = [
            "metadata": everywhere ? ["name": "u"] : ["name": "u", "namespace": .string(Self.home(role))],
            "roleRef": ["kind": .string(role.kind), "name": .string(role.name)],
            "subjects": [["kind": "User", "name": "u"]]
        ]
        memory.add(everywhere ? .clusterRoleBindings : .roleBindings, binding)
    }

    static func home(_ role: DefaultRole) -> String { role.namespace.isEmpty ? "own" : role.namespace }
}

@Suite struct DefaultRoleTests {
    /// Differences between the table and the authorizer for one binding, at most a few.
    private func differences(_ role: DefaultRole, _ table: RoleTable, everywhere: Bool) throws -> [String] {
        let reader = BoundReader(role, everywhere: everywhere)
        let authorizer = Authorizer(nodeRules: [])
        let rules = table.rules(of: role)
        let home = BoundReader.home(role)
        let names = [""] + Set(rules.flatMap(\.names)).sorted()
        var found: [String] = []
        let user = UserInfo(name: "u")
        for (group, full) in table.resources {
            let parts = full.split(separator: "/", maxSplits: 1).map(String.init)
            for verb in table.verbs.sorted() {
                for name in names {
                    let isGranted = rules.contains { $0.allows(verb, group, full, name) }
                    for scope in [home, "another", ""] {
                        let request = RequestAttributes(
                            user: user, verb: verb, isResourceRequest: true, group: group, resource: parts[0],
                            subresource: parts.count > 1 ? parts[1] : "", namespace: scope, name: name)
                        let isAllowed = authorizer.authorize(request, reader: reader).outcome == .allowed
                        let isWanted = isGranted && (everywhere || scope == home)
                        if isAllowed != isWanted {
                            found.append("\(verb) \(group)/\(full) \(name) in '\(scope)': \(isAllowed)")
                        }
                    }
                }
            }
        }
        return Array(found.prefix(10))
    }

    @Test func `each default role allows the same paths as in Kubernetes, and only by a ClusterRoleBinding`() throws {
        let table = try RoleTable()
        #expect(table.paths.count > 40)
        for role in table.roles where role.kind == "ClusterRole" {
            let rules = table.rules(of: role)
            for everywhere in [true, false] {
                let reader = BoundReader(role, everywhere: everywhere), authorizer = Authorizer(nodeRules: [])
                for path in table.paths.sorted() {
                    for verb in ["get", "post", "put", "delete"] {
                        let request = RequestAttributes(
                            user: UserInfo(name: "u"), verb: verb, isResourceRequest: false, path: path)
                        let isAllowed = authorizer.authorize(request, reader: reader).outcome == .allowed
                        let isWanted = everywhere && rules.contains { $0.allowsPath(verb, path) }
                        #expect(isAllowed == isWanted, "\(role): \(verb) \(path)")
                    }
                }
            }
        }
    }

    @Test func `each default role gives the same permissions as in Kubernetes, only where it is bound`() throws {
        let table = try RoleTable()
        #expect(table.roles.count > 60 && table.resources.count > 100)
        for role in table.roles {
            #expect(try differences(role, table, everywhere: false) == [], "\(role) bound in a namespace")
            if role.kind == "ClusterRole" {
                #expect(try differences(role, table, everywhere: true) == [], "\(role) bound in the cluster")
            }
        }
    }
}
