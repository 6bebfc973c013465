// A write that was held while leadership moved: its client has sent it to another master meanwhile, and other writes
// have followed. When its guard fails, it must not be planned again over the newer state.
import API
import APIServer
import NIOPosix
import NetHTTP
import Synchronization
import Testing

@Suite struct LateWriteTests {
    /// The answer to a patch to `late` while another changes the object to `later`, and what is there in the end.
    private func patch(
        within: Duration, cancelled: Bool = false
    ) async throws -> (refusal: StatusError?, value: String?) {
        let base = try await TestServer()
        let store = MeddledStore(base.replica)
        var configuration = APIServerConfiguration(name: "m1")
        configuration.conflictRetryWindow = within
        let server = APIServer(
            configuration, store: store, schema: SchemaTable(), policy: base.policy, metrics: MetricsRegistry(),
            group: base.group, logger: base.logger)
        server.start()
        let other = base.client
        let object: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "a"], "data": ["k": "first"]]
        _ = try await other.create(.configMaps, namespace: "default", object)
        let own = Mutex<Task<StatusError?, Never>?>(nil)
        store.beforeNextProposal {
            do {
                _ = try await other.patch(
                    .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge,
                    ["data": ["k": "later"]])
            } catch { Issue.record("\(error)") }
            if cancelled { own.withLock { $0?.cancel() } }
        }
        let client = server.client()
        let gate = AsyncStream<Void>.makeStream()
        let task = Task { () -> StatusError? in
            for await _ in gate.stream { break }
            do throws(StatusError) {
                _ = try await client.patch(
                    .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge,
                    ["data": ["k": "late"]])
                return nil
            } catch { return error }
        }
        own.withLock { $0 = task }
        gate.continuation.yield()
        let refusal = await task.value
        let value = try await other.get(.configMaps, namespace: "default", name: "a")["data", "k"]?.string
        server.drain()
        await base.stop()
        return (refusal, value)
    }

    @Test func `a write whose guard fails soon is planned anew over the new state`() async throws {
        let seen = try await patch(within: .seconds(60))
        #expect(seen.refusal == nil)
        #expect(seen.value == "late")
    }

    @Test func `a write that was held too long does not overwrite what came after it`() async throws {
        let seen = try await patch(within: .zero)
        #expect(seen.refusal?.code == 504)
        #expect(seen.value == "later")
    }

    @Test func `a write whose client is gone is not planned anew`() async throws {
        let seen = try await patch(within: .seconds(60), cancelled: true)
        #expect(seen.refusal?.code == 504)
        #expect(seen.value == "later")
    }

    @Test(arguments: [true, false], [true, false])
    func `a quick write yields to a newer one only if a balancer may have sent its client elsewhere`(
        hasLapsed: Bool, isProposed: Bool
    ) async throws {
        let base = try await TestServer()
        let store = MeddledStore(base.replica)
        let object: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "a"], "data": ["k": "first"]]
        _ = try await base.client.create(.configMaps, namespace: "default", object)
        let second = try await SecondMaster(base, store)
        let overtake: @Sendable () async -> Void = {
            if hasLapsed { store.lapse() }
            do {
                _ = try await base.client.patch(
                    .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge,
                    ["data": ["k": "later"]])
            } catch { Issue.record("\(error)") }
        }
        if isProposed { store.beforeNextProposal(overtake) } else { store.beforeNextBarrier(overtake) }
        let answer = try second.ask("PATCH", "/api/v1/namespaces/default/configmaps/a", ["data": ["k": "late"]])
        #expect(answer.status == (hasLapsed ? 504 : 200))
        let value = try await base.client.get(.configMaps, namespace: "default", name: "a")["data", "k"]?.string
        #expect(value == (hasLapsed ? "later" : "late"))
        await second.stop()
    }

    /// A master that has just stood still while the ConfigMap `a` changed to `later`. The ConfigMap `b` is older.
    private func masterAfterStall(_ base: TestServer) async throws -> SecondMaster {
        let store = MeddledStore(base.replica)
        for name in ["a", "b"] {
            _ = try await base.client.create(.configMaps, namespace: "default", configMap(name, "first"))
        }
        try await store.stall {
            _ = try await base.client.patch(
                .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge, ["data": ["k": "later"]])
        }
        return try await SecondMaster(base, store)
    }

    private func configMap(_ name: String, _ value: String) -> JSON {
        ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)], "data": ["k": .string(value)]]
    }

    @Test(arguments: [("PATCH", "/a"), ("PUT", "/a"), ("DELETE", "/a"), ("DELETE", "")])
    func `a write that is read right after a stall does not overwrite a change made during it`(
        method: String, name: String
    ) async throws {
        let base = try await TestServer()
        let second = try await masterAfterStall(base)
        let body: JSON? = method == "DELETE" ? nil : configMap("a", "late")
        let answer = try second.ask(method, "/api/v1/namespaces/default/configmaps" + name, body)
        #expect(answer.status == 504 && answer.body.contains("retryAfterSeconds"))
        #expect(try second.ask("GET", "/api/v1/namespaces/default/configmaps/a").body.contains("later"))
        await second.stop()
    }

    @Test func `a write succeeds right after a stall if it cannot be a stale one`() async throws {
        let base = try await TestServer()
        let second = try await masterAfterStall(base)
        let path = "/api/v1/namespaces/default/configmaps"
        #expect(try second.ask("PATCH", path + "/b", ["data": ["k": "unchanged before"]]).status == 200)
        #expect(try second.ask("POST", path, configMap("c", "new")).status == 201)
        var seen = try await base.client.get(.configMaps, namespace: "default", name: "a")
        seen["data", "k"] = "with the present version"
        #expect(try second.ask("PUT", path + "/a", seen).status == 200)
        _ = try await second.api.client().patch(
            .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge, ["data": ["k": "in process"]])
        await second.stop()
    }

    @Test func `a lagging master stores a write that would change nothing in its old state`() async throws {
        let base = try await TestServer()
        let store = MeddledStore(base.replica)
        var configuration = APIServerConfiguration(name: "m2")
        configuration.conflictRetryWindow = .seconds(600)
        let lagging = APIServer(
            configuration, store: store, schema: SchemaTable(), policy: base.policy, metrics: MetricsRegistry(),
            group: base.group, logger: base.logger)
        let object: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "a"], "data": ["k": "on"]]
        _ = try await base.client.create(.configMaps, namespace: "default", object)
        store.lag()
        for (client, value) in [(base.server.client(), "off"), (lagging.client(), "on")] {
            _ = try await client.patch(
                .configMaps, namespace: "default", name: "a", subresource: nil, type: .merge,
                ["data": ["k": .string(value)]])
        }
        #expect(try await base.client.get(.configMaps, namespace: "default", name: "a")["data", "k"] == "on")
        await base.stop()
    }
}
