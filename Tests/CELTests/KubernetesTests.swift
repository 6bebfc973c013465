// Expressions of ours with what kube-apiserver 1.36 made of them: type, value or error, what they cost, and what they
// were estimated to cost. Costs decide which rules a cluster accepts.
import API
import CEL
import Testing

/// Answers as the recorded authorizer did: `get` is allowed, `fail` fails.
struct ScriptedAuthorizer: CELAuthorizer {
    func decide(_ check: CELAccessCheck) -> CELAccessDecision {
        let user = check.serviceAccount.map { "system:serviceaccount:\($0.namespace):\($0.name)" } ?? "alice"
        let asked = [
            user, check.verb, check.path, check.group, check.resource, check.subresource, check.namespace, check.name
        ]
        return CELAccessDecision(
            isAllowed: check.verb == "get", reason: asked.joined(separator: "|"),
            error: check.verb == "fail" ? "broken" : "")
    }
}

@Suite struct KubernetesTests {
    private let environment: CELEnvironment
    private let bindings: [String: CELBinding]

    init() throws {
        let data = try JSON.parse(try GoldenLine.text("object.json"))
        let schema = try #require(CELSchema(openAPI: data["schema"] ?? .null, isResourceRoot: true))
        let (object, old) = (data["object"] ?? .null, data["old"] ?? .null)
        environment = CELEnvironment.kubernetes.declaring("self", schema).declaring("oldSelf", schema)
            .declaring("object", .dynamic).declaring("authorizer", .authorizer).declaringPatches()
        bindings = [
            "self": .data(object, schema), "oldSelf": .data(old, schema), "object": .data(object, .dynamic),
            "authorizer": .value(.authorizer(ScriptedAuthorizer()))
        ]
    }

    private func outcome(_ text: String) -> (result: String, cost: String) {
        let program: CELProgram
        do { program = try environment.compile(text) } catch {
            return (error.issues.isEmpty ? "! \(error)" : "issues \(error)", "")
        }
        let outcome = program.evaluate(bindings)
        let cost = "\(outcome.cost) \(program.cost.min) \(program.cost.max)"
        switch outcome.result {
        case .success(let value): return ("\(program.type.declaredName) = \(value)".replacing("\n", with: "\\n"), cost)
        case .failure(let failure): return ("\(program.type.declaredName) ! \(failure)", cost)
        }
    }

    @Test func `expressions give, cost and are estimated as in Kubernetes`() throws {
        let lines = try GoldenLine.read("kubernetes.tsv")
        #expect(lines.count > 300)
        for line in lines {
            let text = try line.string(0)
            let found = outcome(text)
            var expected = line.columns[1]
            if expected.hasPrefix("issues ") {
                expected = "issues " + (try JSON.parse(String(expected.dropFirst(7))).string ?? "")
            }
            #expect(found.result == expected, "\(text)")
            // The cost of a failed expression up to its failure is not compared.
            let isValue = line.columns[1].contains(" = ")
            if isValue, !line.columns[2].isEmpty {
                #expect(found.cost == line.columns[2], "cost, least and most of \(text)")
            }
        }
    }
}
