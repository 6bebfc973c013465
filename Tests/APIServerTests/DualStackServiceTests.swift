// Services on a cluster with two address families: the families that they get, their addresses, and changes of both.
import API
import APIServer
import Access
import Kinds
import Testing

@Suite struct DualStackServiceTests {
    private static let dual = ServiceNetwork(cidr: "10.0.0.0/24,fd00::/112")

    /// Runs `body` with a server and a function that creates a Service with these members.
    private func on(
        _ network: ServiceNetwork = dual,
        _ body: (LocalAPI) async throws -> Void
    ) async throws {
        let server = try await TestServer(adjust: { $0.network = network })
        try await body(LocalAPI(client: server.server.client()))
        await server.stop()
    }

    struct LocalAPI {
        let client: any ObjectClient

        func create(_ name: String, _ spec: JSON) async throws -> JSON {
            var body: JSON = [
                "apiVersion": "v1", "kind": "Service", "metadata": ["name": .string(name), "namespace": "default"],
                "spec": ["ports": [["port": 80]], "selector": ["app": "x"]]
            ]
            for member in spec.object ?? [:] { body["spec", member.key] = member.value }
            return try await client.create(.services, namespace: "default", body)
        }

        func change(_ service: JSON, _ spec: JSON) async throws -> JSON {
            try await client.patch(
                .services, namespace: "default", name: service.name, subresource: nil, type: .merge, ["spec": spec])
        }

        func addresses() async throws -> [String] {
            try await client.list(.ipAddresses, namespace: nil, ListOptions()).items.map(\.name).sorted()
        }
    }

