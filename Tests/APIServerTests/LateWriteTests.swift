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
