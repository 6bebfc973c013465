// Writes of two masters to one object or one quota.
import API
import APIServer
import KVCore
import KVReplica
import Objects
import Synchronization
import TestSupport
import Testing

/// A master that tries to write before each proposal of a slower one.
private final class Rival: Sendable {
    static let writesMax: Int = 30
    let writes: Mutex<[Task<Void, any Error>]> = Mutex([])
    private let store: MeddledStore
    private let server: APIServer
    private let endedCount: Atomic<Int> = Atomic(0)

    init(_ base: TestServer) {
        store = MeddledStore(base.replica)
        server = base.another(over: store)
    }

    func overtake(_ slow: MeddledStore, _ write: @escaping @Sendable (APIServer, String) async throws -> Void) {
        slow.beforeNextProposal { [self] in
            let number = writes.withLock { $0.count } + 1
            let task = Task {
                defer { endedCount.add(1, ordering: .relaxed) }
                try await write(server, "rival\(number)")
            }
            writes.withLock { $0.append(task) }
            do {
                try await eventually("the rival has written or waits") {
                    endedCount.load(ordering: .relaxed) == number || store.watchCount > 0
                }
            } catch { Issue.record(error) }
            if number < Self.writesMax { overtake(slow, write) }
        }
    }
}

@Suite(.serialized) struct SharedWriteTests {
    private static let tickets: KeyRange = .prefix(Key("/tern/turns/"))

    private static func create(_ server: APIServer, _ name: String) async throws {
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)]]
        _ = try await server.client().create(.configMaps, namespace: "default", map)
    }

    private static func patch(_ server: APIServer, _ key: String) async throws {
        var patch: JSON = [:]
        patch["data", key] = "1"
        _ = try await server.client().patch(
            .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge, patch)
    }

    @Test(arguments: [false, true])
    func `a write gets its turn beside a master that is always faster`(sharesQuota: Bool) async throws {
        let base = try await TestServer()
        try await Self.create(base.server, "a")
        if sharesQuota { try await base.limitConfigMaps(to: 100) }
        @Sendable func write(_ server: APIServer, _ name: String) async throws {
            if sharesQuota { try await Self.create(server, name) } else { try await Self.patch(server, name) }
        }
        let (slow, rival) = (MeddledStore(base.replica), Rival(base))
        rival.overtake(slow, write)
        try await write(base.another(over: slow), "slow")
        let others = rival.writes.withLock { $0 }
        #expect(others.count < Rival.writesMax)
        for other in others { try await other.value }
        if sharesQuota {
            let quota = try await base.client.get(.resourceQuotas, namespace: "default", name: "q")
            #expect(quota["status", "used", "configmaps"]?.string == "\(others.count + 1)")
        } else {
            let map = try await base.client.get(.configMaps, namespace: "default", name: "a")
            #expect(map["data"]?.object?.count == others.count + 1)
        }
        #expect(base.replica.view().count(Self.tickets) == 0)
        await base.stop()
    }

    @Test func `forty patches at once through two masters are all stored`() async throws {
        let base = try await TestServer()
        try await Self.create(base.server, "a")
        let servers = [base.another(over: base.replica), base.another(over: base.replica)]
        try await withThrowingTaskGroup(of: Void.self) { group in
            for number in 0..<40 { group.addTask { try await Self.patch(servers[number % 2], "k\(number)") } }
            try await group.waitForAll()
        }
        #expect(try await base.client.get(.configMaps, namespace: "default", name: "a")["data"]?.object?.count == 40)
        await base.stop()
    }

    @Test func `the next write removes the tickets of a crashed master`() async throws {
        let base = try await TestServer()
        try await Self.create(base.server, "a")
        let left: [Op] = (0..<100).map { .put(Key("/tern/turns/registry/core/configmaps/default/a\0gone\0\($0)"), []) }
        let store: any ReplicatedStore = base.replica
        _ = try await store.propose(Txn(success: left), fence: nil)
        try await Self.patch(base.another(over: store), "k")
        #expect(store.view().count(Self.tickets) == 0)
        await base.stop()
    }

    @Test func `a write that was held before its first plan yields only to a change of its own object`() async throws {
        let base = try await TestServer()
        try await Self.create(base.server, "a")
        let store = MeddledStore(base.replica)
        let held = base.another(over: store, heldAfter: .zero)
        store.lag()
        try await Self.create(base.server, "b")
        try await Self.patch(held, "harmless")
        store.lag()
        try await Self.patch(base.server, "newer")
        let refusal = await #expect(throws: StatusError.self) { try await Self.patch(held, "late") }
        #expect(refusal?.code == 504)
        await base.stop()
    }

    @Test func `a held update creates a new object, and brings no deleted one back`() async throws {
        let base = try await TestServer()
        let store = MeddledStore(base.replica)
        let held = base.another(over: store, heldAfter: .zero).client()
        let object: JSON = ["apiVersion": "v1", "kind": "Endpoints", "metadata": ["name": "e"]]
        _ = try await held.update(.endpoints, namespace: "default", name: "e", subresource: nil, object)
        store.lag()
        #expect(try base.curl("DELETE", "/api/v1/namespaces/default/endpoints/e").status == 200)
        let refusal = await #expect(throws: StatusError.self) {
            _ = try await held.update(.endpoints, namespace: "default", name: "e", subresource: nil, object)
        }
        #expect(refusal?.code == 504)
        await base.stop()
    }
}
