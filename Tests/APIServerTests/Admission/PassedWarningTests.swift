// Warnings of webhooks on the requests that do not write one object.
import API
import APIServer
import Testing

@Suite(.serialized) struct PassedWarningTests {
    @Test func `a deleted collection and a connection pass on the warnings of a webhook`() async throws {
        let services = LoopbackServices()
        let server = try await TestServer(limits: { $0.services = services })
        let hook = try await TestWebhook(server) { _, _ in ["allowed": true, "warnings": ["seen"]] }
        services.lead(to: hook.port)
        for name in ["a", "b"] {
            let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)]]
            _ = try await server.client.create(.configMaps, namespace: "default", map)
        }
        try await server.configure("Validating", "v", [hook.hook("warn", ["*/*"], path: "/warn")])
        for (method, path, status) in [
            ("DELETE", "configmaps", 200), ("POST", "pods/p/exec?command=ls&stdout=1", 404),
            ("GET", "services/s/proxy/", 404)
        ] {
            let answer = try server.curl(method, "/api/v1/namespaces/default/" + path, more: ["-i"])
            #expect(answer.status == status, "\(path): \(answer)")
            #expect(answer.body.ranges(of: #"299 - "seen""#).count == 1, "\(path): \(answer)")
        }
        try await hook.stop()
        await server.stop()
    }
}
