// Pods with user namespaces of their own: their ids, and what the runtime is told.
import API
import CRI
import Kubelet
import Logging
import Pods
import Synchronization
import System
import Testing

struct UserRangeTests {
    @Test func `no two pods share ids, and a free range comes back last`() throws {
        var ranges = UserRanges(0...(4 * 65_536 - 1))
        var given = ["a", "a", "b"].map { ranges.assign($0)?.first }
        ranges.release("a")
        given += ["c", "d", "e"].map { ranges.assign($0)?.first }
        ranges.release("c")
        given.append(ranges.assign("e")?.first)
        #expect(given == [65_536, 65_536, 131_072, 196_608, 65_536, nil, 196_608])
    }

    @Test func `a range of an earlier kubelet is taken over once, if it is one of ours`() {
        var ranges = UserRanges()
        let rows: [(UInt32, String)] = [
            (131_072, "a"), (131_072, "a"), (131_072, "b"), (0, "b"), (1, "b"), (65_537, "b")
        ]
        let taken = rows.map { ranges.restore(UserRange(first: $0.0), of: $0.1) }
        #expect(taken == [true, true, false, false, false, false])
        let next = ranges.assign("b")
        #expect(next == UserRange(first: 196_608))
    }

    @Test func `the range with the highest id is not given, since the kernel refuses it`() {
        var (ranges, none) = (UserRanges((UInt32.max - 131_071)...UInt32.max), UserRanges(0...0))
        let given = [ranges.assign("a"), ranges.assign("b"), none.assign("a")]
        #expect(given == [UserRange(first: UInt32.max - 131_071), nil, nil])
    }

    @Test func `the administrator's ids for the kubelet count`() throws {
        let line = "kubelet:131072:7208960\n"
        #expect(try UserRanges.delegated(users: "me:1:2\n", groups: "") == nil)
        #expect(try UserRanges.delegated(users: "me:1:2\n" + line, groups: line) == 131_072...7_340_031)
        for (users, groups) in [
            (line, ""), (line, "kubelet:131072:65536"), (line + line, line + line), ("kubelet:1:10", "kubelet:1:10"),
            ("kubelet:x:y", "kubelet:x:y"), ("kubelet:4294967295:65536", "kubelet:4294967295:65536")
        ] {
            #expect(throws: ConfigurationError.self) { try UserRanges.delegated(users: users, groups: groups) }
        }
    }
}

struct UserNamespaceTests {
    private let pod = testPod([
        "hostUsers": false,
        "containers": [["name": "c", "image": "i:1", "volumeMounts": [["name": "d", "mountPath": "/d"]]]],
        "volumes": [["name": "d", "emptyDir": [:]]]
    ])

    private func abilities() -> RuntimeCapabilities {
        var (abilities, handler) = (RuntimeCapabilities(), HandlerCapabilities())
        handler.hasUserNamespaces = true
        abilities.handlers = [handler]
        return abilities
    }

    @Test func `sandbox, container and volumes get the pod's ids, which a new kubelet knows`() async throws {
        try await ExecutorBench.with { bench in
            bench.runtime.state.withLock { $0.abilities = abilities() }
            _ = await bench.executor.run(.prepare, bench.context(pod))
            guard case .sandboxStarted = await bench.executor.run(.runSandbox(attempt: 0), bench.context(pod)) else {
                Issue.record("no sandbox")
                return
            }
            _ = await bench.executor.run(.startContainer(name: "c", attempt: 0, sandboxID: "s"), bench.context(pod))
            let range = UserRange(first: 65_536)
            bench.runtime.state.withLock { state in
                #expect(state.sandboxConfigs.first?.security.namespaces.users == range)
                #expect(state.configs["id-c"]?.security.namespaces.users == range)
                #expect(state.configs["id-c"]?.mounts.allSatisfy { $0.users == range } == true)
            }
            let later = UserNamespaces(
                rootDirectory: bench.root + "/lib", ids: UserRanges.defaultPool, logger: Logger(label: "test"))
            later.restore(["u1"])
            #expect(later.range(of: "u1") == range)
            let next = try later.assign("u2", handler: "", abilities())
            #expect(next == UserRange(first: 131_072))
            _ = await bench.executor.run(.cleanUp, bench.context(pod))
            #expect(bench.executor.users.range(of: "u1") == nil)
        }
    }

    @Test func `while a pod's ids are not known no other pod gets any`() async throws {
        try await ExecutorBench.with { bench in
            try Files.makeDirectory(bench.root + "/lib/pods/old")
            try Files.write("{}", to: bench.root + "/lib/pods/old/userns")
            bench.executor.users.restore(["old"])
            #expect(throws: ConfigurationError.self) {
                try bench.executor.users.assign("new", handler: "", abilities())
            }
            bench.executor.users.release("old")
            let range = try bench.executor.users.assign("new", handler: "", abilities())
            #expect(range.first == 65_536)
        }
    }

    @Test func `a runtime without user namespaces refuses the pod in upstream's words`() async throws {
        try await ExecutorBench.with { bench in
            let outcome = await bench.executor.run(.runSandbox(attempt: 0), bench.context(pod))
            let message = "can't set `spec.hostUsers: false`, runtime does not support user namespaces"
            #expect(outcome == .sandboxFailed(message: message))
        }
    }
}
