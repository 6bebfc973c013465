// Validation rules that Kubernetes accepts in a definition, and Tern must accept too.
import API
import Testing

@Suite(.serialized) struct AcceptedRuleTests {
    private func create(spec: JSON) async throws {
        let server = try await TestServer()
        let definition = CustomResourceTests.definition(["type": "object", "properties": ["spec": spec]])
        let answer = try server.json("POST", CustomResourceTests.definitions, body: definition)
        #expect(answer.status == 201, "\(answer.body)")
        await server.stop()
    }

    @Test func `a rule and a message may end with the line break of a YAML block`() async throws {
        let rules: JSON = [["rule": "self > 0\n"], ["rule": "self < 9", "message": "too large\n"]]
        try await create(spec: ["type": "integer", "x-kubernetes-validations": rules])
    }

    @Test func `a property of an atomic object may have a transition rule`() async throws {
        let size: JSON = ["type": "integer", "x-kubernetes-validations": [["rule": "self == oldSelf"]]]
        try await create(spec: ["type": "object", "x-kubernetes-map-type": "atomic", "properties": ["size": size]])
    }
}
