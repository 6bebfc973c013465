// Which requests stay on their connection's event loop, and when a loop counts as hanging.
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

    @Test func `a list of few large objects leaves the loop`() async throws {
        let server = try await TestServer()
        func add(_ name: String, bytes: Int) async throws {
            let data: JSON = ["k": .string(String(repeating: "x", count: bytes))]
            let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)], "data": data]
            _ = try await server.client.create(.configMaps, namespace: "default", map)
        }
        func isLong(page: Int? = nil) -> Bool {
            let range = KeyRange.prefix(Key(StoreKey.prefix(.configMaps, namespace: "default")))
            return ListScan.isLong(range, of: server.replica.view(), page: page)
        }
        try await add("a", bytes: 10)
        try await add("b", bytes: 600_000)
        #expect(!isLong())
        try await add("c", bytes: 600_000)
        #expect(isLong())
        #expect(isLong(page: 3))
        #expect(!isLong(page: 2))
        await server.stop()
    }

    @Test func `a thread that is busy for some seconds does not hang`() {
        var pulses = ThreadPulses(threads: 2, now: 0)
        pulses.note(thread: 0, now: 9000)
        #expect(!pulses.hasHangingThread(now: 9000))
        pulses.note(thread: 0, now: 10_000)
        #expect(pulses.hasHangingThread(now: 10_000))
        pulses.note(thread: 1, now: 10_100)
        #expect(!pulses.hasHangingThread(now: 10_100))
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
