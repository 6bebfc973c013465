// The rows of `bench api` that a real client-go program measures. kube-controller-manager runs with one controller,
// which follows pods and has no work with those of the bench. Its log marks the start and the end of the informer's
// first sync, and the clocks are read as these lines arrive. Process start and discovery are not timed.
import Glibc
import System

struct GoClient {
    /// One first sync. `used.own` is the CPU time of the client, not of this program.
    struct Sync {
        var used: Usage
        var isStreamed: Bool
    }

    let program: String
    /// One for each server.
    let kubeconfigs: [String]

    /// Starts the client, and ends it when its informer has all pods. `servers`: the processes whose CPU time counts.
    func sync(number: Int, asksForStream: Bool, pods: Int, servers: [pid_t]) throws -> Sync {
        let kubeconfig: String = kubeconfigs[number % kubeconfigs.count]
        let log: LogPipe = try LogPipe("\(kubeconfig).pipe")
        let arguments: [String] = [
            program, "--kubeconfig=\(kubeconfig)", "--controllers=ephemeral-volume-controller", "--leader-elect=false",
            "--secure-port=0", "--vmodule=reflector=4", "--feature-gates=WatchListClient=\(asksForStream)",
            // Without a content type of the program's own, client-go sends its default Accept header.
            "--kube-api-content-type="
        ]
        let pid: pid_t = try Process.spawn(arguments, output: log.path)
        defer { Process.end(pid, SIGKILL) }
        try log.read(until: #""Listing and watching" type="*v1.Pod""#)
        let before: Usage = Usage(servers, load: pid)
        let lines: [String] = try log.read(until: #""Caches populated" type="*v1.Pod""#)
        let used: Usage = Usage(servers, load: pid).since(before)
        return Sync(used: used, isStreamed: lines.contains { Self.streamedObjects(in: $0) >= pods })
    }

    /// The count in the line that ends a streamed list; 0 for other lines.
    private static func streamedObjects(in line: String) -> Int {
        guard line.firstRange(of: "end of initial events") != nil, let key = line.firstRange(of: "totalItems=") else {
            return 0
        }
        return Int(line[key.upperBound...].prefix(while: \.isNumber)) ?? 0
    }
}

/// A named pipe for a program's log: a reader wakes at each line, without polling a file.
private final class LogPipe {
    private static let silenceMillisecondsMax: Int32 = 60_000
    let path: String
    private let file: Int32
    private var unread: [UInt8] = []

    init(_ path: String) throws {
        self.path = path
        guard mkfifo(path, 0o600) == 0 else { throw BenchError.failed("\(path): errno \(errno)") }
        file = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC)
        guard file >= 0 else { throw BenchError.failed("\(path): errno \(errno)") }
    }

    deinit {
        close(file)
        unlink(path)
    }

    /// Returns the lines before the first one that contains `text`.
    @discardableResult
    func read(until text: String) throws -> [String] {
        let deadline: Double = Clock.seconds() + APIClient.answerSecondsMax
        var lines: [String] = []
        while Clock.seconds() < deadline, let line = nextLine() {
            if line.firstRange(of: text) != nil { return lines }
            lines.append(line)
        }
        throw BenchError.failed("the client did not log \(text):\n\(lines.suffix(5).joined(separator: "\n"))")
    }

    /// Nil if the program has ended or stays silent.
    private func nextLine() -> String? {
        var piece: [UInt8] = [UInt8](repeating: 0, count: 16_384)
        while true {
            if let end = unread.firstIndex(of: UInt8(ascii: "\n")) {
                defer { unread.removeSubrange(...end) }
                return String(decoding: unread[..<end], as: UTF8.self)
            }
            var wanted: pollfd = pollfd(fd: file, events: Int16(POLLIN), revents: 0)
            guard poll(&wanted, 1, Self.silenceMillisecondsMax) > 0 else { return nil }
            let count: Int = Glibc.read(file, &piece, piece.count)
            guard count > 0 else { return nil }
            unread += piece[..<count]
        }
    }
}
