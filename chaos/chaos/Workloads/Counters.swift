// Objects that several clients change with optimistic updates: each reads a counter and writes the next value with the
// version that it read. No update may overwrite another.
import Drill
import API
import APIClient
import ChaosCore
import Synchronization

final class Counters: Workload {
    static let name = "counters"
    private static let keys = ["counter-0", "counter-1"]
    private static let clientsCount = 3
    private let site: WorkSite
    private let clients: [RESTClient]
    private let checker = Mutex(CounterChecker())
    private var namespace: String { WorkSite.namespace }

    init(_ site: WorkSite) throws {
        self.site = site
        clients = try (0..<Self.clientsCount).map { _ in try site.cluster.client() }
    }

    func prepare() async throws {
        for key in Self.keys {
            try await clients[0].deleteIfThere(.configMaps, namespace: namespace, name: key)
            _ = try await clients[0].create(
                .configMaps, namespace: namespace,
                ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(key)], "data": ["value": "0"]])
        }
    }

    func run() async {
        await withTaskGroup(of: Void.self) { tasks in
            for client in clients {
                tasks.addTask {
                    var round = 0
                    while !Task.isCancelled {
                        await self.increase(client, Self.keys[round % Self.keys.count])
                        round += 1
                        guard await pause(10) else { return }
                    }
                }
            }
        }
    }

    private func increase(_ client: RESTClient, _ key: String) async {
        let began = site.journal.now
        var isWriting = false
        do throws(StatusError) {
            var object = try await client.get(.configMaps, namespace: namespace, name: key)
            let value = Self.value(object) + 1
            object["data", "value"] = .string(String(value))
            isWriting = true
            _ = try await client.update(.configMaps, namespace: namespace, name: key, object)
            site.journal.note(.acknowledged, since: began)
            let now = site.journal.now
            checker.withLock { $0.acknowledge(key, value, at: now) }
        } catch {
            if error.isConflict { return checker.withLock { $0.conflict() } }
            if isWriting { checker.withLock { $0.lostAnswer(key) } }
            site.journal.note(error, since: began)
        }
    }

    private static func value(_ object: JSON) -> Int { object["data", "value"]?.string.flatMap { Int($0) } ?? 0 }

    func check() async throws -> [Check] {
        var stored: [String: Int] = [:]
        for key in Self.keys {
            stored[key] = Self.value(try await clients[0].get(.configMaps, namespace: namespace, name: key))
        }
        let now = site.journal.now
        return checker.withLock { [stored] checker in
            checker.end(stored: stored, at: now)
            return [
                Check(
                    name: "counters", summary: "\(checker.updates) updates, \(checker.conflicts) conflicts",
                    findings: checker.findings)
            ]
        }
    }
}
