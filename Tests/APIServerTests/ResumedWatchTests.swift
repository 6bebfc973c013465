// Watches that resume on a master which has just started, as those of a failed master's nodes do.
import API
import APIServer
import KVCore
import KVReplica
import NIOCore
import NIOPosix
import NetHTTP
import Objects
import TestSupport
import Testing

struct ResumedWatchTests {
    /// An API server that started after the ConfigMaps `m0` to `m<last>` were created.
    private struct Restarted {
        let base: TestServer
        let store: MeddledStore
        let server: APIServer
        var versions: [String] = []

        init(last: Int) async throws {
            base = try await TestServer()
            store = MeddledStore(base.replica)
            server = APIServer(
                APIServerConfiguration(name: "m1"), store: store, schema: SchemaTable(), policy: base.policy,
                metrics: MetricsRegistry(), group: base.group, logger: base.logger)
            for number in 0...last { versions.append(try await create(number)) }
            server.start()
            try await settle()
        }

        func create(_ number: Int) async throws -> String {
            let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string("m\(number)")]]
            return try await base.client.create(.configMaps, namespace: "default", map).resourceVersion
        }

        /// Returns when the feed has taken in all earlier watches.
        func settle() async throws {
            for loop in base.group.makeIterator() { try await loop.submit {}.get() }
        }

        /// The task ends with the names of the added objects up to `m<last>`, or with the code of an error.
        func watch(after number: Int, until last: Int) async throws -> Task<[String], any Error> {
            let options = ListOptions(resourceVersion: versions[number])
            let events = try await server.client().watch(.configMaps, namespace: "default", options)
            return Task {
                var names: [String] = []
                do {
                    for try await event in events {
                        if case .added(let map) = event { names.append(map.name) }
                        if names.last == "m\(last)" { break }
                    }
                } catch let error as StatusError { names.append("\(error.code)") }
                return names
            }
        }

        func stop() async {
            server.drain()
            await base.stop()
        }
    }

    @Test(arguments: [60, 600])
    func `many watches share one read of the history, and each gets its events once`(last: Int) async throws {
        let master = try await Restarted(last: last)
        let before = master.store.watchCount
        master.store.holdDeliveries()
        var watches: [(after: Int, task: Task<[String], any Error>)] = []
        // Some begin before the first one. With 600 objects, some begin before all that the feed can retain.
        for step in 0..<30 {
            let after = (15 + 7 * step) % 30 * last / 30
            watches.append((after, try await master.watch(after: after, until: last + 2)))
        }
        _ = try await master.create(last + 1)
        try await master.settle()
        #expect(master.store.watchCount == before + 1)
        master.store.releaseDeliveries()
        _ = try await master.create(last + 2)
        for (after, task) in watches { #expect(try await task.value == ((after + 1)...(last + 2)).map { "m\($0)" }) }
        try await eventually { master.store.watchCount == before }
        await master.stop()
    }

    @Test func `control loops get every event in order, while their master stands by and when it begins to lead`()
        async throws
    {
        let master = try await Restarted(last: 0)
        master.server.lead(nil)
        let (early, whole) = (try await master.watch(after: 0, until: 3), try await master.watch(after: 0, until: 30))
        for number in 1...3 { _ = try await master.create(number) }
        #expect(try await early.value == ["m1", "m2", "m3"])
        for number in 4...30 {
            if number % 5 == 0 { master.server.lead(number % 10 == 0 ? master.server.client() : nil) }
            _ = try await master.create(number)
        }
        #expect(try await whole.value == (1...30).map { "m\($0)" })
        await master.stop()
    }

    @Test func `a watch from a compacted revision expires, and the others that waited with it go on`() async throws {
        let master = try await Restarted(last: 20)
        try await master.base.replica.compact(to: Revision(try #require(Int64(master.versions[10]))))
        master.store.holdDeliveries()
        let expired = try await master.watch(after: 2, until: 20)
        let resumed = try await master.watch(after: 17, until: 20)
        try await master.settle()
        master.store.releaseDeliveries()
        #expect(try await expired.value == ["410"])
        #expect(try await resumed.value == ["m18", "m19", "m20"])
        await master.stop()
    }

    @Test func `watches that wait for the history end when the store is replaced, and can resume`() async throws {
        let master = try await Restarted(last: 5)
        let before = master.store.watchCount
        master.store.holdDeliveries()
        let waiting = try await master.watch(after: 2, until: 5)
        try await master.settle()
        master.store.reset()
        #expect(try await waiting.value == [])
        master.store.releaseDeliveries()
        try await eventually { master.store.watchCount == before }
        #expect(try await master.watch(after: 2, until: 5).value == ["m3", "m4", "m5"])
        await master.stop()
    }
}
