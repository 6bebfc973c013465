// The log server on real files and a real socket: what the end of a log is while its container goes on writing.
import Glibc
import Kubelet
import Logging
import NIOCore
import NIOPosix
import NetHTTP
import NodeHost
import Synchronization
import System
import Testing

/// Serves for the time of `body`, which gets a function that asks for a path.
private func whileServing(
    _ serve: @escaping @Sendable (HTTPRequest, HTTPResponseWriter) async -> Void,
    body: (_ get: @escaping @Sendable (String) async throws -> HTTPClientResponse) async throws -> Void
) async throws {
    let group = MultiThreadedEventLoopGroup.singleton
    let logger = Logger(label: "test", factory: { _ in SwiftLogNoOpLogHandler() })
    let server = HTTPServer(
        configuration: HTTPServerConfiguration(host: "127.0.0.1", port: 0, tls: nil),
        service: HTTPClosureService { request, response in Task { await serve(request, response) } }, group: group)
    let port = try await server.start()
    let client = HTTPClient(configuration: HTTPClientConfiguration(), group: group, logger: logger)
    let endpoint = HTTPEndpoint(host: "127.0.0.1", port: port, isSecure: false)
    try await body { try await client.send(HTTPClientRequest(method: "GET", endpoint: endpoint, target: $0)) }
    await client.shutdown()
    await server.stop(grace: .milliseconds(200))
}

/// Serves one log file for the time of `body`, which gets a function that asks for it.
private func withLog(
    _ path: String, _ options: LogOptions, body: (_ get: () async throws -> String) async throws -> Void
) async throws {
    try await whileServing { _, response in
        await LogStreamer(path: path, options: options, isRunning: { true }).run(response)
    } body: { get in
        try await body { String(buffer: try await get("/").body) }
    }
}

@Suite(.timeLimit(.minutes(5)))
struct LogStreamerTests {
    @Test func `a line that is just being written is not the last one`() async throws {
        let path = "/tmp/tern-log-begun-\(getpid())"
        defer { unlink(path) }
        let lines = (0..<3).map { "2026-01-02T03:04:05.000000006Z stdout F line \($0)\n" }.joined()
        for (text, expected) in [(lines + "2026-01-02T03:04:05.00", "line 2\n"), ("2026-01", ""), ("", "")] {
            let file = open(path, O_WRONLY | O_CREAT | O_TRUNC, 0o600)
            _ = write(file, text, text.utf8.count)
            close(file)
            var options = LogOptions()
            options.tailLines = 1
            try await withLog(path, options) { get in
                let seen = try await get()
                #expect(seen == expected)
            }
        }
    }

    @Test func `a followed log loses no line at a rotation`() async throws {
        try await inScratch { root in
            let path = root + "/0.log"
            let head = "2026-01-02T03:04:05.000000006Z stdout F "
            try Files.write(head + "one\n", to: path)
            let rounds = Shared(from: 0)
            // The container writes, and its log is rotated, between two reads.
            let isRunning: @Sendable () async -> Bool = {
                let round = rounds.next()
                guard round == 2 else { return round < 2 }
                for (text, isRotated) in [(head + "two\n", true), (head + "three\n", false)] {
                    let file = open(path, O_WRONLY | O_CREAT | O_APPEND, 0o600)
                    _ = write(file, text, text.utf8.count)
                    close(file)
                    if isRotated { _ = rename(path, path + ".old") }
                }
                return true
            }
            try await whileServing { _, response in
                var options = LogOptions()
                options.follow = true
                await LogStreamer(path: path, options: options, isRunning: isRunning).run(response)
            } body: { get in
                let answer = try await get("/")
                #expect(String(buffer: answer.body) == "one\ntwo\nthree\n")
            }
        }
    }

    @Test func `a link in place of a log is not followed`() async throws {
        try await inScratch { root in
            let line = "2026-01-02T03:04:05.000000006Z stdout F secret\n"
            try Files.write(line, to: root + "/other")
            try Files.link(root + "/other", at: root + "/0.log")
            try await withLog(root + "/0.log", LogOptions()) { get in
                let seen = try await get()
                #expect(!seen.contains("secret"))
            }
        }
    }

