// Patches whose whole body is `null`, which Go clients send for a list or a map without elements.
import API
import APIServer
import Testing

@Suite struct NullPatchTests {
    @Test func `null changes nothing as a JSON or strategic patch, and is refused as a merge patch`() async throws {
        let server = try await TestServer()
        let maps = "/api/v1/namespaces/default/configmaps"
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "m"], "data": ["a": "1"]]
        #expect(try server.json("POST", maps, body: map).status == 201)
        let before = try server.json("GET", "\(maps)/m").body
        for (type, status) in [("json", 200), ("strategic-merge", 200), ("merge", 400)] {
            let answer = try server.curl(
                "PATCH", "\(maps)/m", body: "null", contentType: "application/\(type)-patch+json")
            #expect(answer.status == status, "\(type): \(answer)")
        }
        let after = try server.json("GET", "\(maps)/m").body
        #expect(after["data"] == before["data"] && after.resourceVersion == before.resourceVersion)
        await server.stop()
    }
}
