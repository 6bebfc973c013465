// The administrators' group: its binding is made once, and who deletes it takes their rights away.
import API
import APIServer
import Access
import Testing

@Suite struct AdministratorTests {
    @Test func `the administrators are bound once in the life of a cluster`() async throws {
        let server = try await TestServer()
        let bootstrap = Bootstrap(client: server.client)
        for _ in 0..<2 { try await bootstrap.bindAdministratorsOnce() }
        let name = Administrators.group
        let binding = try await server.client.get(.clusterRoleBindings, namespace: nil, name: name)
        #expect(binding["roleRef", "name"] == "cluster-admin")
        #expect(binding["subjects"]?[0]?["name"] == "tern:cluster-admins")
        try await server.client.delete(.clusterRoleBindings, namespace: nil, name: name, DeleteOptions())
        try await bootstrap.bindAdministratorsOnce()
        let gone = await #expect(throws: StatusError.self) {
            try await server.client.get(.clusterRoleBindings, namespace: nil, name: name)
        }
        #expect(gone?.isNotFound == true)
        await server.stop()
    }
}
