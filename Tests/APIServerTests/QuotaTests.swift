// Quotas at admission: exact under any number of creates at once, and a write that is refused costs nothing.
import API
import APIServer
import Foundation
import Testing

@Suite(.serialized) struct QuotaTests {
    private static func quota(_ hard: JSON, name: String = "rq") -> JSON {
        ["apiVersion": "v1", "kind": "ResourceQuota", "metadata": ["name": .string(name)], "spec": ["hard": hard]]
    }

    /// Writes the status that the quota controller would write for an empty namespace.
    private static func count(_ client: InProcessClient, _ made: JSON, used: JSON) async throws {
        var quota = made
        quota["status"] = ["hard": quota["spec", "hard"] ?? [:], "used": used]
        _ = try await client.update(
            .resourceQuotas, namespace: "default", name: quota.name, subresource: "status", quota)
    }

    private static func configMap(_ name: String) -> JSON {
        ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)]]
    }

    @Test func `a quota that did not count a kind refuses it as soon as it does`() async throws {
        let server = try await TestServer()
        let client = server.client
        var made = try await client.create(.resourceQuotas, namespace: "default", Self.quota(["pods": "1"]))
        try await Self.count(client, made, used: ["pods": "0"])
        for name in ["a", "b"] { _ = try await client.create(.configMaps, namespace: "default", Self.configMap(name)) }
        made = try await client.get(.resourceQuotas, namespace: "default", name: "rq")
        made["spec", "hard"] = ["configmaps": "2"]
        try await Self.count(client, made, used: ["configmaps": "2"])
        for name in ["c", "d"] {
            let refusal = await #expect(throws: StatusError.self) {
                _ = try await client.create(.configMaps, namespace: "default", Self.configMap(name))
            }
            #expect(refusal?.message.contains("exceeded quota: rq") == true)
        }
        await server.stop()
    }

    @Test func `of a thousand creates at once exactly as many succeed as the quota allows`() async throws {
        let server = try await TestServer()
        let client = server.client
        let made = try await client.create(
            .resourceQuotas, namespace: "default", Self.quota(["count/configmaps": "600"]))
        try await Self.count(client, made, used: ["count/configmaps": "0"])
        let began = ContinuousClock.now
        let refusals = await withTaskGroup(of: StatusError?.self) { group in
            for number in 0..<1000 {
                group.addTask {
                    do throws(StatusError) {
                        _ = try await client.create(.configMaps, namespace: "default", Self.configMap("c\(number)"))
                        return nil
                    } catch { return error }
                }
            }
            var refusals: [StatusError] = []
            for await one in group { if let one { refusals.append(one) } }
            return refusals
        }
        print("1000 creates against a quota of 600: \(ContinuousClock.now - began)")
        #expect(refusals.count == 400)
        #expect(refusals.allSatisfy { $0.code == 403 && $0.message.contains("exceeded quota: rq") })
        let stored = try await client.list(.configMaps, namespace: "default", ListOptions()).items
        #expect(stored.count == 600)
        let quota = try await client.get(.resourceQuotas, namespace: "default", name: "rq")
        #expect(quota["status", "used", "count/configmaps"] == "600")
        await server.stop()
    }

    @Test func `creates that fail for another reason take nothing from the quota, and those beside them go through`()
        async throws
    {
        let server = try await TestServer()
        let client = server.client
        let made = try await client.create(
            .resourceQuotas, namespace: "default", Self.quota(["count/configmaps": "1000"]))
        try await Self.count(client, made, used: ["count/configmaps": "0"])
        let failures = await withTaskGroup(of: Int.self) { group in
            // Each name is asked for twice.
            for number in 0..<200 {
                group.addTask {
                    do throws(StatusError) {
                        _ = try await client.create(.configMaps, namespace: "default", Self.configMap("c\(number / 2)"))
                        return 0
                    } catch { return error.isAlreadyExists ? 1 : 1000 }
                }
            }
            return await group.reduce(0, +)
        }
        #expect(failures == 100)
        let quota = try await client.get(.resourceQuotas, namespace: "default", name: "rq")
        #expect(quota["status", "used", "count/configmaps"] == "100")
        await server.stop()
    }

    @Test func `a dry run is refused like the write itself and changes no usage`() async throws {
        let server = try await TestServer()
        let client = server.client
        let made = try await client.create(.resourceQuotas, namespace: "default", Self.quota(["count/configmaps": "1"]))
        try await Self.count(client, made, used: ["count/configmaps": "0"])
        let path = "/api/v1/namespaces/default/configmaps"
        #expect(try server.json("POST", path + "?dryRun=All", body: Self.configMap("a")).status == 201)
        #expect(try server.json("POST", path, body: Self.configMap("a")).status == 201)
        let refused = try server.json("POST", path + "?dryRun=All", body: Self.configMap("b"))
        #expect(refused.status == 403)
        let quota = try await client.get(.resourceQuotas, namespace: "default", name: "rq")
        #expect(quota["status", "used", "count/configmaps"] == "1")
        await server.stop()
    }

    @Test func `a service that becomes a NodePort is charged for its ports`() async throws {
        let server = try await TestServer()
        let client = server.client
        let made = try await client.create(
            .resourceQuotas, namespace: "default", Self.quota(["services": "5", "services.nodeports": "1"]))
        try await Self.count(client, made, used: ["services": "0", "services.nodeports": "0"])
        var service: JSON = [
            "apiVersion": "v1", "kind": "Service", "metadata": ["name": "s"],
            "spec": ["ports": [["name": "a", "port": 80], ["name": "b", "port": 81]]]
        ]
        service = try await client.create(.services, namespace: "default", service)
        service["spec", "type"] = "NodePort"
        do throws(StatusError) {
            _ = try await client.update(.services, namespace: "default", name: "s", service)
            Issue.record("two node ports passed a quota of one")
        } catch { #expect(error.message.contains("requested: services.nodeports=2")) }
        await server.stop()
    }
}
