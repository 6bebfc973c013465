// A follower of the store through gaps and to its end, over a store that does only what the test says.
import API
import APIServer
import Controllers
import KVCore
import KVReplica
import NIOPosix
import NetHTTP
import Objects
import Raft
import Synchronization
import TestSupport
import Testing

/// A store without keys, whose watches get what the test delivers.
private final class ScriptedStore: ReplicatedStore {
    private struct State {
        var revision: Int64 = 1
        var lastWatch: UInt64 = 0
        var watches: [WatchID: @Sendable (WatchDelivery) -> Void] = [:]
    }
    private let state = Mutex(State())

    var watchCount: Int { state.withLock { $0.watches.count } }
    var allWatches: UInt64 { state.withLock { $0.lastWatch } }

    /// A change of one revision; only a store that is watched delivers it.
    func change() {
        let (revision, watches) = state.withLock { state in
            state.revision += 1
            return (Revision(state.revision), Array(state.watches.values))
        }
        for deliver in watches { deliver(.events(revision: revision, [])) }
    }

    /// Ends all watches.
    func end(_ reason: WatchDelivery) {
        let watches = state.withLock { state in
            defer { state.watches = [:] }
            return Array(state.watches.values)
        }
        for deliver in watches { deliver(reason) }
    }

    func view() -> KVView {
        var view = KVView()
        view.revision = Revision(state.withLock { $0.revision })
        return view
    }

    func watch(_ range: KeyRange, after: Revision?, _ deliver: @escaping @Sendable (WatchDelivery) -> Void) -> WatchID {
        state.withLock { state in
            state.lastWatch += 1
            let id = WatchID(rawValue: state.lastWatch)
            state.watches[id] = deliver
            return id
        }
    }

    func cancel(_ watch: WatchID) { state.withLock { $0.watches[watch] = nil } }

    func propose(_ txn: Txn, fence: Term?, _ done: @escaping @Sendable (Result<TxnResult, ProposeError>) -> Void) {
        done(.failure(.noLeader))
    }
    func barrier(_ done: @escaping @Sendable (Result<Void, ProposeError>) -> Void) { done(.failure(.noLeader)) }
    func view(
        at revision: Revision, _ range: KeyRange, _ done: @escaping @Sendable (Result<KVView, HistoryError>) -> Void
    ) { done(.success(view())) }
    func grantLease(ttlSeconds: Int64) async throws(ProposeError) -> LeaseID { throw .noLeader }
    var interruption: Interruption? { nil }
    var lapses: UInt64 { 0 }
    var revisionBeforeStall: Revision? { nil }
    var isBehind: Bool { false }
    var isQuarantined: Bool { false }
    var refusesGrowth: Bool { false }
}

@Suite(.timeLimit(.minutes(3))) struct StoreFollowerTests {
    private let store = ScriptedStore()
    private let news: AsyncStream<String>
    private let follower: StoreFollower

    init() {
        let (news, output) = AsyncStream.makeStream(of: String.self)
        self.news = news
        follower = StoreFollower(
            store, prefix: "/registry/", on: MultiThreadedEventLoopGroup.singleton.next()
        ) { news in
            switch news {
            case .began(let revision): output.yield("began \(revision.rawValue)")
            case .changed(let revision, _): output.yield("changed \(revision.rawValue)")
            case .reached(let revision): output.yield("reached \(revision.rawValue)")
            case .lost: output.yield("lost")
            }
        }
    }

    private func next(_ count: Int) async -> [String] {
        var found: [String] = []
        for await one in news {
            found.append(one)
            if found.count == count { break }
        }
        return found
    }

    @Test(arguments: [WatchDelivery.reset, .compacted(Revision(1)), .tooMany, .ended(.overloaded), .ended(.unreadable)])
    func `a follower tells of a gap, then begins again at the present revision`(_ gap: WatchDelivery) async throws {
        follower.start()
        store.change()
        store.end(gap)
        store.change()
        #expect(await next(4) == ["began 1", "changed 2", "lost", "began 3"])
        try await eventually { store.watchCount == 1 }
        store.change()
        #expect(await next(1) == ["changed 4"])
        follower.end()
    }

    @Test func `a follower ends with its store`() async throws {
        follower.start()
        store.end(.ended(.stopped))
        #expect(await next(2) == ["began 1", "lost"])
        try await Task.sleep(for: .milliseconds(200))
        #expect(store.allWatches == 1)
    }

    @Test func `a follower that was ended is told of no change and does not begin again`() async throws {
        follower.start()
        store.end(.reset)
        follower.end()
        try await Task.sleep(for: .milliseconds(200))
        follower.start()
        #expect(store.allWatches == 1)
        #expect(await next(2) == ["began 1", "lost"])
    }

    @Test func `watches resume and definitions are served after a gap`() async throws {
        let base = try await TestServer()
        let store = MeddledStore(base.replica)
        let server = APIServer(
            APIServerConfiguration(name: "m1"), store: store, schema: SchemaTable(), policy: base.policy,
            metrics: MetricsRegistry(), group: base.group, logger: base.logger)
        server.start()
        let maps = Informer<JSON>(server.client(), InformerScope(.configMaps))
        await maps.startAndSync()
        store.reset()
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "late"]]
        _ = try await base.client.create(.configMaps, namespace: "default", map)
        try await eventually { maps.get("default/late") != nil }
        #expect(maps.relists == 0)
        let names: JSON = ["plural": "lamps", "singular": "lamp", "kind": "Lamp", "listKind": "LampList"]
        let schema: JSON = ["openAPIV3Schema": ["type": "object"]]
        _ = try await base.client.create(
            .customResourceDefinitions, namespace: nil,
            [
                "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
                "metadata": ["name": "lamps.example.com"],
                "spec": [
                    "group": "example.com", "scope": "Namespaced", "names": names,
                    "versions": [["name": "v1", "served": true, "storage": true, "schema": schema]]
                ]
            ])
        let loops = base.startLoops()
        let lamps = GroupVersionResource("example.com", "v1", "lamps")
        try await eventually { server.catalogue.current.schema.resource(lamps) != nil }
        loops.stop()
        maps.stop()
        server.drain()
        await base.stop()
    }
}
