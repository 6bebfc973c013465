// Webhooks that write their own certificates, as those of Knative, Tekton and kueue do: the manifest has neither an
// authority nor rules, and the webhook fills both in when it starts and again when it renews its certificate.
import API
import APIServer
import Testing

@Suite(.serialized) struct WebhookCertificateTests {
    private static let configuration = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations/own"

    /// The status of a create: 201 without the webhook, 418 by its refusal, 500 when the call fails.
    private func create(_ server: TestServer) throws -> Int {
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["generateName": "map-"]]
        return try server.json("POST", "/api/v1/namespaces/default/configmaps", body: map).status
    }

    private func write(_ webhook: JSON, to server: TestServer) throws {
        var stored = try server.json("GET", Self.configuration).body
        stored["webhooks"] = [webhook]
        #expect(try server.json("PUT", Self.configuration, body: stored).status == 200)
    }

    @Test func `a webhook is called with the rules and the authority that it wrote last`() async throws {
        let services = LoopbackServices()
        let server = try await TestServer(limits: { $0.services = services })
        let refusal: JSON = ["allowed": false, "status": ["code": 418]]
        let first = try await TestWebhook(server) { _, _ in refusal }
        let renewed = try await TestWebhook(server) { _, _ in refusal }
        services.lead(to: first.port)
        let complete = first.hook("own", ["configmaps"], path: "/")
        var untrusted = complete
        untrusted["clientConfig", "caBundle"] = nil
        var installed = untrusted
        installed["rules"] = nil

        try await server.configure("Validating", "own", [installed])
        #expect(try create(server) == 201)
        try write(untrusted, to: server)
        #expect(try create(server) == 500)
        try write(complete, to: server)
        #expect(try create(server) == 418)

        // The open connection to the first server was verified with an authority that no longer counts.
        try write(renewed.hook("own", ["configmaps"], path: "/"), to: server)
        #expect(try create(server) == 500)
        services.lead(to: renewed.port)
        #expect(try create(server) == 418)
        #expect(first.requests("/").count == 1)
        #expect(renewed.requests("/").count == 1)
        try await first.stop()
        try await renewed.stop()
        await server.stop()
    }
}
