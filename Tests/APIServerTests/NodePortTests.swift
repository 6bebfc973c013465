// A node port belongs to one Service, with all protocols.
import API
import APIServer
import KVCore
import KVReplica
import Objects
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
        [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name)],
            "spec": ["type": "NodePort", "ports": .array(ports)]
        ]
    }

    private static func create(_ service: JSON, on server: TestServer) async -> Int {
        do {
            _ = try await server.client.create(.services, namespace: "default", service)
            return 201
        } catch { return Int(error.code) }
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

    @Test func `two stored Services keep their protocols of one node port`() async throws {
        let server = try await TestServer()
        #expect(try server.json("POST", services, body: service("a", entry(80, "TCP"))).status == 201)
        var stored = try server.json("POST", services, body: service("b", entry(80, "UDP", nodePort: 30011))).body
        stored["spec", "ports"] = [entry(80, "UDP")]
        let records = "/registry/allocations/nodeport/"
        let move: [Op] = [
            .put(StoreKey.object(.services, namespace: "default", name: "b"), StoredObject.encode(stored)),
            .put(Key(records + "30010/UDP"), Array("default/b".utf8)), .delete(Key(records + "30011/UDP"))
        ]
        _ = try await server.replica.propose(Txn(success: move))

        #expect(try server.json("PUT", "\(services)/a", body: service("a", entry(81, "TCP"))).status == 200)
        #expect(try server.json("PUT", "\(services)/b", body: service("b", entry(81, "UDP"))).status == 200)
        #expect(try server.json("PUT", "\(services)/a", body: service("a", entry(81, "UDP"))).status == 422)
        #expect(try server.json("DELETE", "\(services)/a").status == 200)
        #expect(try server.json("POST", services, body: service("c", entry(80, "TCP"))).status == 422)
        #expect(try server.json("DELETE", "\(services)/b").status == 200)
        #expect(try server.json("POST", services, body: service("c", entry(80, "TCP"))).status == 201)
        await server.stop()
    }

    @Test func `one of three concurrent Services gets the node port`() async throws {
        let server = try await TestServer()
        for port in Int64(30010)..<30030 {
            let codes = await withTaskGroup(of: Int.self, returning: [Int].self) { group in
                for name in ["TCP", "UDP", "SCTP"] {
                    let body = service("\(name.lowercased())\(port)", entry(80, name, nodePort: port))
                    group.addTask { await Self.create(body, on: server) }
                }
                var codes: [Int] = []
                for await code in group { codes.append(code) }
                return codes
            }
            #expect(codes.sorted() == [201, 422, 422])
        }
        await server.stop()
    }

    @Test func `a Service can have 2,000 node ports`() async throws {
        let server = try await TestServer()
        var large = service("a")
        large["spec", "ports"] = .array((1...2000).map { entry($0, "UDP", nodePort: 30000 + $0) })
        #expect(try server.json("POST", services, body: large).status == 201)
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
