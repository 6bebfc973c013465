import API
import Controllers
import Testing

struct SharedAddressTests {
    private func service(_ name: String, port: Int64, key: String? = "dns", local app: String? = nil) -> JSON {
        var service: JSON = [
            "metadata": ["name": .string(name), "namespace": "default", "creationTimestamp": "2026-01-31T12:00:00Z"],
            "spec": ["type": "LoadBalancer", "loadBalancerIP": "192.0.2.1", "ports": [["port": .int(port)]]]
        ]
        if let key { service["metadata", "annotations"] = ["metallb.universe.tf/allow-shared-ip": .string(key)] }
        if let app {
            service["spec", "externalTrafficPolicy"] = "Local"
            service["spec", "selector"] = ["app": .string(app)]
        }
        return service
    }

    /// Whether `asking` gets the address that the Services `holders` have.
    private func gets(_ asking: JSON, from holders: [JSON]) async throws -> Bool {
        let provider = try #require(StaticPoolProvider(pool: ["192.0.2.1"]))
        var sharing = AddressSharing()
        for each in holders + [asking] { sharing.set(each, key: "default/\(each.name)") }
        for each in holders { sharing.assign(["192.0.2.1"], to: "default/\(each.name)") }
        let choice = sharing.choice(for: "default/\(asking.name)")
        do { return try await provider.ensureLoadBalancer(asking, nodes: [], choice: choice) == ["192.0.2.1"] } catch {
            #expect(error.description == "address 192.0.2.1 is taken")
            return false
        }
    }

    @Test func `two Services with one key and different ports share an address`() async throws {
        var udp = service("b", port: 53)
        udp["spec", "ports"] = [["port": 53, "protocol": "UDP"]]
        #expect(try await gets(udp, from: [service("a", port: 53)]))
        #expect(try await gets(service("b", port: 22, local: "git"), from: [service("a", port: 80, local: "git")]))
    }

    @Test func `a Service shares no address without the consent of all holders, or with a conflict`() async throws {
        let holder = service("a", port: 53)
        #expect(try await !gets(service("b", port: 53), from: [holder]))
        #expect(try await !gets(service("b", port: 54, key: "other"), from: [holder]))
        #expect(try await !gets(service("b", port: 54, key: nil), from: [holder]))
        #expect(try await !gets(service("b", port: 54), from: [holder, service("c", port: 55, key: nil)]))
        #expect(try await !gets(service("b", port: 54, local: "x"), from: [holder]))
        #expect(try await !gets(service("b", port: 54, local: "x"), from: [service("a", port: 53, local: "y")]))
    }

    @Test func `the older Service keeps a shared address when an edit ends the sharing`() async throws {
        var older = service("z", port: 53)
        older["metadata", "creationTimestamp"] = "2026-01-30T12:00:00Z"
        let younger = service("a", port: 53)
        #expect(try await gets(older, from: [older, younger]))
        #expect(try await !gets(younger, from: [older, younger]))
    }

    @Test func `a stored Service with the annotation gets the condition in its place`() {
        var stored = service("a", port: 80, key: nil)
        stored["metadata", "annotations"] = [AnnouncedAddress.annotation: "192.0.2.1"]
        stored["status"] = ["loadBalancer": ["ingress": [["ip": "192.0.2.1", "ipMode": "VIP"]]]]
        for change in CloudPlan.assign(stored, ["192.0.2.1"], .inStatus, now: 0) {
            guard case .update(_, let written, let subresource) = change else { continue }
            let part: String = subresource ?? "metadata"
            stored[part] = written[part]
        }
        #expect(AnnouncedAddress.all(of: stored) == ["192.0.2.1"] && stored.annotations.isEmpty)
    }
}
