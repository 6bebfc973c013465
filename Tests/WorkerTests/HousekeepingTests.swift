// Logs stay bounded, and images make room: on real files and a runtime that only remembers.
import API
import CRI
import Glibc
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NodeHost
import PodStorage
import Pods
import Synchronization
import System
import Testing

func inScratch(_ body: (String) async throws -> Void) async throws {
    var template = Array("/tmp/kubelet-housekeeping-XXXXXX".utf8CString)
    guard let made = mkdtemp(&template) else { throw FileError("mkdtemp", "/tmp") }
    let directory = String(cString: made)
    defer { do { try unmountAndRemove(directory) } catch { Issue.record("\(error)") } }
    try await body(directory)
}

func unmountAndRemove(_ directory: String) throws {
    for path in try Files.mountPoints(below: directory).reversed() { try Files.unmount(path) }
    try Files.removeTree(directory)
}

struct LogRotationTests {
    private func status(_ directory: String) -> ContainerStatus {
        var status = ContainerStatus()
        status.id = "c1"
        status.logPath = directory + "/0.log"
        return status
    }

    private func rotation(_ runtime: StillRuntime) -> LogRotation {
        LogRotation(runtime: runtime, bytesMax: 10, filesMax: 3, logger: Logger(label: "test"))
    }

    @Test func `a log above the limit is put aside, older ones are compressed, and the oldest go`() async throws {
        try await inScratch { directory in
            let runtime = StillRuntime()
            for round in 1...5 {
                try Files.write("line \(round) of the log\n", to: directory + "/0.log")
                let now: Nanoseconds = .seconds(1_700_000_000 + Int64(round))
                await rotation(runtime).rotate(status(directory), now: now)
                #expect(!Files.exists(directory + "/0.log"))
            }
            let kept = try Files.list(directory)
            #expect(kept == ["0.log.20231114-221324.gz", "0.log.20231114-221325"])
            #expect(try Files.text(directory + "/" + kept[1]) == "line 5 of the log\n")
            #expect(try Subprocess.run(["gzip", "-dc", "\(directory)/\(kept[0])"]) == "line 4 of the log\n")
            #expect(runtime.state.withLock { $0.reopenedLogs } == Array(repeating: "c1", count: 5))
        }
    }

    @Test func `an old log that cannot be compressed does not stop the rotation`() async throws {
        try await inScratch { directory in
            let runtime = StillRuntime()
            try Files.write("longer than ten bytes\n", to: directory + "/0.log")
            try Files.makeDirectory(directory + "/0.log.20200101-000000")
            await rotation(runtime).rotate(status(directory), now: .seconds(1_700_000_000))
            #expect(try Files.list(directory) == ["0.log.20200101-000000", "0.log.20231114-221320"])
        }
    }

    @Test func `a log below the limit, and one that the runtime does not reopen, stay where they are`() async throws {
        try await inScratch { directory in
            let runtime = StillRuntime()
            try Files.write("short\n", to: directory + "/0.log")
            await rotation(runtime).rotate(status(directory), now: .seconds(1))
            #expect(try Files.list(directory) == ["0.log"])
            runtime.state.withLock { $0.refusesReopening = true }
            try Files.write("longer than ten bytes\n", to: directory + "/0.log")
            await rotation(runtime).rotate(status(directory), now: .seconds(2))
            #expect(try Files.list(directory) == ["0.log"])
            #expect(try Files.text(directory + "/0.log") == "longer than ten bytes\n")
        }
    }

    @Test func `nothing is rotated where a pod put a link in place of the folder`() async throws {
        try await inScratch { directory in
            let runtime = StillRuntime()
            try Files.makeDirectory(directory + "/outside")
            try Files.write("longer than ten bytes\n", to: directory + "/outside/0.log")
            try Files.link(directory + "/outside", at: directory + "/c")
            await rotation(runtime).rotate(status(directory + "/c"), now: .seconds(1))
            #expect(try Files.list(directory + "/outside") == ["0.log"])
            #expect(runtime.state.withLock { $0.reopenedLogs.isEmpty })
        }
    }

    @Test func `a log that is a link to the runtime's own file is left to the runtime`() async throws {
        try await inScratch { directory in
            let runtime = StillRuntime()
            try Files.write("longer than ten bytes\n", to: directory + "/docker.log")
            try Files.link(directory + "/docker.log", at: directory + "/0.log")
            await rotation(runtime).rotate(status(directory), now: .seconds(1))
            #expect(try Files.list(directory).sorted() == ["0.log", "docker.log"])
            #expect(runtime.state.withLock { $0.reopenedLogs.isEmpty })
        }
    }
}

