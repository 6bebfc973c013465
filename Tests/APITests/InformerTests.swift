import API
import Synchronization
import TestSupport
import Testing

/// A collection in memory whose watches can be broken off and whose history can be forgotten.
private final class ScriptedClient: ObjectClient {
    struct State {
        var objects: [String: JSON] = [:]
        var revision = 0
        var log: [(Int, WatchEvent)] = []
        var compacted = 0
        var watchers: [AsyncThrowingStream<WatchEvent, any Error>.Continuation] = []
        var lists = 0
        var listFailures = 0
    }
    let state = Mutex(State())

    func put(_ name: String, _ value: String) {
        state.withLock { s in
            s.revision += 1
            let object: JSON = [
                "metadata": ["name": .string(name), "resourceVersion": .string("\(s.revision)")],
                "data": .string(value)
            ]
            let event: WatchEvent = s.objects[name] == nil ? .added(object) : .modified(object)
            s.objects[name] = object
            s.publish(event)
        }
    }

    func remove(_ name: String) {
        state.withLock { s in
            s.revision += 1
            guard var object = s.objects.removeValue(forKey: name) else { return }
            object["metadata", "resourceVersion"] = .string("\(s.revision)")
            s.publish(.deleted(object))
        }
    }

    /// Ends all watches; with `compacting` the history is gone too.
    func cut(compacting: Bool) {
        let watchers = state.withLock { s in
            if compacting { s.compacted = s.revision }
            defer { s.watchers = [] }
            return s.watchers
        }
        for watcher in watchers { watcher.finish() }
    }

    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError)
        -> ObjectList
    {
        let (list, fails) = state.withLock { s in
            s.lists += 1
            if s.listFailures > 0 {
                s.listFailures -= 1
                return (ObjectList(items: [], resourceVersion: ""), true)
            }
            return (
                ObjectList(items: s.objects.sorted { $0.key < $1.key }.map(\.value), resourceVersion: "\(s.revision)"),
                false
            )
        }
        if fails { throw Status.serviceUnavailable("no leader") }
        return list
    }

    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError)
        -> WatchStream
    {
        let (stream, continuation) = WatchStream.makeStream()
        let isExpired = state.withLock { s in
            let from = Int(options.resourceVersion) ?? 0
            if from < s.compacted { return true }
            for (revision, event) in s.log where revision > from { continuation.yield(event) }
            s.watchers.append(continuation)
            return false
        }
        if isExpired { throw Status.expired(requested: options.resourceVersion, oldest: "?") }
        return stream
    }

    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        throw Status.notFound(resource, name)
    }
    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON { object }
    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON { object }
    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON { patch }
    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    )
        async throws(StatusError)
    {}
    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) {}
}

extension ScriptedClient.State {
    mutating func publish(_ event: WatchEvent) {
        log.append((revision, event))
        for watcher in watchers { watcher.yield(event) }
    }
}

@Suite struct InformerTests {
    private func informer(_ client: ScriptedClient) -> Informer<String> {
        Informer(client, InformerScope(.configMaps)) { $0["data"]?.string }
    }

    @Test func `an informer shows the listed objects, then their changes`() async throws {
        let client = ScriptedClient()
        client.put("a", "1")
        let informer = informer(client)
        let changes = Mutex<[String]>([])
        informer.onChange { change in
            switch change {
            case .added(let key, let value): changes.withLock { $0.append("+\(key)=\(value)") }
            case .updated(let key, let old, let new): changes.withLock { $0.append("\(key):\(old)>\(new)") }
            case .deleted(let key, let value): changes.withLock { $0.append("-\(key)=\(value)") }
            }
        }
        informer.start()
        await informer.waitForSync()
        #expect(informer.hasSynced && informer.get("a") == "1")
        client.put("a", "2")
        client.put("b", "1")
        client.remove("a")
        try await eventually { changes.withLock { $0 } == ["+a=1", "a:1>2", "+b=1", "-a=2"] }
        #expect(informer.keys == ["b"])
        informer.stop()
    }

    @Test func `a broken watch goes on where it was, without a list`() async throws {
        let client = ScriptedClient()
        let informer = informer(client)
        informer.start()
        await informer.waitForSync()
        client.cut(compacting: false)
        client.put("a", "1")
        try await eventually { informer.get("a") == "1" }
        #expect(informer.relists == 0)
        informer.stop()
    }

