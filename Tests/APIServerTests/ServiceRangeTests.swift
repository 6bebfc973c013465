// The addresses of Services: their ranges, their IPAddress objects, and the search for a free one.
import API
import APIServer
import KVCore
import Kinds
import Objects
import Testing

@Suite struct ServiceRangeTests {
    private func range(_ name: String, _ cidr: String, ready: String? = nil, isDeleted: Bool = false) -> JSON {
        var object: JSON = [
            "kind": "ServiceCIDR", "apiVersion": "networking.k8s.io/v1", "metadata": ["name": .string(name)],
            "spec": ["cidrs": [.string(cidr)]]
        ]
        if let ready { object["status"] = ["conditions": [["type": "Ready", "status": .string(ready)]]] }
        if isDeleted { object["metadata", "deletionTimestamp"] = "2026-01-01T00:00:00Z" }
        return object
    }

    private func allocate(_ ranges: [JSON], clusterIP: String = "") throws -> String {
        let kinds = KindTable(network: ServiceNetwork(cidr: "10.0.0.0/24"))
        var reader = MemoryReader()
        for range in ranges { reader.add(.serviceCIDRs, range) }
        var body: JSON = [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": "s", "namespace": "oracle"],
            "spec": ["ports": [["port": 80]]]
        ]
        if !clusterIP.isEmpty { body["spec", "clusterIP"] = .string(clusterIP) }
        let stored = try Fixture.stored(kinds, .services, body)
        var write = Fixture.write(
            .create, Fixture.request(Fixture.user("admin"), "create", .services, namespace: "oracle"), stored)
        try kinds.behavior(.services).allocate(&write, reader: reader, view: KVView())
        return write.object["spec", "clusterIP"]?.string ?? ""
    }

    @Test func `the masters' own range is used unless its ServiceCIDR is being deleted, others when ready`() throws {
        #expect(try allocate([]).hasPrefix("10.0.0."))
        #expect(try allocate([range("kubernetes", "10.7.0.0/24")]).hasPrefix("10.0.0."))
        let first = range("kubernetes", "10.0.0.0/24", isDeleted: true)
        #expect(try allocate([first, range("more", "10.8.0.0/24")]).hasPrefix("10.8.0."))
        #expect(throws: StatusError.self) { try allocate([first, range("more", "10.8.0.0/24", ready: "False")]) }
    }

    @Test func `a client chooses an address in any ready range`() throws {
        let ranges = [range("kubernetes", "10.7.0.0/24", ready: "True"), range("more", "203.0.113.0/24")]
        #expect(try allocate(ranges, clusterIP: "203.0.113.10") == "203.0.113.10")
        #expect(throws: StatusError.self) { try allocate(ranges, clusterIP: "10.9.0.5") }
    }

    @Test func `a range that is a single address has none for Services`() throws {
        let first = range("kubernetes", "10.0.0.0/24", isDeleted: true)
        for (cidr, address) in [("203.0.113.5/32", "203.0.113.5"), ("2001:db8::5/128", "2001:db8::5")] {
            #expect(throws: StatusError.self) { try allocate([first, range("one", cidr)]) }
            #expect(throws: StatusError.self) { try allocate([first, range("one", cidr)], clusterIP: address) }
        }
    }

    private func create(_ server: TestServer, _ name: String, _ address: String? = nil) async throws -> JSON {
        var body: JSON = [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name), "namespace": "default"],
            "spec": ["ports": [["port": 80]]]
        ]
        if let address { body["spec", "clusterIP"] = .string(address) }
        return try await server.server.client().create(.services, namespace: "default", body)
    }

    @Test func `a full range refuses, a second one extends it at once, and deleted Services give addresses back`()
        async throws
    {
        let server = try await TestServer(adjust: { $0.network = ServiceNetwork(cidr: "10.0.0.0/29") })
        let client = server.server.client()
        var taken: Set<String> = []
        for i in 0..<6 { taken.insert(try await create(server, "s\(i)")["spec", "clusterIP"]?.string ?? "") }
        #expect(taken == Set((1...6).map { "10.0.0.\($0)" }))
        let full = await #expect(throws: StatusError.self) { try await create(server, "late") }
        #expect(full?.message.contains("range is full") == true)
        _ = try await client.create(.serviceCIDRs, namespace: nil, range("kubernetes", "10.0.0.0/29"))
        _ = try await client.create(.serviceCIDRs, namespace: nil, range("more", "10.0.1.0/28"))
        let late = try await create(server, "late")["spec", "clusterIP"]?.string ?? ""
        #expect(late.hasPrefix("10.0.1."))
        let object = try await client.get(.ipAddresses, namespace: nil, name: late)
        #expect(object["spec", "parentRef"] == ["resource": "services", "namespace": "default", "name": "late"])
        #expect(object.labels[ServiceAddress.managedByLabel] == "ipallocator.k8s.io" && !object.uid.isEmpty)
        try await client.delete(.services, namespace: "default", name: "late", DeleteOptions())
        #expect(try await client.list(.ipAddresses, namespace: nil, ListOptions()).items.count == 6)
        await server.stop()
    }

    @Test func `an address that a user reserved by an IPAddress goes to no Service`() async throws {
        let server = try await TestServer(adjust: { $0.network = ServiceNetwork(cidr: "10.0.0.0/29") })
        let client = server.server.client()
        var reserved = ServiceAddress.object("10.0.0.3", namespace: "x", service: "y")
        reserved["metadata", "labels"] = nil
        _ = try await client.create(.ipAddresses, namespace: nil, reserved)
        await #expect(throws: StatusError.self) { try await create(server, "wish", "10.0.0.3") }
        var taken: Set<String> = []
        for i in 0..<5 { taken.insert(try await create(server, "s\(i)")["spec", "clusterIP"]?.string ?? "") }
        #expect(taken == ["10.0.0.1", "10.0.0.2", "10.0.0.4", "10.0.0.5", "10.0.0.6"])
        await server.stop()
    }
}
