// Images on the node: which pods may use them, and when they may be removed.
import API
import CRI
import Kubelet
import NodeHost
import Pods
import Polling
import Synchronization
import System
import Testing

private func login(_ user: String, _ secret: String? = nil, password: String = "x") -> RegistryLogin {
    var credentials = RegistryCredentials()
    (credentials.username, credentials.password) = (user, password)
    return RegistryLogin(
        credentials, of: secret.map { PullSecret(namespace: "default", name: $0, uid: "uid-\($0)") })
}

struct ImageAccessTests {
    @Test func `only the secret that opened the registry, or the same credentials, open the image`() {
        var access = ImageAccess()
        #expect(!access.admits("r/a", [login("u", "s")]))
        access.allow("r/a", login("u", "s"))
        #expect(access.admits("r/a", [login("v", "t"), login("u", "s")]))
        #expect(access.admits("r/a", [login("u", "copy")]))
        #expect(access.admits("r/a", [login("renewed", "s")]))
        #expect(!access.admits("r/a", [login("u", "other", password: "y")]))
        #expect(!access.admits("r/a", []))
        #expect(!access.admits("r/b", [login("u", "s")]))
        #expect(!access.isOpen("r/a"))
    }

    @Test func `a pull without credentials, or with the node's, opens the image to all`() {
        for opener in [nil, login("node")] {
            var access = ImageAccess()
            access.allow("r/a", opener)
            #expect(access.admits("r/a", []))
            #expect(access.isOpen("r/a"))
            #expect(!access.isOpen("r/b"))
        }
    }

    @Test func `records outlive the kubelet, hold a bounded number of secrets, and no password`() throws {
        try inFolder { root in
            var access = ImageAccess()
            for i in 0...ImageAccess.keysMax { access.allow("r/a", login("u\(i)", "s\(i)", password: "geheim")) }
            #expect(!access.admits("r/a", [login("u0", "s0")]))
            #expect(access.admits("r/a", [login("u1", "s1")]))
            let records = PulledImages(rootDirectory: root)
            try records.add("sha256:1", access)
            #expect(try records.access("sha256:1") == access)
            #expect(!access.json.text.contains("geheim"))
            #expect(try records.access("sha256:2") == nil)
            try Files.write("", to: root + "/pulled-images/old")
            #expect(try records.access("old") == .open)
            try Files.write("{", to: root + "/pulled-images/broken")
            #expect(try records.access("broken")?.admits("r/a", [login("u1", "s1")]) == false)
        }
    }

    private func inFolder(_ body: (String) throws -> Void) throws {
        let root = "/tmp/tern-image-access-\(UInt64.random(in: 0 ... .max))"
        try Files.makeDirectory(root)
        defer { do { try Files.removeTree(root) } catch { Issue.record("\(error)") } }
        try body(root)
    }

    @Test func `a container that had its image starts again without the registry`() async throws {
        try await ExecutorBench.with { bench in
            var image = Image()
            (image.id, image.tags) = ("id-1", ["r.example/a:1"])
            let found = image
            bench.runtime.state.withLock { state in
                state.images = [found]
                state.refused["pull"] = RuntimeError(code: 14, message: "no route to host")
                var status = ContainerStatus()
                (status.id, status.name, status.imageReference) = ("old", "c", "id-1")
                state.statuses["old"] = status
            }
            try PulledImages(rootDirectory: bench.root + "/lib").add("id-1", ImageAccess())
            let pod = testPod(["containers": [["name": "c", "image": "r.example/a:1"]]])
            _ = await bench.executor.run(.prepare, bench.context(pod))
            for (known, isStarted) in [([:], false), (["c": "old"], true)] {
                var context = bench.context(pod)
                context.containerIDs = known
                let start = PodAction.startContainer(name: "c", attempt: 1, sandboxID: "s")
                if case .containerStarted = await bench.executor.run(start, context) {
                    #expect(isStarted)
                } else {
                    #expect(!isStarted)
                }
            }
        }
    }

    @Test func `an interrupted pull leaves an image that pods must ask for`() async throws {
        try await ExecutorBench.with { bench in
            var records = PulledImages(rootDirectory: bench.root + "/lib")
            _ = try records.begin("r/a:1")
            var image = Image()
            (image.id, image.tags) = ("id-1", ["r/a:1"])
            bench.runtime.state.withLock { $0.images = [image] }
            await bench.executor.images.restore()
            #expect(try records.access("id-1") == ImageAccess())
            #expect(try PulledImages(rootDirectory: bench.root + "/lib").interrupted().isEmpty)
        }
    }

