// Which writes are planned on their connection's event loop.
import API
import APIServer
import Admission
import KVCore
import KVReplica
import NIOCore
import NIOHTTP1
import NetHTTP
import Objects
import Testing

@Suite struct WritePlacementTests {
    private func staysOnLoop(
        _ server: TestServer, _ target: String = "configmaps/a", type: PatchType = .merge, body: String = "{}",
        writes: Int = 1
    ) throws -> Bool {
        let url = "/api/v1/namespaces/default/\(target)"
        let path = try #require(RequestPath.parse(method: "PATCH", target: url, isWatch: false, fieldName: nil))
        let request = HTTPRequest(
            method: "PATCH", target: url, path: url, headers: ["content-type": type.rawValue],
            body: ByteBuffer(string: body))
        return WritePlacement.staysOnLoop(request, path, server.replica.view(), writes: writes)
    }

    @Test func `only a small write of a small object stays on the loop`() async throws {
        let server = try await TestServer()
        let long = String(repeating: "x", count: 9000)
        let large: JSON = [
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "large"], "data": ["k": .string(long)]
        ]
        _ = try await server.client.create(.configMaps, namespace: "default", large)
        #expect(try staysOnLoop(server))
        #expect(try staysOnLoop(server, "pods/a/status", type: .apply))
        #expect(try !staysOnLoop(server, body: long))
        #expect(try !staysOnLoop(server, "configmaps/large"))
        #expect(try !staysOnLoop(server, "services/a"))
        #expect(try !staysOnLoop(server, "pods/a/resize"))
        #expect(try !staysOnLoop(server, type: .json))
        #expect(try !staysOnLoop(server, type: .apply, body: "a: *b"))
        #expect(try !staysOnLoop(server, writes: 65))
        await server.stop()
    }

    @Test(arguments: ["mutating", "validating"])
    func `a webhook moves only the writes that it can match off the loop`(phase: String) async throws {
        let (server, admissions) = (try await TestServer(), LiveAdmissionRegistry())
        let store: any ReplicatedStore = server.replica
        func ignores(_ resource: GroupVersionResource) -> Bool {
            admissions.ignores(resource, subresource: "", store.view(), .standard)
        }
        _ = admissions.current(store.view(), .standard)
        #expect(ignores(.pods))
        let resource = GroupVersionResource("admissionregistration.k8s.io", "v1", phase + "webhookconfigurations")
        let rule: JSON = [
            "operations": ["UPDATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "scope": "*"
        ]
        let value = StoredObject.encode(["metadata": ["name": "a"], "webhooks": [["name": "a.b.c", "rules": [rule]]]])
        let key = StoreKey.object(resource, namespace: nil, name: "a")
        _ = try await store.propose(Txn(success: [.put(key, value)]), fence: nil)
        #expect(!ignores(.configMaps), "the webhook is not compiled yet")
        _ = admissions.current(store.view(), .standard)
        #expect(ignores(.configMaps) && !ignores(.pods))
        await server.stop()
    }
}
