// The files and flags that name a master's authorizers.
import API
import Access
import Objects
import Testing

@Suite struct AuthorizationSettingsTests {
    private func file(_ authorizers: JSON, kind: String = "AuthorizationConfiguration") -> JSON {
        ["apiVersion": "apiserver.config.k8s.io/v1", "kind": .string(kind), "authorizers": authorizers]
    }

    private func webhook(_ changes: JSON = [:]) -> JSON {
        var rules: JSON = [
            "timeout": "3s", "subjectAccessReviewVersion": "v1", "matchConditionSubjectAccessReviewVersion": "v1",
            "failurePolicy": "Deny", "connectionInfo": ["type": "KubeConfigFile", "kubeConfigFile": "/hook"]
        ]
        for member in changes.object?.members ?? [] { rules[member.key] = member.value.isNull ? nil : member.value }
        return [["type": "Webhook", "name": "hook", "webhook": rules], ["type": "RBAC", "name": "rbac"]]
    }

    private func refusal(_ file: JSON) -> String? {
        do { _ = try AuthorizationSettings(file: file) } catch { return error.description }
        return nil
    }

    @Test func `a file names authorizers in their order, with Kubernetes' defaults`() throws {
        let settings = try AuthorizationSettings(file: file(webhook()))
        #expect(settings.steps.count == 2)
        let rules = try #require(settings.webhooks.first)
        #expect(rules.name == "hook" && rules.kubeconfig == "/hook" && rules.deniesOnFailure)
        #expect(rules.timeout == .seconds(3))
        #expect(rules.authorizedTTL == .seconds(300) && rules.unauthorizedTTL == .seconds(30))
        let changes: JSON = ["authorizedTTL": "1m30s", "cacheUnauthorizedRequests": false]
        let changed = try AuthorizationSettings(file: file(webhook(changes))).webhooks.first
        #expect(changed?.authorizedTTL == .seconds(90) && changed?.unauthorizedTTL == nil)
    }

    @Test(
        arguments: [
            (["timeout": .null], "authorizers[0].timeout: Required value"),
            (["timeout": "31s"], #"authorizers[0].timeout: Invalid value: "31s": must be > 0s and <= 30s"#),
            (["timeout": "soon"], "must be a duration such as 3s"),
            (["failurePolicy": .null], "authorizers[0].failurePolicy: Required value"),
            (["failurePolicy": "Allow"], #"Unsupported value: "Allow": supported values: "NoOpinion", "Deny""#),
            (["connectionInfo": ["type": "KubeConfigFile", "kubeConfigFile": "hook"]], "must be an absolute path"),
            (["connectionInfo": ["type": "InClusterConfig"]], "cannot be used by the API server itself"),
            (["matchConditions": [["expression": "request.user"]]], "must evaluate to bool"),
            (["matchConditions": [["expression": "request.nothing == 1"]]], "undefined field 'nothing'"),
            (["failurepolicy": "Deny"], "authorizers[0].webhook.failurepolicy: Forbidden: unknown field")
        ] as [(JSON, String)])
    func `a webhook with a wrong setting is refused, and the field is named`(changes: JSON, why: String) {
        let refused = refusal(file(webhook(changes))) ?? "accepted"
        #expect(refused.contains(why), "\(refused)")
    }

    @Test(
        arguments: [
            ([], "at least one authorization mode must be defined"),
            ([["type": "RBAC", "name": "rbac"], ["type": "RBAC", "name": "rbac"]], "Duplicate value"),
            ([["type": "RBAC", "name": "other"]], "must be rbac for type RBAC"),
            ([["type": "Rbac", "name": "rbac"]], "Unsupported value"),
            ([["type": "ABAC", "name": "abac"]], "is not supported"),
            ([["type": "Webhook", "name": "hook"]], "required when type=Webhook"),
            ([["type": "Webhook", "name": "No Name", "webhook": [:]]], "authorizer name is invalid")
        ] as [(JSON, String)])
    func `a list of authorizers that Kubernetes refuses is refused`(authorizers: JSON, why: String) {
        let refused = refusal(file(authorizers)) ?? "accepted"
        #expect(refused.contains(why), "\(refused)")
    }

    @Test func `the modes of kubeadm's manifests are what every master does`() throws {
        #expect(AuthorizationSettings().isDefault)
        #expect(try AuthorizationSettings(modes: ["Node", "RBAC"], webhook: nil).isDefault)
        #expect(try !AuthorizationSettings(modes: ["RBAC"], webhook: nil).isDefault)
        #expect(try !AuthorizationSettings(modes: ["AlwaysAllow"], webhook: nil).isDefault)
    }

    @Test(arguments: [
        (["RBAC", "RBAC"], "specified more than once"), (["ABAC"], "is not supported"), (["rbac"], "not a valid mode"),
        (["Webhook"], "config file not passed"), ([""], "not a valid mode"), ([], "at least one")
    ])
    func `wrong modes are refused`(modes: [String], why: String) {
        do {
            _ = try AuthorizationSettings(modes: modes, webhook: nil)
            Issue.record("\(modes) is accepted")
        } catch { #expect(error.description.contains(why), "\(error)") }
    }
}
