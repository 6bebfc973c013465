// The parts of the API server that keep the cost of thousands of nodes low: resumed watches and lease renewals.
import API
import APIServer
import NIOCore
import NIOEmbedded
import NetHTTP
import Objects
import Synchronization
import TestSupport
import Testing

struct ManyNodesTests {
    @Test func `a watch from an old revision gets each event once, and then shares the feed of the others`()
        async throws
    {
        let base = try await TestServer()
        let store = MeddledStore(base.replica)
        let server = APIServer(
            APIServerConfiguration(name: "m1"), store: store, schema: SchemaTable(), policy: base.policy,
            metrics: MetricsRegistry(), group: base.group, logger: base.logger)
        server.start()
        let create: @Sendable (Int) async throws -> JSON = { [client = base.client] number in
            let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string("m\(number)")]]
            return try await client.create(.configMaps, namespace: "default", map)
        }
        let start = try await create(0).resourceVersion
        // More events than the feed retains.
        for number in 1...400 { _ = try await create(number) }
        let shared = store.watchCount
        let events = try await server.client().watch(
            .configMaps, namespace: "default", ListOptions(resourceVersion: start))
        let writer = Task { for number in 401...600 { _ = try await create(number) } }
        var names: [String] = []
        for try await event in events {
            if case .added(let map) = event { names.append(map.name) }
            if names.count == 500 { try await eventually { store.watchCount == shared } }
            if names.count == 600 { break }
        }
        try await writer.value
        #expect(names == (1...600).map { "m\($0)" })
        server.drain()
        await base.stop()
    }

    @Test func `renewals that follow another one wait for the end of its interval`() async throws {
        let (gathering, loop) = (LeaseRenewalBatcher(), NIOAsyncTestingEventLoop())
        await gathering.join(timerOn: loop)
        let later = (0..<3).map { _ in Task { await gathering.join(timerOn: loop) } }
        try await eventually { gathering.count == 3 }
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        for task in later { await task.value }
        // After an interval without renewals, the next one is not delayed: this call would never return.
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        await gathering.join(timerOn: loop)
        #expect(gathering.count == 0)
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
    }
}