    @Test func `a lost history causes a new list, and objects that are gone are reported`() async throws {
        let client = ScriptedClient()
        client.put("a", "1")
        client.put("b", "1")
        let informer = informer(client)
        let deleted = Mutex<[String]>([])
        informer.onChange { if case .deleted(let key, _) = $0 { deleted.withLock { $0.append(key) } } }
        informer.start()
        await informer.waitForSync()
        try await eventually { client.state.withLock { !$0.watchers.isEmpty } }
        client.state.withLock { s in
            s.objects["a"] = nil
            s.revision += 1
        }
        client.cut(compacting: true)
        try await eventually { informer.relists == 1 }
        try await eventually { informer.keys == ["b"] && deleted.withLock { $0 } == ["a"] }
        informer.stop()
    }

    @Test func `an informer survives a server that cannot answer yet`() async throws {
        let client = ScriptedClient()
        client.put("a", "1")
        client.state.withLock { $0.listFailures = 3 }
        let informer = informer(client)
        informer.start()
        await informer.waitForSync()
        #expect(informer.count == 1)
        informer.stop()
    }
}

@Suite struct FollowerTests {
    @Test func `a follower tells a list, then the changes, and lists again when the history is gone`() async throws {
        let client = ScriptedClient()
        client.put("a", "1")
        let told = Mutex<[String]>([])
        let follower = Follower(client, InformerScope(.configMaps), item: { $0.name }) { news in
            let text =
                switch news {
                case .listed(let names, let version): "\(names.joined(separator: " ")) at \(version)"
                case .changed(.added(let object)), .changed(.modified(let object)): "+\(object.name)"
                case .changed(.deleted(let object)): "-\(object.name)"
                case .changed(.bookmark(let version)): "at \(version)"
                case .failed: "failed"
                }
            told.withLock { $0.append(text) }
        }
        let task = Task { await follower.run() }
        try await eventually { client.state.withLock { !$0.watchers.isEmpty } }
        client.put("b", "1")
        client.remove("a")
        try await eventually { told.withLock { $0.count } == 3 }
        client.cut(compacting: false)
        client.put("c", "1")
        try await eventually { told.withLock { $0.last } == "+c" }
        client.state.withLock { state in
            state.revision += 1
            state.listFailures = 1
        }
        client.cut(compacting: true)
        try await eventually { told.withLock { $0.last } == "b c at 5" }
        task.cancel()
        #expect(told.withLock { $0 } == ["a at 1", "+b", "-a", "+c", "failed", "b c at 5"])
    }

    @Test func `quick ends in a row make the pauses longer, and a watch that held makes them short again`() {
        var backoff = FollowerBackoff()
        let pauses = (0..<12).map { _ in backoff.seconds(after: .milliseconds(20)) }
        #expect(pauses.prefix(3) == [0.02, 0.04, 0.08] && pauses.last == FollowerBackoff.secondsMax)
        #expect(backoff.seconds(after: .seconds(1)) == FollowerBackoff.secondsMin)
    }

    @Test func `a value is found under its present entries only`() {
        var values = IndexedValues<[String]> { $0 }
        #expect(values.set("k2", ["red", "blue"]) == nil)
        #expect(values.set("k1", ["red"]) == nil)
        #expect(values.values("red") == [["red"], ["red", "blue"]])
        #expect(values.values(underShortestOf: ["red", "blue"]) == [["red", "blue"]])
        let all = values.all
        #expect(values.all { $0.count == 2 } == [["red", "blue"]] && values.all { _ in true } == all)
        #expect(values.set("k2", ["green"]) == ["red", "blue"])
        #expect(values.values("blue").isEmpty && values.values("green") == [["green"]])
        #expect(values.set("k1", nil) == ["red"])
        #expect(values.values("red").isEmpty && values.keys == ["k2"])
    }

    @Test func `an entry has the same values as a search, in the same order`() {
        var values = IndexedValues<[String]> { Array($0.dropFirst()) }
        for step in 0..<2000 {
            let key = "k\(step * 7919 % 101)"
            _ = values.set(key, step % 5 == 0 ? nil : [key, "e\(step % 3)", "e\(step % 4)"])
            let entry = "e\(step % 2)"
            #expect(values.values(entry) == values.all { $0.contains(entry) })
            guard step > 100 else { continue }
            let all = values.all
            #expect(all == values.all { _ in true })
        }
    }
}
