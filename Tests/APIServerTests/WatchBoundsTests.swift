// Where a watch begins and ends on a master whose state or feed lags.
import API
import APIServer
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import TestSupport
import Testing

struct WatchBoundsTests {
    private static let gadgets: ResourceSchema = ResourceSchema(
        resource: GroupVersionResource("example.com", "v1", "gadgets"),
        kind: GroupVersionKind("example.com", "v1", "Gadget"), singular: "gadget", isNamespaced: true,
        verbs: ["create", "delete", "get", "list", "watch"], definition: "com.example.v1.Gadget")

    /// A second API server on the store of `base`. Both serve gadgets.
    private struct Second {
        let base: TestServer
        let store: MeddledStore
        let api: APIServer
        let http: HTTPServer
        let port: Int

        init() async throws {
            base = try await TestServer()
            store = MeddledStore(base.replica)
            let schema = SchemaTable().adding([gadgets])
            base.server.catalogue.replace(schema)
            api = APIServer(
                APIServerConfiguration(name: "m2"), store: store, schema: schema, policy: base.policy,
                metrics: MetricsRegistry(), group: base.group, logger: base.logger)
            (http, port) = try await base.startKubelet(api)
        }

        func create(_ name: String) async throws -> String {
            let gadget: JSON = ["apiVersion": "example.com/v1", "kind": "Gadget", "metadata": ["name": .string(name)]]
            return try await base.client.create(gadgets.resource, namespace: "default", gadget).resourceVersion
        }

        /// Returns when the watch has its first event, which may be a bookmark.
        func watch(_ query: String) async throws -> CurlWatch {
            let watch = try CurlWatch([
                "-sSN", "--max-time", "240", "--cacert", "\(base.directory)/ca.crt",
                "--cert", "\(base.directory)/admin.crt", "--key", "\(base.directory)/admin.key",
                "https://127.0.0.1:\(port)/apis/example.com/v1/gadgets?watch=1&allowWatchBookmarks=true&\(query)"
            ])
            _ = try await watch.events { !$0.isEmpty }
            return watch
        }

        func settle() async throws {
            for loop in base.group.makeIterator() { try await loop.submit {}.get() }
        }

        func stop() async {
            api.drain()
            await http.stop(grace: .zero)
            await base.stop()
        }
    }

    private func changes(_ watch: CurlWatch, count: Int) async throws -> [String] {
        func described(_ events: [JSON]) -> [String] {
            events.filter { $0["type"] != "BOOKMARK" }.map { "\($0["type"]?.string ?? "") \($0["object"]?.name ?? "")" }
        }
        return described(try await watch.events { described($0).count >= count })
    }

    @Test(arguments: [true, false])
    func `a watch on a lagging master begins after the acknowledged write`(namesRevision: Bool) async throws {
        let master = try await Second()
        master.api.start()
        master.store.lag()
        let version = try await master.create("earlier")
        let watch = try await master.watch(
            namesRevision ? "resourceVersion=\(version)" : "sendInitialEvents=false&resourceVersionMatch=NotOlderThan")
        _ = try await master.create("later")
        #expect(try await changes(watch, count: 1) == ["ADDED later"])
        watch.end()
        await master.stop()
    }

    @Test func `a watch from a revision that the store does not have expires`() async throws {
        let master = try await Second()
        master.api.start()
        let watch = try await master.watch("resourceVersion=1000000000")
        let first = try await watch.events { _ in true }[0]
        #expect(first["type"] == "ERROR" && first["object", "code"] == 410, "\(first)")
        try await watch.waitForEnd()
        await master.stop()
    }

    @Test func `watches of a removed kind get every change, also if the feed or their history lags`() async throws {
        let master = try await Second()
        let first = try await master.create("a")
        _ = try await master.create("b")
        master.api.start()
        try await master.settle()
        let subscriptions = master.store.watchCount
        let current = try await master.watch("resourceVersion=0")
        _ = try await master.create("c")
        #expect(try await changes(current, count: 3) == ["ADDED a", "ADDED b", "ADDED c"])
        master.store.holdDeliveries()
        let resumed = try await master.watch("resourceVersion=\(first)")
        try await master.base.client.delete(Self.gadgets.resource, namespace: "default", name: "a", DeleteOptions())
        master.api.catalogue.replace(SchemaTable())
        try await master.settle()
        master.store.releaseDeliveries()
        for watch in [current, resumed] { try await watch.waitForEnd() }
        #expect(try await changes(current, count: 4) == ["ADDED a", "ADDED b", "ADDED c", "DELETED a"])
        #expect(try await changes(resumed, count: 3) == ["ADDED b", "ADDED c", "DELETED a"])
        #expect(master.store.watchCount == subscriptions)
        await master.stop()
    }
}
