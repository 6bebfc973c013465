// What the worker cannot read or measure is unknown: it is never taken for zero, for missing or for a success.
import API
import CRI
import Glibc
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NetPKI
import NodeHost
import NodeSetup
import PodStreams
import Pods
import Supervision
import Synchronization
import System
import TestSupport
import Testing

/// Runs the calling test again in a process of its own, where `body` may change the user or the limits. `words` are a
/// part of its name.
private func inOwnProcess(_ words: String, _ body: () async throws -> Void) async throws {
    guard getenv("TERN_TEST_OWN_PROCESS") == nil else { return try await body() }
    let program = try #require(Files.readLink("/proc/self/exe"))
    let command = ["env", "TERN_TEST_OWN_PROCESS=1", program, "--testing-library", "swift-testing", "--filter", words]
    let result = try await TimedFileOperation.run("test", words, seconds: 610) {
        try Subprocess.attempt(command, timeoutSeconds: 600)
    }
    #expect(result.status == 0 && result.output.contains("Test run with 1 test"), "\(result.output)")
}

/// Only for a test that has a process of its own.
private func withoutDescriptors<Value>(_ body: () async throws -> Value) async rethrows -> Value {
    let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
    var usual = rlimit()
    getrlimit(resource, &usual)
    var none = rlimit(rlim_cur: 0, rlim_max: usual.rlim_max)
    setrlimit(resource, &none)
    defer { setrlimit(resource, &usual) }
    return try await body()
}

struct UnknownStateTests {
    private static let logger = Logger(label: "test") { _ in SwiftLogNoOpLogHandler() }

    @Test(arguments: [true, false])
    func `a cgroup whose page cache cannot be read has no working set`(isVersion2: Bool) async throws {
        try await inScratch { mount in
            if isVersion2 { try Files.write("memory\n", to: mount + "/cgroup.controllers") }
            let folder = mount + (isVersion2 ? "/g" : "/memory/g")
            for path in [folder, mount + "/cpuacct/g"] { try Files.makeDirectory(path) }
            try Files.write("900\n", to: folder + (isVersion2 ? "/memory.current" : "/memory.usage_in_bytes"))
            #expect(try Cgroups(mount: mount).usage("/g")?.memoryBytes == 900)
            try Files.makeDirectory(folder + "/memory.stat")
            #expect(throws: FileError.self) { try Cgroups(mount: mount).usage("/g") }
        }
    }

    @Test func `a file in a folder that the user may not enter is not missing`() async throws {
        try await inOwnProcess("folder that the user may not enter") {
            // Root may enter every folder.
            if geteuid() == 0 { try #require(setuid(65534) == 0) }
            try await inScratch { folder in
                try Files.write("secret", to: folder + "/key")
                try #require(!PrivateFile.exists(folder + "/other"))
                try Files.changeMode(folder, 0)
                defer { chmod(folder, 0o700) }
                try #require(PrivateFile.exists(folder + "/key") && Files.exists(folder + "/key"))
                try #require(throws: FileError.self) { try Files.listIfPresent(folder) }
            }
        }
    }

    @Test func `without descriptors a probe has no verdict, and a helper process is not taken for gone`() async throws {
        try await inOwnProcess("without descriptors a probe has no verdict") {
            let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
            let prober = try ProbeExecutor(runtime: StillRuntime(), group: group, logger: Self.logger)
            let server = try await ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).get()
            let port = try #require(server.localAddress?.port)
            let actions: [ProbeAction] = [
                .tcp(host: nil, port: .number(port)), .grpc(port: port, service: ""),
                .http(host: nil, port: .number(port), path: "/", isTLS: false, headers: [])
            ]
            try await inScratch { folder in
                let helper = TrackedProcess(pidFile: folder + "/pid")
                try #require(helper.isGone)
                try helper.record(getpid())
                try await withoutDescriptors {
                    for action in actions {
                        let result = await prober.run(
                            action, container: [:], id: "c", ip: "127.0.0.1", timeoutSeconds: 60)
                        try #require(result.verdict == .unknown, "\(result)")
                    }
                    try #require(!helper.isGone)
                }
            }
        }
    }

