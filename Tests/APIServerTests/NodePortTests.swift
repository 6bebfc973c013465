// A node port belongs to one Service, with all protocols.
import API
import APIServer
import TestSupport
import Testing

struct NodePortTests {
    private let services = "/api/v1/namespaces/default/services"

    private func entry(_ port: Int64, _ portProtocol: String, nodePort: Int64 = 30010) -> JSON {
        [
            "name": .string("\(portProtocol.lowercased())\(port)"), "port": .int(port),
            "protocol": .string(portProtocol), "nodePort": .int(nodePort)
        ]
    }

    private func service(_ name: String, _ ports: JSON...) -> JSON {
        ["metadata": ["name": .string(name)], "spec": ["type": "NodePort", "ports": .array(ports)]]
    }

    @Test(arguments: ["UDP", "SCTP"])
    func `another Service gets no protocol of a node port until the port is free`(other: String) async throws {
        let server = try await TestServer()
        let second = service("b", entry(80, other))
        #expect(try server.json("POST", services, body: service("a", entry(80, "TCP"))).status == 201)
        let refusal = try server.json("POST", services, body: second)
        #expect(refusal.status == 422)
        #expect(refusal.body["message"]?.string?.hasSuffix("provided port is already allocated") == true)
        #expect(try server.json("PUT", "\(services)/a", body: service("a", entry(80, other))).status == 200)
        #expect(try server.json("POST", services, body: service("b", entry(80, "TCP"))).status == 422)
        #expect(try server.json("DELETE", "\(services)/a").status == 200)
        #expect(try server.json("POST", services, body: second).status == 201)
        await server.stop()
    }

    @Test func `a new Service shares a node port only between entries with the same port`() async throws {
        let server = try await TestServer()
        let different = service("a", entry(53, "TCP"), entry(54, "UDP"))
        #expect(try server.json("POST", services, body: different).status == 422)
        let created = try server.json(
            "POST", services, body: service("a", entry(53, "TCP", nodePort: 0), entry(53, "UDP")))
        #expect(created.body["spec", "ports"]?.elements.map { $0["nodePort"] } == [30010, 30010])
        #expect(try server.json("PUT", "\(services)/a", body: different).status == 200)
        await server.stop()
    }
}
