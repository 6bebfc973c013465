// The duties of the leading master as values of one list: each gets its terms in order, whatever the others do.
import API
import Glibc
import LeaderWork
import Logging
import Raft
import Synchronization
import TestSupport
import Testing

/// No duty of these tests calls the API.
private struct SilentClient: ObjectClient {
    func get(_ resource: GroupVersionResource, namespace: String?, name: String) async throws(StatusError) -> JSON {
        throw Status.notFound(resource, name)
    }
    func list(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> ObjectList { throw Status.notFound(resource, "") }
    func watch(
        _ resource: GroupVersionResource, namespace: String?, _ options: ListOptions
    ) async throws(StatusError) -> WatchStream { throw Status.notFound(resource, "") }
    func create(
        _ resource: GroupVersionResource, namespace: String?, name: String?, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON { throw Status.notFound(resource, "") }
    func update(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, _ object: JSON
    ) async throws(StatusError) -> JSON { throw Status.notFound(resource, name) }
    func patch(
        _ resource: GroupVersionResource, namespace: String?, name: String, subresource: String?, type: PatchType,
        _ patch: JSON
    ) async throws(StatusError) -> JSON { throw Status.notFound(resource, name) }
    func delete(
        _ resource: GroupVersionResource, namespace: String?, name: String, _ options: DeleteOptions
    ) async throws(StatusError) { throw Status.notFound(resource, name) }
    func deleteCollection(
        _ resource: GroupVersionResource, namespace: String?, _ list: ListOptions, _ options: DeleteOptions
    ) async throws(StatusError) { throw Status.notFound(resource, "") }
}

/// Writes down what it is told.
private final class NotedDuty: LeaderTask {
    static let taskName = LeaderTaskName.controllers
    let notes = Mutex<[String]>([])
    /// While this is so, `begin` does not return.
    let hangs: Atomic<Bool>

    init(hangs: Bool = false) { self.hangs = Atomic(hangs) }

    private func note(_ text: String) { notes.withLock { $0.append(text) } }
    func prepare() { note("prepare") }
    func begin(_ term: LeaderTerm) {
        note("begin \(term.number.rawValue)")
        while hangs.load(ordering: .relaxed) { usleep(1000) }
    }
    func end() { note("end") }
    func close() async { note("close") }

    func wait(for text: String) async throws {
        try await eventually(text) { notes.withLock { $0.last } == text }
    }
}

@Suite(.timeLimit(.minutes(3))) struct DutyTests {
    private func term(_ number: UInt64) -> LeaderTerm {
        LeaderTerm(Term(number), client: SilentClient(), aggregatedClient: SilentClient())
    }

    @Test func `a duty begins and ends with each term`() async throws {
        let duty = NotedDuty()
        let duties = LeaderTasks([duty])
        duties.prepare()
        duties.begin(term(4))
        try await duty.wait(for: "begin 4")
        duties.end()
        try await duty.wait(for: "end")
        duties.begin(term(7))
        try await duty.wait(for: "begin 7")
        await duties.close()
        duties.begin(term(8))
        #expect(duty.notes.withLock { $0 } == ["prepare", "begin 4", "end", "begin 7", "end", "close"])
    }

    @Test func `a duty that hangs keeps no other one from its term, and goes on with the latest`() async throws {
        let slow = NotedDuty(hangs: true)
        let other = NotedDuty()
        let duties = LeaderTasks([slow, other])
        duties.begin(term(1))
        try await slow.wait(for: "begin 1")
        try await other.wait(for: "begin 1")
        duties.end()
        try await other.wait(for: "end")
        duties.begin(term(2))
        try await other.wait(for: "begin 2")
        slow.hangs.store(false, ordering: .relaxed)
        try await slow.wait(for: "begin 2")
        // The loops of the first term must not go on in its name until the second one has begun its work.
        #expect(slow.notes.withLock { $0 } == ["begin 1", "end", "begin 2"])
        await duties.close()
    }

    @Test func `a leader with empty caches tries each master with filled ones three times`() async throws {
        let status = CacheStatus()
        let transfers = Mutex<[String]>([])
        let successors = Mutex(["m2", "m3"])
        let (filling, fill) = AsyncStream<Void>.makeStream()
        let cluster = HandoverTask.Cluster {
            for await _ in filling {}
        } findSuccessors: {
            successors.withLock { $0 }
        } transfer: { name in
            transfers.withLock { $0.append(name) }
            // The first one does not take over.
            if name == "m2" { try await Task.sleep(for: .seconds(3600)) }
        }
        let duties = LeaderTasks([HandoverTask(status, cluster, pause: .milliseconds(1), logger: Logger(label: "test"))]
        )
        duties.prepare()
        duties.begin(term(1))
        let inTurn = ["m2", "m3", "m2", "m3", "m2", "m3"]
        try await eventually { transfers.withLock { $0 } == inTurn }
        duties.end()
        fill.finish()
        try await eventually { status.isFilled }
        // With filled caches it keeps the leadership.
        successors.withLock { $0 = ["m4"] }
        duties.begin(term(2))
        try await Task.sleep(for: .milliseconds(50))
        await duties.close()
        #expect(transfers.withLock { $0 } == inTurn)
    }
}
