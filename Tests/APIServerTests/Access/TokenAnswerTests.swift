// These tests check the metadata and warnings of an answer to a TokenRequest, and the node that its token names.
import API
import APIServer
import Testing

@Suite(.serialized) struct TokenAnswerTests {
    private static let path = "/api/v1/namespaces/default/serviceaccounts/default/token"
    private static let request: JSON = ["apiVersion": "authentication.k8s.io/v1", "kind": "TokenRequest", "spec": [:]]

    private func withAccount(_ body: (TestServer, JSON) async throws -> Void) async throws {
        let server = try await TestServer(adjust: { $0.tokenSecondsMax = 7200 })
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        try await body(server, try await server.client.create(.serviceAccounts, namespace: "default", account))
        await server.stop()
    }

    @Test func `an answer can be sent again as a request`() async throws {
        try await withAccount { server, account in
            let first = try server.json("POST", Self.path, body: Self.request)
            #expect(first.body.uid == account.uid)
            #expect(try server.json("POST", Self.path, body: first.body).status == 201)
            var foreign = first.body
            foreign["metadata", "namespace"] = "other"
            #expect(try server.json("POST", Self.path, body: foreign).status == 400)
        }
    }

    @Test(arguments: [(7200, false), (7800, true)] as [(Int64, Bool)])
    func `a shortened token comes with a warning`(seconds: Int64, warns: Bool) async throws {
        try await withAccount { server, _ in
            var request = Self.request
            request["spec", "expirationSeconds"] = .int(seconds)
            let answer = try server.curl("POST", Self.path, body: request.text, more: ["-i"])
            #expect(answer.status == 201)
            #expect(answer.body.contains("expiration of \(seconds) seconds shortened to 7200 seconds") == warns)
        }
    }

    @Test func `a pod's token names a node that has no object`() async throws {
        try await withAccount { server, _ in
            let spec: JSON = ["nodeName": "absent", "containers": [["name": "c", "image": "i"]]]
            let pod: JSON = ["apiVersion": "v1", "kind": "Pod", "metadata": ["name": "p"], "spec": spec]
            _ = try await server.client.create(.pods, namespace: "default", pod)
            var request = Self.request
            request["spec", "boundObjectRef"] = ["apiVersion": "v1", "kind": "Pod", "name": "p"]
            let token = try #require(try server.json("POST", Self.path, body: request).body["status", "token"])
            let review: JSON = [
                "apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": ["token": token]
            ]
            let answer = try server.json("POST", "/apis/authentication.k8s.io/v1/tokenreviews", body: review)
            let extra = answer.body["status", "user", "extra"]
            #expect(extra?["authentication.kubernetes.io/node-name"] == ["absent"], "\(answer)")
            #expect(extra?["authentication.kubernetes.io/node-uid"] == nil)
        }
    }
}
