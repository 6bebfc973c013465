// Clients of a cluster whose programs are being replaced: writers that count up in their own ConfigMaps, readers, a
// watch. Each request must succeed.
import API
import APIClient
import Logging
import NIOPosix
import NetPKI
import Synchronization
import System
import TestSupport

final class UpgradeLoad: Sendable {
    static let namespace = "load"
    private static let writers = 3
    private static let failuresMax = 20

    private struct Record {
        var failures: [String] = []
        var failureCount = 0
        /// The last acknowledged value of each key.
        var written: [String: Int] = [:]
        var seen: [String: Int] = [:]
        var reads = 0
    }
    private let record = Mutex(Record())
    private let tasks = Mutex<[Task<Void, Never>]>([])
    private let isEnding = Atomic<Bool>(false)
    private let client: RESTClient

    /// Clients of the cluster in `folder`, through its gateway.
    init(folder: String) throws {
        let pki = "\(folder)/.tern/pki"
        let identity = try TLSIdentity(
            certificatePEM: try PrivateFile.read("\(pki)/admin.crt"), keyPEM: try PrivateFile.read("\(pki)/admin.key"))
        let tls = try ClientTLS(trustRootsPEM: try PrivateFile.read("\(pki)/ca.crt"), identity: identity)
        let port = try Files.text("\(folder)/.tern/port").filter(\.isNumber)
        client = try RESTClient(
            RESTClientConfiguration(servers: ["https://127.0.0.1:\(port)"], tls: tls),
            group: MultiThreadedEventLoopGroup.singleton,
            logger: Logger(label: "load") { _ in SwiftLogNoOpLogHandler() })
    }

    func start() async throws {
        _ = try await client.create(
            .namespaces, namespace: nil,
            ["apiVersion": "v1", "kind": "Namespace", "metadata": ["name": .string(Self.namespace)]])
        let version = try await client.list(.configMaps, namespace: Self.namespace, ListOptions()).resourceVersion
        let started =
            (0..<Self.writers).map { number in Task { await self.write("writer-\(number)") } }
            + [Task { await self.read("writer-0") }, Task { await self.watch(from: version) }]
        tasks.withLock { $0 = started }
    }

    /// Ends the clients; returns everything that went wrong.
    func stop() async throws -> [String] {
        let running = tasks.withLock { $0 }
        isEnding.store(true, ordering: .relaxed)
        for task in running.dropLast() { await task.value }
        let stored = try await client.list(.configMaps, namespace: Self.namespace, ListOptions()).items
        let last = Dictionary(stored.map { ($0.name, Self.value($0)) }, uniquingKeysWith: { $1 })
        do { try await eventually("the watch has seen every write") { hasSeenAll() } } catch let error as NotInTime {
            failed("\(error)")
        }
        running.last?.cancel()
        await running.last?.value
        await client.shutdown()
        return record.withLock { record in
            var troubles = record.failures
            if record.failureCount > troubles.count { troubles.append("\(record.failureCount) requests failed") }
            for (key, value) in record.written.sorted(by: { $0.key < $1.key }) {
                if last[key] != value { troubles.append("\(key): \(value) was written, \(last[key] ?? 0) is stored") }
                if record.seen[key] != value {
                    troubles.append("\(key): \(value) was written, the watch ended at \(record.seen[key] ?? 0)")
                }
            }
            if record.written.count < Self.writers || record.reads == 0 { troubles.append("there was no load") }
            return troubles
        }
    }

    private func hasSeenAll() -> Bool { record.withLock { $0.seen == $0.written } }

    private func failed(_ text: String, _ error: StatusError) { failed("\(text): \(error)") }

    private func failed(_ text: String) {
        record.withLock { record in
            record.failureCount += 1
            if record.failures.count < Self.failuresMax { record.failures.append(text) }
        }
    }

    private static func value(_ object: JSON) -> Int { object["data", "value"]?.string.flatMap { Int($0) } ?? 0 }

    // MARK: - Clients

    /// Each update requires the version of the last one.
    private func write(_ key: String) async {
        var object: JSON = ["apiVersion": "v1", "kind": "ConfigMap", "metadata": ["name": .string(key)]]
        var value = 0
        while !isEnding.load(ordering: .relaxed) {
            object["data"] = ["value": .string("\(value + 1)")]
            do throws(StatusError) {
                object =
                    value == 0
                    ? try await client.create(.configMaps, namespace: Self.namespace, object)
                    : try await client.update(.configMaps, namespace: Self.namespace, name: key, object)
                value += 1
                record.withLock { $0.written[key] = value }
            } catch {
                failed("write \(key) = \(value + 1)", error)
                guard let present = await present(key) else { continue }
                (object, value) = (present, Self.value(present))
                record.withLock { $0.written[key] = value }
            }
            await pause()
        }
    }

    private func present(_ key: String) async -> JSON? {
        await pause()
        do throws(StatusError) { return try await client.get(.configMaps, namespace: Self.namespace, name: key) } catch
        {
            failed("read \(key) after a failed write", error)
            return nil
        }
    }

    private func pause() async {
        do { try await Task.sleep(for: .milliseconds(10)) } catch { /* The load ends. */  }
    }

    private func read(_ key: String) async {
        while !isEnding.load(ordering: .relaxed) {
            let floor = record.withLock { $0.written[key] ?? 0 }
            await pause()
            guard floor > 0 else { continue }
            do throws(StatusError) {
                let found = Self.value(try await client.get(.configMaps, namespace: Self.namespace, name: key))
                if found < floor { failed("read \(key): \(found), \(floor) was acknowledged before") }
                record.withLock { $0.reads += 1 }
            } catch { failed("read \(key)", error) }
        }
    }

    /// Follows every change; continues from the last one when a connection ends, as kubectl and informers do.
    private func watch(from start: String) async {
        var version = start
        while !Task.isCancelled {
            do {
                let stream = try await client.watch(
                    .configMaps, namespace: Self.namespace, ListOptions(resourceVersion: version))
                for try await event in stream {
                    switch event {
                    case .bookmark(let reached): version = reached
                    case .deleted(let object): version = object.resourceVersion
                    case .added(let object), .modified(let object):
                        version = object.resourceVersion
                        note(object)
                    }
                }
            } catch let error as StatusError where error.isExpired {
                return failed("watch: \(error)")
            } catch { await pause() }
        }
    }

    private func note(_ object: JSON) {
        guard object.name.hasPrefix("writer-") else { return }
        let value = Self.value(object)
        let before = record.withLock { record in
            defer { record.seen[object.name] = value }
            return record.seen[object.name] ?? 0
        }
        if value != before + 1 { failed("watch of \(object.name): \(value) after \(before)") }
    }
}
