// The parts of the API server that keep the cost of thousands of nodes low: resumed watches and lease renewals.
import API
import APIServer
import KVCore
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

    @Test func `a resumed watch of one node or one name gets exactly its events from the retained ones`() async throws {
        let server = try await TestServer()
        let client = server.client
        let account: JSON = ["apiVersion": "v1", "kind": "ServiceAccount", "metadata": ["name": "default"]]
        _ = try await client.create(.serviceAccounts, namespace: "default", account)
        func create(_ name: String, on node: String) async throws -> String {
            let pod: JSON = [
                "apiVersion": "v1", "kind": "Pod", "metadata": ["name": .string(name)],
                "spec": ["nodeName": .string(node), "containers": [["name": "c", "image": "i"]]]
            ]
            return try await client.create(.pods, namespace: "default", pod).resourceVersion
        }
        // Enough events for the feed to drop its oldest ones.
        var start = ""
        for number in 0..<260 { start = try await create("old\(number)", on: "n\(number % 2)") }
        for (name, node) in [("a", "n0"), ("b", "n1"), ("c", "")] { _ = try await create(name, on: node) }
        let binding: JSON = [
            "apiVersion": "v1", "kind": "Binding", "metadata": ["name": "c"], "target": ["kind": "Node", "name": "n0"]
        ]
        _ = try await client.create(.pods, namespace: "default", name: "c", subresource: "binding", binding)
        for name in ["b", "a", "c"] {
            try await client.delete(.pods, namespace: "default", name: name, DeleteOptions(gracePeriodSeconds: 0))
        }
        for (selector, wanted) in [("spec.nodeName=n0", "+a +c -a -c"), ("metadata.name=c", "+c c -c")] {
            let options = ListOptions(fieldSelector: selector, resourceVersion: start)
            var seen: [String] = []
            for try await event in try await client.watch(.pods, namespace: nil, options) {
                if case .added(let pod) = event { seen.append("+\(pod.name)") }
                if case .modified(let pod) = event, !pod.isBeingDeleted { seen.append(pod.name) }
                if case .deleted(let pod) = event { seen.append("-\(pod.name)") }
                if seen.last == "-c" { break }
            }
            #expect(seen.joined(separator: " ") == wanted)
        }
        await server.stop()
    }

    @Test func `a watch of metadata gets nothing else, and no event for a change elsewhere`() async throws {
        let server = try await TestServer()
        let client = server.client
        let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": "m"], "data": ["a": "1"]]
        let created = try await client.create(.configMaps, namespace: "default", map)
        var options = ListOptions()
        options.isMetadataOnly = true
        let listed = try await client.list(.configMaps, namespace: "default", options)
        #expect(listed.items == [["metadata": created["metadata"] ?? .null]])
        options.resourceVersion = listed.resourceVersion
        let events = try await client.watch(.configMaps, namespace: "default", options)
        var patched = JSON.null
        for patch: JSON in [["data": ["a": "2"]], ["metadata": ["labels": ["a": "b"]]]] {
            patched = try await client.patch(
                .configMaps, namespace: "default", name: "m", subresource: nil, type: .merge, patch)
        }
        try await client.delete(.configMaps, namespace: "default", name: "m", DeleteOptions())
        var changes: [JSON] = []
        for try await event in events {
            if case .modified(let object) = event { changes.append(object) }
            guard case .deleted(let object) = event else { continue }
            #expect(object.uid == created.uid)
            break
        }
        #expect(changes == [["metadata": patched["metadata"] ?? .null]])
        await server.stop()
    }

    @Test(arguments: [false, true])
    func `the metadata without managers has everything else`(hasManagers: Bool) throws {
        var metadata: JSON = [
            "name": "m", "uid": "u", "resourceVersion": "7",
            "annotations": ["a": "b", "managedFields": "[]"],
            "ownerReferences": [["uid": "o"]], "finalizers": ["orphan"]
        ]
        let expected: JSON = metadata
        if hasManagers { metadata["managedFields"] = [["manager": "kubectl"]] }
        let value: [UInt8] = StoredObject.encode(["metadata": metadata, "managedFields": [1]])
        let stored: StoredObject = try #require(StoredObject(value, revision: Revision(7)))
        #expect(stored.metadataWithoutManagers == expected)
    }

    @Test func `renewals that follow another one wait for the end of its interval`() async throws {
        let (gathering, loop) = (LeaseRenewalBatcher(), NIOAsyncTestingEventLoop())
        let started = Atomic(0)
        @Sendable func start(_ finished: @escaping @Sendable () -> Void) { started.add(1, ordering: .relaxed) }
        for _ in 0..<4 { gathering.join(timerOn: loop, start) }
        #expect(started.load(ordering: .relaxed) == 1 && gathering.count == 3)
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        try await eventually { started.load(ordering: .relaxed) == 4 }
        // After an interval without renewals, the next one is not delayed.
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        gathering.join(timerOn: loop, start)
        #expect(started.load(ordering: .relaxed) == 5 && gathering.count == 0)
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
    }

    @Test func `a backlog of renewals goes in order, one small batch after the other`() async throws {
        let (batcher, loop, size) = (LeaseRenewalBatcher(), NIOAsyncTestingEventLoop(), LeaseRenewalBatcher.batchSize)
        struct Started: Sendable { var number: Int, finish: @Sendable () -> Void }
        let started = Mutex<[Started]>([])
        @Sendable func join(_ number: Int) {
            batcher.join(timerOn: loop) { finish in
                started.withLock { $0.append(.init(number: number, finish: finish)) }
            }
        }
        func waitFor(_ count: Int) async throws { try await eventually { started.withLock { $0.count } == count } }
        for number in 0...(3 * size + 5) { join(number) }
        try await waitFor(1 + size)
        #expect(batcher.count == 2 * size + 5)
        for renewal in started.withLock({ $0 }) { renewal.finish() }
        try await waitFor(1 + 2 * size)
        // A batch that does not finish holds up the next one for one interval only.
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        try await waitFor(1 + 3 * size)
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        try await waitFor(6 + 3 * size)
        #expect(started.withLock { $0.map(\.number) } == Array(0...(3 * size + 5)))
        // A long backlog gets larger batches.
        for number in 0..<(8 * size) { join(number) }
        await loop.advanceTime(by: LeaseRenewalBatcher.interval)
        #expect(batcher.count == 6 * size)
        await loop.advanceTime(by: .seconds(10))
        #expect(batcher.count == 0)
    }
}
