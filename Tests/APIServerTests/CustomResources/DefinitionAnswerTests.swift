// Recorded exchanges about CustomResourceDefinitions and their objects, repeated against a whole server with its loops.
// What differs stands with its reason in `Data/Golden/api/definition-differences.tsv`.
import API
import APIServer
import Controllers
import Objects
import TestSupport
import Testing

@Suite struct DefinitionAnswerTests {
    @Test func `recorded requests for custom resources are answered as the real server answered them`() async throws {
        let recorded = try RecordedAnswer.all("definitions")
        let known = try RecordedAnswer.differences("definition-differences")
        #expect(recorded.count > 50)
        let server = try await TestServer { policy in
            policy.staticTokens["admintoken"] = UserInfo(
                name: "admin", uid: "1", groups: ["system:masters", "system:authenticated"])
        }
        let loops = server.startLoops()
        let namespace: JSON = ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": "oracle"]]
        _ = try await server.client.create(.namespaces, namespace: nil, namespace)
        let replay = try AnswerReplay(server)
        for one in recorded {
            let lines = try await replay.run(one)
            switch (lines.isEmpty, known[one.id]) {
            case (true, let reason?): Issue.record("\(one) no longer differs, take it off the list (\(reason))")
            case (false, nil): Issue.record("\(one)\n  \(lines.prefix(12).joined(separator: "\n  "))")
            default: break
            }
            try await Self.settle(after: one, server)
        }
        await replay.end()
        loops.stop()
        await server.stop()
    }

    /// The recording waited until the loops had done their part.
    private static func settle(after one: RecordedAnswer, _ server: TestServer) async throws {
        let name = one.tree["body"]?.name ?? one.path.split(separator: "/").last.map(String.init) ?? ""
        guard one.path.contains("customresourcedefinitions"), one.code < 300 else { return }
        try await eventually("the definition \(name) is settled after \(one)") {
            do throws(StatusError) {
                let found = try await server.client.get(.customResourceDefinitions, namespace: nil, name: name)
                return found["status", "conditions"]?.elements.isEmpty == false && !found.isBeingDeleted
            } catch {
                guard error.isNotFound else { throw error }
                return true
            }
        }
    }
}