    @Test func `a command over a WebSocket fails if the runtime hangs up without a result`() async throws {
        let group = MultiThreadedEventLoopGroup.singleton
        let http = HTTPClient(configuration: HTTPClientConfiguration(), group: group)
        let spdy = [("connection", "Upgrade"), ("upgrade", "SPDY/3.1")]
        @Sendable func request(_ port: Int, _ headers: [(String, String)] = []) -> HTTPClientRequest {
            let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false)
            return HTTPClientRequest(method: "GET", endpoint: endpoint, target: "/", headers: headers)
        }
        func serve(_ respond: @escaping @Sendable (HTTPRequest, HTTPResponseWriter) -> Void) -> HTTPServer {
            let configuration = HTTPServerConfiguration(host: "127.0.0.1", port: 0)
            return HTTPServer(configuration: configuration, service: HTTPClosureService(respond), group: group)
        }
        let runtime = serve {
            $1.upgradeToRaw(status: 101, headers: spdy) { raw in raw.onReceive { _ in raw.close() } }
        }
        let raw = try #require(try await http.upgrade(request(try await runtime.start(), spdy)).connection)
        let session = try #require(await SPDYSession.start(on: raw))
        let bridge = try #require(RemoteCommandBridge(session, (false, false, false, false), .v5))
        let kubelet = serve { _, response in
            response.upgradeToWebSocket(protocol: nil) { bridge.join(ChannelSocket(socket: $0, isText: false)) }
        }
        let socket = try await http.webSocket(request(try await kubelet.start()))
        let heard = Mutex("")
        socket.onMessage { bytes, _ in heard.withLock { $0 += String(buffer: bytes) } }
        try await eventually("the client is told") { heard.withLock { $0.contains("\"status\":\"Failure\"") } }
        for server in [runtime, kubelet] { await server.stop(grace: .zero) }
        await http.shutdown()
    }
}

struct InstalledProgramTests {
    private func looks(_ inodes: [UInt64?], running: UInt64 = 1, launched: UInt64? = nil) -> [Bool] {
        func file(_ inode: UInt64?) -> FileIdentity? { inode.map { FileIdentity(device: 1, inode: $0) } }
        var replacement = ProgramReplacement()
        replacement.recordLaunch(of: file(launched))
        return inodes.map { replacement.isDue(running: file(running), installed: file($0)) }
    }

    @Test func `a program is restarted once two looks in a row find the same new file`() {
        #expect(looks([1, 1, 2, 2]) == [false, false, false, true])
        #expect(looks([2, 3, nil, 3, 3]) == [false, false, false, false, true])
    }

    @Test func `a removed program and one behind a wrapper keep running`() {
        #expect(looks([nil, nil, nil]) == [false, false, false])
        #expect(looks([2, 2, 2], launched: 2) == [false, false, false])
    }

    @Test(
        arguments: [
            (["cgroup.controllers": "cpuset cpu io memory pids\n"], []),
            (["cgroup.controllers": "cpuset cpu io pids\n"], ["memory"]),
            (["cgroup.controllers": "cpuset memory pids\n"], ["cpu"]),
            (["cpu/cgroup.procs": "", "memory/cgroup.procs": "", "pids/cgroup.procs": ""], []),
            (["cpu/cgroup.procs": "", "memory/other": "", "pids/cgroup.procs": ""], ["memory"])
        ] as [([String: String], [String])])
    func `the controllers that pods need are read from the kernel`(
        files: [String: String], missing: [String]
    ) async throws {
        try await inScratch { mount in
            for (name, text) in files {
                try Files.makeDirectory(Files.parent(of: "\(mount)/\(name)"))
                try Files.write(text, to: "\(mount)/\(name)")
            }
            let controllers = try CgroupControllers(mount: mount)
            #expect(controllers.missing == missing && (controllers.lack == nil) == missing.isEmpty)
            #expect((controllers.lack?.remedy.contains("cgroup_enable=memory") == true) == (missing == ["memory"]))
        }
    }
}