    @Test func `the end of one pull leaves the note about another one of the same image`() throws {
        try inFolder { root in
            var records = PulledImages(rootDirectory: root)
            let notes = [try records.begin("r/a:1"), try records.begin("r/a:1")]
            #expect(try records.interrupted().isEmpty)
            try records.end(notes[0])
            #expect(try PulledImages(rootDirectory: root).interrupted().map(\.name) == ["r/a:1"])
            try records.end(notes[1])
            #expect(try PulledImages(rootDirectory: root).interrupted().isEmpty)
        }
    }
}

struct ImageUseTests {
    @Test func `an image that a container is about to be made of stays, also right after`() {
        var uses = ImageUsageTracker()
        var found = [uses.protect("r/a:1", for: "pod")]
        let look = uses.beginScan()
        found.append(uses.beginRemoval(["r/b:1", "r/a:1"], unusedInScan: look))
        uses.release("pod")
        found.append(uses.beginRemoval(["r/a:1"], unusedInScan: look))
        uses.endScan(look)
        let next = uses.beginScan()
        found.append(uses.beginRemoval(["r/a:1"], unusedInScan: next))
        found.append(uses.protect("r/a:1", for: "late"))
        uses.endRemoval(["r/a:1"])
        found.append(uses.protect("r/a:1", for: "late"))
        #expect(found == [true, false, false, true, false, true])
    }

    @Test func `names are compared as the runtime lists them`() {
        let digest = "sha256:" + String(repeating: "0", count: 64)
        let rows = [
            ("nginx", "docker.io/library/nginx:latest"), ("r.example:5000/a/b", "r.example:5000/a/b:latest"),
            ("r.example/a:1@\(digest)", "r.example/a@\(digest)"), ("me/app:2", "docker.io/me/app:2"),
            ("docker.io/nginx", "docker.io/library/nginx:latest"), ("index.docker.io/me/a:2", "docker.io/me/a:2"),
            ("index.docker.io/nginx:1", "docker.io/library/nginx:1"), ("localhost/a:1", "localhost/a:1")
        ]
        for (name, wanted) in rows { #expect(ImageName.reference(name) == wanted) }
    }

    /// The disk is full, and housekeeping looks for images while a container of the pulled one is being made.
    @Test(.timeLimit(.minutes(1))) func `an image that was just pulled is not removed before its container exists`()
        async throws
    {
        try await ExecutorBench.with { bench in
            let (gate, open) = AsyncStream.makeStream(of: Void.self)
            bench.runtime.state.withLock { state in
                state.images = []
                state.startGate = gate
            }
            let pod = testPod(["containers": [["name": "c", "image": "r.example/a:1"]]])
            _ = await bench.executor.run(.prepare, bench.context(pod))
            let start = Task {
                await bench.executor.run(.startContainer(name: "c", attempt: 0, sandboxID: "s"), bench.context(pod))
            }
            while !bench.runtime.log.contains("start id-c") { await Task.yield() }
            let images = bench.executor.images
            let image = try #require(bench.runtime.state.withLock { $0.images?.first })
            #expect(images.wasPulledHere(image.id))
            var isGone = true
            try await images.collect { remove throws(RuntimeError) in isGone = try await remove(image) }
            #expect(!isGone)
            open.finish()
            _ = await start.value
            try await images.collect { remove throws(RuntimeError) in isGone = try await remove(image) }
            #expect(isGone)
            #expect(bench.runtime.log.contains("removeImage \(image.id)"))
            #expect(!images.wasPulledHere(image.id))
        }
    }

    /// No pull ends before two have run together, so that the scheduler cannot run them one after another.
    @Test(.timeLimit(.minutes(1))) func `no more pulls run at a time than the node allows`() async {
        let (places, counter) = (AsyncSemaphore(2), Counter())
        await withTaskGroup(of: Void.self) { group in
            for _ in 0..<20 {
                group.addTask {
                    await places.withPermit {
                        counter.begin()
                        repeat { await Task.yield() } while counter.most < 2 && !Task.isCancelled
                        counter.end()
                    }
                }
            }
        }
        #expect(counter.most == 2)
    }
}

/// How many run together.
private final class Counter: Sendable {
    private let counts = Mutex((now: 0, most: 0))
    var most: Int { counts.withLock { $0.most } }
    func begin() { counts.withLock { $0 = ($0.now + 1, max($0.most, $0.now + 1)) } }
    func end() { counts.withLock { $0.now -= 1 } }
}
