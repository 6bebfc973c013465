// The index of roles follows a store by its changes. It must answer as an index that is built from the same view.
import API
import APIServer
import Access
import KVCore
import Objects
import Raft
import Testing

/// A reader that can only list, so that an index is built from all its objects.
private struct ListingReader: ObjectReader {
    let base: ViewReader
    var stamp: Int64? { base.view.revision.rawValue }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) -> JSON? {
        base.get(resource, namespace: namespace, name: name)
    }

    func list(_ resource: GroupVersionResource, namespace: String?) -> [JSON] {
        base.list(resource, namespace: namespace)
    }
}

struct RoleChangeTests {
    private static let verbs: [String] = ["get", "list", "delete"]

    /// Deletes a random role or binding, and mostly creates another one under its name.
    private static func change(_ client: InProcessClient, _ dice: inout SeededGenerator) async throws {
        func roll(_ count: Int) -> Int { Int.random(in: 0..<count, using: &dice) }
        let (isBinding, isLocal) = (roll(4) > 0, roll(3) > 0)
        let resource: GroupVersionResource =
            isBinding ? (isLocal ? .roleBindings : .clusterRoleBindings) : (isLocal ? .roles : .clusterRoles)
        let (namespace, name) = (isLocal ? ["default", "other"][roll(2)] : nil, "x\(roll(isBinding ? 12 : 2))")
        do throws(StatusError) {
            try await client.delete(resource, namespace: namespace, name: name, DeleteOptions())
        } catch { try #require(error.isNotFound) }
        guard roll(4) > 0 else { return }
        var object: JSON = [
            "apiVersion": "rbac.authorization.k8s.io/v1", "metadata": ["name": .string(name)],
            "kind": .string((isLocal ? "Role" : "ClusterRole") + (isBinding ? "Binding" : ""))
        ]
        if isBinding {
            object["roleRef"] = [
                "apiGroup": "rbac.authorization.k8s.io", "kind": isLocal && roll(2) == 0 ? "Role" : "ClusterRole",
                "name": .string("x\(roll(2))")
            ]
            object["subjects"] = .array(
                (0..<2).map { _ in ["kind": roll(2) == 0 ? "User" : "Group", "name": .string("s\(roll(3))")] })
        } else {
            object["rules"] = [["apiGroups": [""], "resources": ["pods"], "verbs": [.string(verbs[roll(3)])]]]
        }
        _ = try await client.create(resource, namespace: namespace, object)
    }

    /// The rules, the missing roles and the reasons of some users.
    private static func answers(_ authorizer: RoleAuthorizer, _ reader: any ObjectReader) -> [String] {
        (0..<3).flatMap { number in
            ["", "default", "other"].flatMap { namespace -> [String] in
                let user = UserInfo(name: "s\(number)", groups: ["s0"])
                let (rules, errors) = authorizer.rules(for: user, namespace: namespace, reader: reader)
                let reasons = verbs.map { verb in
                    let request = RequestAttributes(
                        user: user, verb: verb, isResourceRequest: true, resource: "pods", namespace: namespace)
                    return authorizer.authorize(request, reader: reader).reason
                }
                return rules.map(\.json.text) + errors + reasons
            }
        }
    }

    @Test(arguments: 1...2) func `an index that moves between newer and older views answers as a new one`(
        _ seed: UInt64
    ) async throws {
        let server = try await TestServer()
        _ = try await server.client.create(
            .namespaces, namespace: nil, ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": "other"]])
        var dice = SeededGenerator(seed: seed)
        var history: [(reader: ViewReader, expected: [String])] = []
        let following = RoleAuthorizer()
        for step in 0..<30 {
            for _ in 0..<3 { try await Self.change(server.client, &dice) }
            let reader = server.server.objects.reader()
            history.append((reader, Self.answers(RoleAuthorizer(), ListingReader(base: reader))))
            for index in [Int.random(in: 0...step, using: &dice), step] {
                #expect(Self.answers(following, history[index].reader) == history[index].expected, "\(step), \(index)")
            }
        }
        #expect(Set(history.map(\.expected)).count > 15)
        await server.stop()
    }

    @Test func `a cursor returns only the keys that changed, in both directions`() async throws {
        let server = try await TestServer()
        func create(_ name: String) async throws {
            let role: JSON = [
                "apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": ["name": .string(name)]
            ]
            _ = try await server.client.create(.clusterRoles, namespace: nil, role)
        }
        for number in 0..<30 { try await create("r\(number)") }
        let prefix = Key(StoreKey.prefix(.clusterRoles))
        let before = server.server.objects.reader().view
        var cursor = ChangeCursor()
        let all = cursor.advance(to: before, prefix: prefix)
        #expect(all.count == before.count(.prefix(prefix)) && all.count > 20)
        try await server.client.delete(.clusterRoles, namespace: nil, name: "r17", DeleteOptions())
        try await create("a")
        let after = server.server.objects.reader().view
        let changed = ["a", "r17"].map { StoreKey.object(.clusterRoles, namespace: nil, name: $0) }
        let found = [after, after, before].map { cursor.advance(to: $0, prefix: prefix) }
        #expect(found == [changed, [], changed])
        cursor.reportAgain(all[0])
        let repeated = [before, before].map { cursor.advance(to: $0, prefix: prefix) }
        #expect(repeated == [[all[0]], []])
        await server.stop()
    }
}