    @Test func `a pipe in place of a log is refused at once`() async throws {
        try await inScratch { root in
            #expect(mkfifo(root + "/0.log", 0o600) == 0)
            try await withLog(root + "/0.log", LogOptions()) { get in
                let answer = try await get()
                #expect(answer.contains("failed to open log file"))
            }
        }
    }

    @Test func `a link is followed to the file that Docker keeps for the container, and to no other`() async throws {
        try await inScratch { root in
            let own = root + "/docker/containers/abc/abc-json.log"
            try Files.makeDirectory(Files.parent(of: own))
            try Files.write("own", to: own)
            try Files.link(own, at: root + "/0.log")
            #expect(try Files.read(try LogFile.open(root + "/0.log", of: "abc"), limit: 10) == Array("own".utf8))
            #expect(throws: FileError.self) { try LogFile.open(root + "/0.log", of: "def") }
        }
    }

    @Test func `the node's own logs are served, and nothing that a link or a pipe among them leads to`() async throws {
        try await inScratch { root in
            let logs = root + "/log"
            try Files.makeDirectory(logs + "/app")
            try Files.write("secret", to: root + "/other")
            try Files.write("own", to: logs + "/app/1.log")
            for (name, target) in [("in", "app/1.log"), ("out", root + "/other"), ("up", "..")] {
                try Files.link(target, at: "\(logs)/\(name)")
            }
            #expect(mkfifo(logs + "/pipe", 0o600) == 0)
            try await whileServing {
                await NodeLogs(logs).serve($0, $1)
            } body: { get in
                for (path, status, text) in [
                    ("app/1.log", 200, "own"), ("in", 200, "own"), ("app/", 200, "1.log"), ("app", 301, ""),
                    ("out", 403, "regular file"), ("up/other", 403, "regular file"), ("pipe", 403, "regular file"),
                    ("none", 404, "not found"), ("?query=kubelet", 501, "journalctl -u tern-worker")
                ] {
                    let answer = try await get("/logs/" + path)
                    #expect(answer.status == status, "\(path)")
                    #expect(text.isEmpty || String(buffer: answer.body).contains(text), "\(path)")
                }
            }
        }
    }

    @Test func `without follow a log ends where it ended, however fast its container writes`() async throws {
        let path = "/tmp/tern-log-test-\(getpid())"
        let file = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_APPEND, 0o600)
        defer {
            close(file)
            unlink(path)
        }
        @Sendable func line(_ number: Int) {
            let text = Array("2026-01-02T03:04:05.000000006Z stdout F line \(number)\n".utf8)
            _ = write(file, text, text.count)
        }
        for number in 0..<10 { line(number) }
        let box = Shared(from: 10)
        let writer = Thread { while !box.isStopped { line(box.next()) } }
        var options = LogOptions()
        options.tailLines = 1
        try await withLog(path, options) { get in
            for _ in 0..<3 {
                let text = try await get()
                #expect(text.split(separator: "\n").count == 1, "\(text.prefix(200))")
            }
        }
        box.stop()
        writer.join()
    }
}

/// A counter and a flag for the thread that writes.
private final class Shared: Sendable {
    private let stopped = Atomic<Bool>(false)
    private let number: Mutex<Int>
    init(from first: Int) { number = Mutex(first) }
    var isStopped: Bool { stopped.load(ordering: .relaxed) }
    func stop() { stopped.store(true, ordering: .relaxed) }
    func next() -> Int {
        number.withLock { number in
            number += 1
            return number
        }
    }
}

/// A thread of the test that can be waited for.
private struct Thread {
    private let handle: pthread_t
    init(_ body: @escaping @Sendable () -> Void) {
        let box = Unmanaged.passRetained(Body(body))
        var handle = pthread_t()
        let failed = pthread_create(
            &handle, nil,
            { pointer in
                guard let pointer else { return nil }
                Unmanaged<Body>.fromOpaque(pointer).takeRetainedValue().run()
                return nil
            }, box.toOpaque())
        precondition(failed == 0, "no thread: \(failed)")
        self.handle = handle
    }
    func join() { pthread_join(handle, nil) }

    private final class Body: Sendable {
        let run: @Sendable () -> Void
        init(_ run: @escaping @Sendable () -> Void) { self.run = run }
    }
}
