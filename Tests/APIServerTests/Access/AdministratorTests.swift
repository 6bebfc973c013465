// The administrators' group: its binding is made once, and who deletes it takes their rights away.
import API
import APIServer
import Access
import NetPKI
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

    @Test func `a kubelet of the first release gets the certificate that it expects`() throws {
        var access = KubeletAccess(tls: try ClientTLS(trustRootsPEM: nil))
        let former = try ClientTLS(trustRootsPEM: nil)
        access.legacyTLS = former
        #expect(access.tunnelTLS(["metadata": ["name": "w1"]]) === former)
        var node: JSON = ["metadata": ["annotations": [NodeKeys.annotation: "tokens="]]]
        node["status", "nodeInfo", "kubeletVersion"] = .string(APIServerConfiguration(name: "m1").gitVersion)
        #expect(access.tunnelTLS(node) === access.tls)
        node["status", "nodeInfo", "kubeletVersion"] = "v1.36.0+tern.1"
        #expect(access.tunnelTLS(node) === former, "the node went back to the earlier release")
    }
}
