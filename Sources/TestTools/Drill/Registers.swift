// ConfigMaps as registers: each writer counts up in its own one, a reader asks for the latest value, and two watches
// that resume where their connections broke must show each change once and in order.
import API
import APIClient
import ChaosCore
import Synchronization

package final class Registers: Sendable {
    package struct Settings: Sendable {
        let namespace: String
        let writers: Int
        /// The registers are named after it, and go with it.
        var owner: JSON?
        var pauseMilliseconds: Int = 0

        package init(namespace: String, writers: Int) { (self.namespace, self.writers) = (namespace, writers) }
    }

    private static let watchesCount = 2
    private struct State {
        var registers = RegisterChecker()
        var watches = [WatchChecker](repeating: WatchChecker(), count: watchesCount)
    }
    private let settings: Settings
    private let journal: Journal
    /// Each writer and reader has connections of its own, and so a master of its own.
    private let clients: [RESTClient]
    private let state = Mutex(State())
    private let watching = Mutex<[Task<Void, Never>]>([])
    private var namespace: String { settings.namespace }
    private var mark: String { settings.owner?["uid"]?.string ?? "register" }
    private var label: String { "chaos=\(mark)" }

    package init(_ settings: Settings, _ journal: Journal, client: () throws -> RESTClient) throws {
        (self.settings, self.journal) = (settings, journal)
        clients = try (0..<settings.writers + Self.watchesCount + 1).map { _ in try client() }
    }

    /// The number of lost, doubled and stale values so far.
    var wrongValues: Int {
        state.withLock { $0.watches.reduce($0.registers.findings.count) { $0 + $1.findings.count } }
    }

    private func key(_ number: Int) -> String {
        (settings.owner?["name"]?.string.map { "\($0)-\(mark.prefix(5))-" } ?? "") + "writer-\(number)"
    }

    private func goesOn() async -> Bool {
        settings.pauseMilliseconds == 0 ? !Task.isCancelled : await pause(settings.pauseMilliseconds)
    }

    package func prepare() async throws {
        try await clients[0].deleteCollection(
            .configMaps, namespace: namespace, ListOptions(labelSelector: label), DeleteOptions())
        let version = try await clients[0].list(.configMaps, namespace: namespace, ListOptions()).resourceVersion
        let tasks = (0..<Self.watchesCount).map { number in
            Task { await self.watch(number, from: version) }
        }
        watching.withLock { $0 = tasks }
    }

    package func run() async {
        await withTaskGroup(of: Void.self) { tasks in
            for number in 0..<settings.writers { tasks.addTask { await self.write(number) } }
            tasks.addTask { await self.read() }
        }
    }

    /// Each update requires the version of the last one: a request that a frozen master executes late, after its client
    /// has given up and gone on, must be refused.
    private func write(_ number: Int) async {
        let (client, key) = (clients[number], key(number))
        var value = 0
        var version: String?
        while await goesOn() {
            value += 1
            state.withLock { $0.registers.willWrite(key, value) }
            let began = journal.now
            do throws(StatusError) {
                let object = object(key, value, version)
                let stored =
                    try await version == nil
                    ? client.create(.configMaps, namespace: namespace, object)
                    : client.update(.configMaps, namespace: namespace, name: key, object)
                version = stored.resourceVersion
                acknowledge(key, value)
                journal.note(.acknowledged, since: began, writer: number)
            } catch {
                if error.isTransient { state.withLock { $0.registers.lostAnswer() } }
                journal.note(error, since: began)
                version = await present(client, key)
            }
        }
    }

    private func object(_ key: String, _ value: Int, _ version: String?) -> JSON {
        var object: JSON = [
            "apiVersion": "v1", "kind": "ConfigMap",
            "metadata": ["name": .string(key), "labels": ["chaos": .string(mark)]],
            "data": ["value": .string(String(value))]
        ]
        object["metadata", "ownerReferences"] = settings.owner.map { [$0] }
        if let version { object["metadata", "resourceVersion"] = .string(version) }
        return object
    }

    private func acknowledge(_ key: String, _ value: Int) {
        state.withLock { state in
            state.registers.acknowledge(key, value)
            for watch in state.watches.indices { state.watches[watch].acknowledge(key, value) }
        }
    }

    /// The version of the register now; nil: there is none, or the run has ended.
    private func present(_ client: RESTClient, _ key: String) async -> String? {
        while !Task.isCancelled {
            let began = journal.now
            do throws(StatusError) {
                return try await judgedRead(client, key)?.resourceVersion
            } catch {
                journal.note(error, since: began)
                guard await pause(5) else { return nil }
            }
        }
        return nil
    }

    private func read() async {
        let client = clients[settings.writers]
        var round = 0
        while await goesOn() {
            let key = key(round % settings.writers)
            round += 1
            let began = journal.now
            do throws(StatusError) {
                if try await judgedRead(client, key) != nil { journal.note(.acknowledged, since: began) }
            } catch {
                journal.note(error, since: began)
            }
        }
    }

    /// The register, or nil if there is none. A writer's reads are judged too: its next write would hide a lost one.
    private func judgedRead(_ client: RESTClient, _ key: String) async throws(StatusError) -> JSON? {
        let floor = state.withLock { $0.registers.floor(of: key) }
        var object: JSON?
        do throws(StatusError) {
            object = try await client.get(.configMaps, namespace: namespace, name: key)
        } catch {
            guard error.isNotFound else { throw error }
        }
        let (value, now) = (object.map(Self.value) ?? 0, journal.now)
        state.withLock { $0.registers.read(key, showed: value, atLeast: floor, at: now) }
        return object
    }

    // MARK: watches

    private func watch(_ number: Int, from first: String) async {
        let client = clients[settings.writers + 1 + number]
        var version = first
        while !Task.isCancelled {
            do {
                let stream = try await client.watch(
                    .configMaps, namespace: namespace,
                    ListOptions(labelSelector: label, resourceVersion: version))
                for try await event in stream { version = note(event, number) }
            } catch let error as StatusError where error.isExpired {
                let now = journal.now
                return state.withLock { $0.watches[number].fail("the history was compacted under it", at: now) }
            } catch {
                if Task.isCancelled { return }
            }
            state.withLock { $0.watches[number].resume() }
            guard await pause(5) else { return }
        }
    }

    private func note(_ event: WatchEvent, _ number: Int) -> String {
        switch event {
        case .bookmark(let version): return version
        case .added(let object), .modified(let object):
            let now = journal.now
            state.withLock { $0.watches[number].event(object.name, Self.value(object), at: now) }
            return object.resourceVersion
        case .deleted(let object): return object.resourceVersion
        }
    }

    private static func value(_ object: JSON) -> Int { object["data", "value"]?.string.flatMap { Int($0) } ?? 0 }

    // MARK: verdict

    package func check() async throws -> [Check] {
        for _ in 0..<200 where !state.withLock({ $0.watches.allSatisfy(\.hasCaughtUp) }) {
            try await Task.sleep(for: .milliseconds(50))
        }
        for task in watching.withLock({ $0 }) {
            task.cancel()
            await task.value
        }
        let items = try await clients[0].list(
            .configMaps, namespace: namespace, ListOptions(labelSelector: label)
        ).items
        let stored = Dictionary(items.map { ($0.name, Self.value($0)) }, uniquingKeysWith: { $1 })
        let now = journal.now
        return state.withLock { state in
            state.registers.end(stored: stored, at: now)
            var findings = Findings()
            for watch in state.watches.indices {
                state.watches[watch].end(at: now)
                findings.add(state.watches[watch].findings)
            }
            let registers = state.registers
            let events = state.watches.reduce(0) { $0 + $1.events }
            let resumed = state.watches.reduce(0) { $0 + $1.resumed }
            return [
                Check(
                    name: "registers",
                    summary: "\(registers.writes) writes acknowledged, \(registers.unknown) unknown, "
                        + "\(registers.reads) linearizable reads", findings: registers.findings),
                Check(
                    name: "watches", summary: "\(events) events in order, resumed \(resumed) times", findings: findings)
            ]
        }
    }
}