/// Lets the housekeeping of a node without other loops do one piece of work.
private func keepHouse(
    in directory: String, _ runtime: StillRuntime, pods: [JSON] = [], imageAgeMax: Nanoseconds? = nil,
    _ work: (Housekeeping) async -> Void
) async throws {
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }
    var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
    configuration.rootDirectory = directory
    configuration.sandboxImage = "tern.local/pause:1"
    configuration.limits.imageAgeMax = imageAgeMax
    let prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
    let executor = PodExecutor(
        configuration: configuration, machine: MachineFacts(), runtime: runtime, client: MemoryClient(),
        prober: prober, logger: logger)
    let loop = KubeletLoop(executor: executor, relistEvery: .seconds(1), logger: logger)
    loop.submit(.all(pods))
    let running = Task { await loop.run() }
    // Its first look at the runtime must not meet the work.
    while loop.polledAt == nil { await Task.yield() }
    await work(Housekeeping(executor: executor, loop: loop, logger: logger))
    loop.stop()
    await running.value
    await prober.shutdown()
    try await group.shutdownGracefully()
}

struct ImageCollectionTests {
    private func image(_ id: String, _ tag: String, isPinned: Bool = false) -> Image {
        var image = Image()
        image.id = id
        image.tags = [tag]
        image.isPinned = isPinned
        return image
    }

    private func collect(
        in directory: String, _ runtime: StillRuntime, pulled: [String], pods: [JSON] = [],
        disk: @escaping @Sendable (String) -> Disk?
    ) async throws {
        for id in pulled { try PulledImages(rootDirectory: directory).add(id) }
        try await keepHouse(in: directory, runtime, pods: pods) { await $0.collectImages(disk: disk) }
    }

    private func runtime() -> StillRuntime {
        let runtime = StillRuntime()
        var container = ContainerEntry()
        container.imageReference = "used"
        runtime.state.withLock { state in
            state.containers = [container]
            state.images = [
                image("used", "example/used:1"), image("old", "example/old:1"), image("loaded", "tern.local/web:1"),
                image("pause", "tern.local/pause:1"), image("pinned", "example/pinned:1", isPinned: true),
                image("older", "example/older:1")
            ]
        }
        return runtime
    }

    private let everything = ["used", "old", "pause", "pinned", "older"]

    @Test func `on a full disk unused images that were pulled here go, never sandbox, loaded or pinned ones`()
        async throws
    {
        try await inScratch { directory in
            let runtime = runtime()
            try await collect(in: directory, runtime, pulled: everything) { _ in Disk(totalBytes: 100, freeBytes: 5) }
            #expect(runtime.state.withLock { $0.removedImages } == ["old", "older"])
            #expect(!PulledImages(rootDirectory: directory).contains("old"))
        }
    }

    @Test func `the image that was used longest ago goes first, also after a restart`() async throws {
        try await inScratch { directory in
            let runtime = runtime()
            for (id, usedAt) in [("used", 1000), ("older", 2000), ("old", 3000)] {
                try PulledImages(rootDirectory: directory).add(id)
                try Subprocess.run(["touch", "-d", "@\(usedAt)", "\(directory)/pulled-images/\(id)"])
            }
            try await collect(in: directory, runtime, pulled: []) { _ in Disk(totalBytes: 100, freeBytes: 50) }
            runtime.state.withLock { $0.containers = [] }
            try await collect(in: directory, runtime, pulled: []) { _ in Disk(totalBytes: 100, freeBytes: 5) }
            #expect(runtime.state.withLock { $0.removedImages } == ["older", "old", "used"])
        }
    }

    @Test func `an image goes at its maximum age, once the worker has run for so long`() async throws {
        try await inScratch { directory in
            let runtime = runtime()
            for id in everything {
                try PulledImages(rootDirectory: directory).add(id)
                let usedAt = id == "old" ? "-50 minutes" : "-70 minutes"
                try Subprocess.run(["touch", "-d", usedAt, "\(directory)/pulled-images/\(id)"])
            }
            for (uptime, removed) in [(.seconds(3000), []), (.seconds(4000), ["older"])] as [(Nanoseconds, [String])] {
                try await keepHouse(in: directory, runtime, imageAgeMax: .seconds(3600)) {
                    await $0.collectImages(uptime: uptime) { _ in Disk(totalBytes: 100, freeBytes: 90) }
                }
                #expect(runtime.state.withLock { $0.removedImages } == removed)
            }
        }
    }