    private func families(_ service: JSON) -> [String] {
        let spec = service["spec"]
        let addresses = (spec?["clusterIPs"]?.elements ?? []).compactMap(\.string)
        #expect(spec?["clusterIP"] == spec?["clusterIPs"]?[0])
        let found = addresses.map { $0 == "None" ? "None" : $0.contains(":") ? "IPv6" : "IPv4" }
        let named = (spec?["ipFamilies"]?.elements ?? []).compactMap(\.string)
        if found != ["None"] { #expect(found == named) }
        return named + [spec?["ipFamilyPolicy"]?.string ?? ""]
    }

    @Test(
        arguments: [
            ([:], ["IPv4", "SingleStack"]),
            (["ipFamilies": ["IPv6"]], ["IPv6", "SingleStack"]),
            (["ipFamilyPolicy": "PreferDualStack"], ["IPv4", "IPv6", "PreferDualStack"]),
            (["ipFamilyPolicy": "RequireDualStack", "ipFamilies": ["IPv6"]], ["IPv6", "IPv4", "RequireDualStack"]),
            (["ipFamilyPolicy": "PreferDualStack", "clusterIP": "fd00::77"], ["IPv6", "IPv4", "PreferDualStack"]),
            (["clusterIP": "fd00::78"], ["IPv6", "SingleStack"]),
            (["clusterIP": "None"], ["IPv4", "SingleStack"]),
            (["clusterIP": "None", "selector": nil], ["IPv4", "IPv6", "RequireDualStack"]),
            (["clusterIP": "None", "ipFamilyPolicy": "PreferDualStack"], ["IPv4", "IPv6", "PreferDualStack"])
        ] as [(JSON, [String])])
    func `a new Service gets the families that follow from its members`(_ spec: JSON, _ wanted: [String]) async throws {
        try await on { api in
            let service = try await api.create("s", spec)
            #expect(families(service) == wanted)
        }
    }

    @Test(
        arguments: [
            (
                ["ipFamilyPolicy": "SingleStack", "ipFamilies": ["IPv4", "IPv6"]],
                "must be 'RequireDualStack' or 'PreferDualStack' when multiple IP families are specified"
            ),
            (
                ["clusterIP": "10.0.0.7", "clusterIPs": ["10.0.0.7", "fd00::7"]],
                "must be 'RequireDualStack' or 'PreferDualStack' when multiple cluster IPs are specified"
            ),
            (
                ["clusterIP": "fd00::7", "ipFamilies": ["IPv4"]],
                "expected an IPv4 value as indicated by `ipFamilies[0]`"
            ),
            (["clusterIP": "fd01::7"], "the provided network does not match the current range")
        ] as [(JSON, String)])
    func `members that contradict each other are refused`(_ spec: JSON, _ reason: String) async throws {
        try await on { api in
            let error = await #expect(throws: StatusError.self) { try await api.create("s", spec) }
            #expect(error?.message.contains(reason) == true, "\(error?.message ?? "")")
        }
    }

    @Test func `a Service gets a second address, and releases it only when it becomes single stack`() async throws {
        try await on { api in
            var service = try await api.create("s", [:])
            let first = service["spec", "clusterIP"]?.string ?? ""
            service = try await api.change(service, ["ipFamilyPolicy": "PreferDualStack"])
            #expect(families(service) == ["IPv4", "IPv6", "PreferDualStack"])
            #expect(service["spec", "clusterIP"]?.string == first)
            #expect(try await api.addresses().count == 2)
            let object = try await api.client.get(
                .ipAddresses, namespace: nil, name: service["spec", "clusterIPs"]?[1]?.string ?? "")
            #expect(object.labels[ServiceAddress.familyLabel] == "IPv6")
            let error = await #expect(throws: StatusError.self) {
                try await api.change(service, ["ipFamilies": ["IPv4"]])
            }
            #expect(error?.message.contains("must be 'SingleStack' to release the secondary IP family") == true)
            await #expect(throws: StatusError.self) {
                try await api.change(service, ["ipFamilies": ["IPv6", "IPv4"]])
            }
            service = try await api.change(service, ["ipFamilyPolicy": "SingleStack"])
            #expect(families(service) == ["IPv4", "SingleStack"])
            #expect(try await api.addresses() == [first])
            service = try await api.change(service, ["type": "ExternalName", "externalName": "x.example"])
            #expect(service["spec", "ipFamilies"] == nil)
            #expect(try await api.addresses() == [])
        }
    }

    @Test func `an update that leaves the addresses out keeps them, and its policy decides how many`() async throws {
        try await on { api in
            let service = try await api.create("s", ["ipFamilyPolicy": "RequireDualStack"])
            func replace(_ policy: JSON?) async throws -> JSON {
                var body: JSON = [
                    "apiVersion": "v1", "kind": "Service", "metadata": ["name": "s", "namespace": "default"],
                    "spec": ["ports": [["port": 81]], "selector": ["app": "x"]]
                ]
                body["spec", "ipFamilyPolicy"] = policy
                return try await api.client.update(.services, namespace: "default", name: "s", body)
            }
            let kept = try await replace(nil)
            #expect(kept["spec", "clusterIPs"] == service["spec", "clusterIPs"])
            #expect(families(kept) == ["IPv4", "IPv6", "RequireDualStack"])
            let single = try await replace("SingleStack")
            #expect(families(single) == ["IPv4", "SingleStack"])
            let named = try await api.change(
                kept,
                [
                    "ipFamilyPolicy": "PreferDualStack",
                    "clusterIPs": [kept["spec", "clusterIP"] ?? .null, "fd00::12"]
                ])
            #expect(named["spec", "clusterIPs"]?[1] == "fd00::12")
        }
    }

    @Test func `an IPv6 address has one owner, however it is written`() async throws {
        try await on { api in
            let service = try await api.create("s", ["clusterIP": "fd00:0:0::00AB"])
            #expect(service["spec", "clusterIP"] == "fd00:0:0::00AB")
            #expect(try await api.addresses() == ["fd00::ab"])
            await #expect(throws: StatusError.self) { try await api.create("t", ["clusterIP": "fd00::ab"]) }
            try await api.client.delete(.services, namespace: "default", name: "s", DeleteOptions())
            #expect(try await api.addresses() == [])
            _ = try await api.create("t", ["clusterIP": "fd00::ab"])
        }
    }

    @Test func `on an IPv6 cluster Services have IPv6 addresses, and the last address of a range is used`() async throws
    {
        try await on(ServiceNetwork(cidr: "fd00::/126")) { api in
            for i in 0..<3 {
                #expect(families(try await api.create("s\(i)", [:])) == ["IPv6", "SingleStack"])
            }
            #expect(try await api.addresses() == ["fd00::1", "fd00::2", "fd00::3"])
            await #expect(throws: StatusError.self) { try await api.create("late", [:]) }
            let error = await #expect(throws: StatusError.self) {
                try await api.create("four", ["clusterIP": "10.0.0.4"])
            }
            #expect(error?.message.contains("IPv4 is not configured on this cluster") == true)
            let prefers = try await api.create("none", ["clusterIP": "None", "ipFamilyPolicy": "PreferDualStack"])
            #expect(families(prefers) == ["IPv6", "PreferDualStack"])
        }
    }

    @Test func `a cluster that becomes dual stack widens its ServiceCIDR and the address of DNS`() async throws {
        try await on { api in
            var settings = Bootstrap.Configuration(apiAddress: "10.0.0.1", dnsAddress: "10.0.0.10")
            settings.serviceRanges = ["10.0.0.0/24"]
            try await Bootstrap(client: api.client, configuration: settings).run()
            settings.serviceRanges = ["10.0.0.0/24", "fd00::/112"]
            settings.dnsAddresses = ["10.0.0.10", "fd00::a"]
            try await Bootstrap(client: api.client, configuration: settings).run()
            let range = try await api.client.get(.serviceCIDRs, namespace: nil, name: "kubernetes")
            #expect(range["spec", "cidrs"] == ["10.0.0.0/24", "fd00::/112"])
            let dns = try await api.client.get(.services, namespace: "kube-system", name: "kube-dns")
            #expect(dns["spec", "clusterIPs"] == ["10.0.0.10", "fd00::a"])
            #expect(families(dns) == ["IPv4", "IPv6", "PreferDualStack"])
        }
    }

    @Test func `the endpoints of the Service kubernetes are masters of its family`() async throws {
        try await on(ServiceNetwork(cidr: "fd00::/112")) { api in
            var settings = Bootstrap.Configuration(apiAddress: "fd00::1", dnsAddress: "fd00::a")
            settings.serviceRanges = ["fd00::/112"]
            let bootstrap = Bootstrap(client: api.client, configuration: settings)
            try await bootstrap.run()
            try await bootstrap.publish(masters: ["fd01::2", "10.1.0.1"])
            let slice = try await api.client.get(.endpointSlices, namespace: "default", name: "kubernetes")
            #expect(slice["addressType"] == "IPv6")
            #expect(slice["endpoints"]?.elements.map { $0["addresses"] } == [["fd01::2"]])
        }
    }
}
