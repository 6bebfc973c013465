// What the worker keeps in order around its runtime: the proxy, the log, files after a power cut, caches and counts.
import API
import CRI
import Glibc
import Kubelet
import NodeHost
import NodeSetup
import PodStorage
import Pods
import Supervision
import Synchronization
import System
import TestSupport
import Testing

private final class Flag: Sendable {
    private let value = Atomic<Bool>(false)
    var isSet: Bool { value.load(ordering: .relaxed) }
    func set() { value.store(true, ordering: .relaxed) }
}

struct RuntimeUpkeepTests {
    private func proxy(_ variables: [String: String]) -> PullProxy { PullProxy(worker: { variables[$0] }) }

    @Test func `pulls use Tern's proxy variables, and otherwise the usual ones`() {
        let usual: [String: String] = ["https_proxy": "http://a:1", "NO_PROXY": "x"]
        #expect(proxy(usual).variables == ["HTTPS_PROXY": "http://a:1", "NO_PROXY": "x"])
        let both = usual.merging(["TERN_EGRESS_PROXY": "http://b:2", "TERN_EGRESS_DIRECT": "y"]) { $1 }
        #expect(proxy(both).variables == ["HTTP_PROXY": "http://b:2", "HTTPS_PROXY": "http://b:2", "NO_PROXY": "y"])
        #expect(proxy(["NO_PROXY": "x", "TERN_EGRESS_PROXY": ""]) == PullProxy())
    }

    @Test func `a containerd that an earlier build started with the same proxy is up to date`() {
        let running = PullProxy(processEnvironment: "HTTPS_PROXY=http://b/?a=1\0HTTP_PROXY=http://b/?a=1\0NO_PROXY=\0")
        #expect(running == proxy(["TERN_EGRESS_PROXY": "http://b/?a=1"]))
        #expect(running != proxy(["TERN_EGRESS_PROXY": "http://c"]))
        #expect(PullProxy(processEnvironment: "PATH=/bin\0") == proxy([:]))
    }

    @Test func `a full log is emptied under its writer, and its end is kept`() async throws {
        try await inScratch { folder in
            let path: String = folder + "/log"
            let writer = OpenFile(open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644), path)
            for line in ["1234", "56", "7"] {
                try writer.append(Array(line.utf8))
                try BoundedLog(path: path, bytesMax: 4).rotateIfFull()
            }
            #expect(try [Files.text(path + ".1"), Files.text(path)] == ["3456", "7"])
        }
    }

    @Test func `empty and half-written files of the pod network go, and whole ones stay`() async throws {
        try await inScratch { folder in
            let lease: String = String(repeating: "a", count: 64) + "\r\neth0"
            let whole: [String: String] = [
                "results/whole": "{}", "cni-addresses/n/10.0.0.2": lease, "cni-addresses/n/lock": ""
            ]
            let damaged: [String: String] = [
                "results/empty": "", "results/half": "{\"kind\":", "results/zeros": "\0\0",
                "cni-addresses/n/10.0.0.3": "", "cni-addresses/n/fd00::4": String(repeating: "\0", count: 70)
            ]
            for (name, text) in whole.merging(damaged, uniquingKeysWith: { $1 }) {
                try Files.makeDirectory(Files.parent(of: "\(folder)/\(name)"))
                try Files.write(text, to: "\(folder)/\(name)")
            }
            let outcome = DamagedNetworkFiles(dataDirectory: folder, results: folder + "/results").remove()
            #expect(Set(outcome.removed) == Set(damaged.keys.map { "\(folder)/\($0)" }))
            #expect(outcome.errors.isEmpty)
            #expect(whole.keys.allSatisfy { Files.exists("\(folder)/\($0)") })
            #expect(!damaged.keys.contains { Files.exists("\(folder)/\($0)") })
        }
    }

    @Test(.timeLimit(.minutes(3)))
    func `no file operation starts beside an equal one that hangs, and others go on`() async throws {
        let isBack = Flag()
        defer { isBack.set() }
        func attempt(scope: String = "") async -> FileError? {
            do { try await TimedFileOperation.run("stat", "/nas", scope: scope) {} } catch {
                return error as? FileError
            }
            return nil
        }
        await #expect(throws: FileError("stat", "/nas", ETIMEDOUT)) {
            try await TimedFileOperation.run("stat", "/nas", seconds: 0) { while !isBack.isSet { usleep(1000) } }
        }
        #expect(await attempt() == FileError("stat", "/nas", EALREADY))
        #expect(await attempt(scope: "another pod") == nil)
        isBack.set()
        try await eventually { await attempt() == nil }
    }

    @Test func `an object leaves the cache with its last pod, and a driver's Secret some minutes later`() async throws {
        let client = MemoryClient()
        let cache = ObjectCache(client: client)
        let names: [ObjectName] = ["used", "unused", "driver"].map { ObjectName(.secret, "default", $0) }
        for name in names {
            client.put(.secrets, ["metadata": ["name": .string(name.name), "namespace": "default"]])
            _ = try await cache.get(name)
        }
        let start: Nanoseconds = Clock.steady()
        _ = try await cache.driverSecret(names[2])
        client.setAway(true)
        func cached() async -> [String] {
            var found: [String] = []
            for name in names {
                do { if try await cache.get(name) != nil { found.append(name.name) } } catch { continue }
            }
            return found
        }
        cache.keepOnly([names[0]], now: start)
        #expect(await cached() == ["used", "driver"])
        cache.keepOnly([names[0]], now: Clock.steady() + ObjectCache.driverSecretLifetime)
        #expect(await cached() == ["used"])
    }

    @Test func `the Services of a namespace stay for an outage only while it has pods here`() async throws {
        let client = MemoryClient()
        let source = ServiceSource(client: client)
        let pod: JSON = ["metadata": ["name": "p", "namespace": "shop"], "spec": [:]]
        _ = try await source.variables(for: pod)
        client.setAway(true)
        source.keepOnly(["shop"])
        _ = try await source.variables(for: pod)
        source.keepOnly([])
        await #expect(throws: StatusError.self) { _ = try await source.variables(for: pod) }
    }

    @Test func `each kill for memory counts once across restarts, except those before the kubelet's start`() {
        func seen(_ ids: String...) -> [String: ObservedPod] {
            let containers: [ObservedContainer] = ids.map { id in
                var status = ContainerStatus()
                (status.id, status.name, status.state) = (id, "c", .exited)
                status.reason = id == "crashed" ? "Error" : "OOMKilled"
                return ObservedContainer(status: status, sandboxID: "s")
            }
            return ["u1": ObservedPod(containers: containers)]
        }
        var kills = MemoryKills()
        let polls: [[String: ObservedPod]] = [
            seen("a"), seen("a", "b"), seen("b"), seen("b", "crashed"), seen("crashed"), seen("d"), [:]
        ]
        let counts: [Int64?] = polls.map { poll in
            kills.observe(poll)
            return kills.counts(of: "u1")["c"]
        }
        #expect(counts == [0, 1, 1, 1, 1, 2, nil])
    }
}