    @Test func `an image that a pod's volume shows is in use`() async throws {
        try await inScratch { directory in
            let runtime = runtime()
            var pod = testPod(["volumes": [["name": "v", "image": ["reference": "example/old:1"]]]])
            pod["status"] = ["phase": "Succeeded"]
            try await collect(in: directory, runtime, pulled: everything, pods: [pod]) { _ in
                Disk(totalBytes: 100, freeBytes: 5)
            }
            #expect(runtime.state.withLock { $0.removedImages } == ["older"])
        }
    }

    @Test func `a disk below the upper limit keeps everything, and room enough ends the removal`() async throws {
        try await inScratch { directory in
            let runtime = runtime()
            try await collect(in: directory, runtime, pulled: everything) { _ in Disk(totalBytes: 100, freeBytes: 20) }
            #expect(runtime.state.withLock { $0.removedImages } == [])
            try await collect(in: directory, runtime, pulled: everything) { _ in
                let removed = runtime.state.withLock { $0.removedImages.count }
                return Disk(totalBytes: 100, freeBytes: removed == 0 ? 5 : 25)
            }
            #expect(runtime.state.withLock { $0.removedImages } == ["old"])
        }
    }
}

struct LeftoverTests {
    @Test func `leftovers of ended pods go, the volumes of a pod that comes meanwhile stay`() async throws {
        try await inScratch { directory in
            let runtime = StillRuntime()
            let records = PodRecords(rootDirectory: directory, nodeName: "n")
            let file = directory + "/pods/new/volumes/file"
            try records.write("old", PodAllocation(.null))
            try await keepHouse(in: directory, runtime) { housekeeping in
                runtime.state.withLock { state in
                    state.whileListing = {
                        do {
                            try records.write("new", PodAllocation(.null))
                            try Files.makeDirectory(Files.parent(of: file))
                            try Files.write("content", to: file)
                        } catch {
                            Issue.record(error)
                        }
                    }
                }
                await housekeeping.removeLeftovers()
            }
            #expect(!Files.exists(directory + "/pods/old"))
            #expect(Files.exists(file))
        }
    }

    @Test(.timeLimit(.minutes(1))) func `a cancelled loop lets a queued question return`() async throws {
        try await inScratch { directory in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (runtime, logger) = (StillRuntime(), Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
            configuration.rootDirectory = directory
            let prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
            let executor = PodExecutor(
                configuration: configuration, machine: MachineFacts(), runtime: runtime, client: MemoryClient(),
                prober: prober, logger: logger)
            let loop = KubeletLoop(executor: executor, relistEvery: .seconds(1), logger: logger)
            loop.requestPoll()
            let question = Task { await loop.query { _ in true } }
            try await Task.sleep(for: .milliseconds(50))
            let running = Task {
                withUnsafeCurrentTask { $0?.cancel() }
                await loop.run()
            }
            _ = await question.value
            await running.value
            #expect(await loop.query { _ in true } == nil)
            await prober.shutdown()
            try await group.shutdownGracefully()
        }
    }

    @Test(.timeLimit(.minutes(1))) func `a full mailbox delays a question and loses none`() async throws {
        try await inScratch { directory in
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let (runtime, logger) = (StillRuntime(), Logger(label: "test") { _ in SwiftLogNoOpLogHandler() })
            var configuration = KubeletConfiguration(nodeName: "n", nodeIPs: ["127.0.0.1"])
            configuration.rootDirectory = directory
            let prober = try ProbeExecutor(runtime: runtime, group: group, logger: logger)
            let executor = PodExecutor(
                configuration: configuration, machine: MachineFacts(), runtime: runtime, client: MemoryClient(),
                prober: prober, logger: logger)
            let loop = KubeletLoop(executor: executor, relistEvery: .seconds(1), logger: logger)
            for _ in 0..<KubeletLoop.mailboxMax { loop.requestPoll() }
            let question = Task { await loop.query { _ in true } }
            try await Task.sleep(for: .milliseconds(50))
            let running = Task { await loop.run() }
            #expect(await question.value == true)
            loop.stop()
            await running.value
            await prober.shutdown()
            try await group.shutdownGracefully()
        }
    }
}
