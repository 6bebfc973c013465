// Lists and watches at revisions that only the disk has.
import API
import APIServer
import Dispatch
import Foundation
import KVCore
import KVReplica
import NIOCore
import NIOPosix
import NetHTTP
import Synchronization
import TestSupport
import Testing

struct OldRevisionTests {
    private static let maps: String = "/api/v1/namespaces/default/configmaps"

    private func create(_ server: TestServer, _ names: [String], in namespace: String = "default") async throws {
        for name in names {
            let map: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(name)]]
            _ = try await server.client.create(.configMaps, namespace: namespace, map)
        }
    }

    /// Writes until memory no longer has the revision.
    private func outrun(_ server: TestServer, _ revision: Revision) async throws {
        try await create(server, (0..<20).map { "later\($0)" }, in: "kube-system")
        #expect(throws: ReadError.self) { try server.replica.view(at: revision) }
    }

    /// The names in a list. Asks again while the history is not written yet.
    private func names(_ server: TestServer, _ path: String) async throws -> [String] {
        try await eventualValue("the list is answered") { () -> [String]? in
            let (status, list) = try server.json("GET", path)
            if status == 429 { return nil }
            try #require(status == 200, "\(list)")
            return (list["items"]?.elements ?? []).map(\.name)
        }
    }

    @Test func `pages and exact lists show their revision until it is compacted, and share one read`() async throws {
        let server = try await TestServer(store: { $0.windowRevisionsMax = 2 })
        try await create(server, ["a", "b", "c"])
        let first = try server.json("GET", Self.maps + "?limit=1").body
        let next = Self.maps + "?limit=5&continue=" + (try #require(first["metadata", "continue"]?.string))
        let exact = "?resourceVersionMatch=Exact&resourceVersion=\(first.resourceVersion)"
        try await server.client.delete(.configMaps, namespace: "default", name: "b", DeleteOptions())
        try await create(server, ["d"])
        try await outrun(server, Revision(try #require(Int64(first.resourceVersion))))
        #expect(try await names(server, next) == ["b", "c"])
        let reads = server.replica.historyReads.total
        #expect(try await names(server, Self.maps + exact) == ["a", "b", "c"])
        #expect(server.replica.historyReads.total == reads)
        // The cached view of one namespace must not answer for the others.
        #expect(try await names(server, "/api/v1/configmaps" + exact) == ["a", "b", "c"])
        try await server.replica.compact(to: server.replica.view().revision)
        for path in [next, Self.maps + exact] { #expect(try server.curl("GET", path).status == 410) }
        // A token of the revision 9000000000, as a client may have it from before a restore.
        let future = "eyJ2IjoibWV0YS5rOHMuaW8vdjEiLCJydiI6OTAwMDAwMDAwMCwic3RhcnQiOiJhXHUwMDAwIn0"
        #expect(try server.curl("GET", Self.maps + "?limit=5&continue=" + future).status == 410)
        await server.stop()
    }

    @Test func `a replay, health and compressed metrics do not wait for bulk work`() async throws {
        let server = try await TestServer(store: { $0.windowRevisionsMax = 2 })
        let start = server.replica.view().revision
        try await outrun(server, start)
        #expect(try await names(server, Self.maps + "?resourceVersionMatch=Exact&resourceVersion=\(start)") == [])
        server.registry.gauge("padding", help: String(repeating: "x", count: 130 << 10)).set(1)
        try whileBulkWorkIsBlocked {
            let progress = firstProgress(server.replica, after: start) ?? .zero
            // It comes from a piece of history without a match, before the watch has caught up.
            #expect(progress > start && progress < server.replica.view().revision)
            let health = try server.curl("GET", "/livez")
            let scrape = try server.curl("GET", "/metrics", more: ["--compressed", "-D", "-", "-o", "/dev/null"])
            #expect(health.status == 200 && scrape.status == 200 && scrape.body.contains("content-encoding: gzip"))
        }
        await server.stop()
    }

    /// `body` cannot suspend, because other tests may hold all threads for tasks while they wait for bulk work.
    private func whileBulkWorkIsBlocked(_ body: () throws -> Void) rethrows {
        let gate = DispatchSemaphore(value: 0)
        let threads = 0..<NIOSingletons.blockingPoolThreadCountSuggestion
        for _ in threads { BulkWork.threads.submit { _ in gate.wait() } }
        defer { for _ in threads { gate.signal() } }
        try body()
    }

    private func firstProgress(_ replica: Replica, after start: Revision) -> Revision? {
        let arrived = DispatchSemaphore(value: 0)
        let revisions = Mutex<[Revision]>([])
        let watch = replica.watch(.prefix(Key("quiet/")), after: start) { delivery in
            if case .progress(let revision) = delivery { revisions.withLock { $0.append(revision) } }
            arrived.signal()
        }
        defer { replica.cancel(watch) }
        return arrived.wait(timeout: .now() + 60) == .success ? revisions.withLock { $0.first } : nil
    }
}
