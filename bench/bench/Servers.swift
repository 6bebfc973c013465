// Three members of one of the systems on loopback, with data on disk in their own folder. Every process that was
// started here is ended and the folder is removed in any case: also after a failure, Ctrl-C or the death of this
// program.
import Glibc
import NIOCore
import NIOPosix
import Synchronization

enum BenchError: Error, CustomStringConvertible {
    case failed(String)
    var description: String {
        switch self {
        case .failed(let text): text
        }
    }
}

/// The compared systems.
enum System: String, CaseIterable, Sendable { case etcd, tern }

/// Processes and folders that must be removed at the end.
enum Leftovers {
    private struct Kept {
        var processes: Set<pid_t> = []
        var folder: String?
    }
    private static let kept = Mutex(Kept())

    static func add(_ pid: pid_t) { kept.withLock { _ = $0.processes.insert(pid) } }
    static func remove(_ pid: pid_t) { kept.withLock { _ = $0.processes.remove(pid) } }

    /// While this is set, the first signal only sets `isInterrupted`: the main thread must clean up a server.
    static let defersSignal = Atomic(false)
    static let isInterrupted = Atomic(false)

    /// Makes the folder for all data of this run. Must be called before any thread starts.
    static func begin(in folder: String) throws -> String {
        watchSignals()
        let scratch = "\(folder)/tern-bench-\(getpid())"
        guard mkdir(scratch, 0o700) == 0 else { throw BenchError.failed("\(scratch): errno \(errno)") }
        kept.withLock { $0.folder = scratch }
        return scratch
    }

    /// Holds the lock throughout, so that the main thread cannot exit while the signal's thread still removes.
    static func clear() {
        kept.withLock { kept in
            for pid in kept.processes { kill(pid, SIGKILL) }
            for pid in kept.processes { waitpid(pid, nil, 0) }
            if let folder = kept.folder { Process.remove(folder) }
            kept = Kept()
        }
    }

    /// A separate thread receives the signals, so that no code runs in a signal handler.
    private static func watchSignals() {
        var set = sigset_t()
        sigemptyset(&set)
        for signal in [SIGINT, SIGTERM, SIGHUP] { sigaddset(&set, signal) }
        pthread_sigmask(SIG_BLOCK, &set, nil)
        signal(SIGPIPE, SIG_IGN)
        var thread = pthread_t()
        pthread_create(
            &thread, nil,
            { _ in
                var set = sigset_t()
                sigemptyset(&set)
                for signal in [SIGINT, SIGTERM, SIGHUP] { sigaddset(&set, signal) }
                var received: Int32 = 0
                sigwait(&set, &received)
                if Leftovers.defersSignal.load(ordering: .relaxed) {
                    Leftovers.isInterrupted.store(true, ordering: .relaxed)
                    sigwait(&set, &received)
                }
                Leftovers.clear()
                _exit(128 + received)
            }, nil)
    }
}

enum Process {
    /// Starts a program that dies with this one; its output goes to a file.
    static func spawn(_ arguments: [String], output: String) throws -> pid_t {
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
        posix_spawn_file_actions_addopen(&actions, 1, output, O_WRONLY | O_CREAT | O_APPEND, 0o600)
        posix_spawn_file_actions_adddup2(&actions, 1, 2)
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var none = sigset_t()
        sigemptyset(&none)
        posix_spawnattr_setsigmask(&attributes, &none)
        posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
        let program: [String] = ["setpriv", "--pdeathsig", "KILL"]
        var words: [UnsafeMutablePointer<CChar>?] = (program + arguments).map { strdup($0) }
        defer { for word in words { free(word) } }
        words.append(nil)
        var pid = pid_t()
        let code = posix_spawnp(&pid, "setpriv", &actions, &attributes, words, environ)
        guard code == 0 else { throw BenchError.failed("\(arguments[0]) cannot be started: errno \(code)") }
        Leftovers.add(pid)
        return pid
    }

    static func end(_ pid: pid_t, _ signal: Int32) {
        kill(pid, signal)
        waitpid(pid, nil, 0)
        Leftovers.remove(pid)
    }

    /// Runs a program to its end; throws its output if it fails.
    static func run(_ arguments: [String], output: String) throws {
        let pid = try spawn(arguments, output: output)
        var status: Int32 = 0
        waitpid(pid, &status, 0)
        Leftovers.remove(pid)
        guard status == 0 else { throw BenchError.failed("\(arguments[0]) failed: \(Proc.text(output) ?? "")") }
    }

    static func hasEnded(_ pid: pid_t) -> Bool {
        var state = siginfo_t()
        return waitid(P_PID, id_t(pid), &state, WEXITED | WNOHANG | WNOWAIT) != 0 || state.si_signo != 0
    }

    /// A connection for each simulated node needs more than the usual 1,024 files. Started programs inherit the limit.
    static func raiseFileLimit() {
        var limit = rlimit()
        getrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
        limit.rlim_cur = limit.rlim_max
        setrlimit(__rlimit_resource_t(RLIMIT_NOFILE.rawValue), &limit)
    }

    static func remove(_ folder: String) {
        var pid = pid_t()
        let program: [String] = ["rm", "-rf", folder]
        var words: [UnsafeMutablePointer<CChar>?] = program.map { strdup($0) }
        defer { for word in words { free(word) } }
        words.append(nil)
        guard posix_spawnp(&pid, "rm", nil, nil, words, environ) == 0 else { return }
        waitpid(pid, nil, 0)
    }

    static func freePort() throws -> Int {
        let group = MultiThreadedEventLoopGroup(numberOfThreads: 1)
        let listener = try ServerBootstrap(group: group).bind(host: "127.0.0.1", port: 0).wait()
        let port = listener.localAddress?.port
        try listener.close().wait()
        try group.syncShutdownGracefully()
        guard let port else { throw BenchError.failed("no free port") }
        return port
    }
}

/// One member.
struct Server {
    let name: String
    let clientPort: Int
    let peerPort: Int
    let folder: String
    var pid: pid_t = 0
}

/// Three members of one system.
struct Servers {
    let system: System
    let program: String
    let folder: String
    private(set) var members: [Server] = []

    init(_ system: System, program: String, folder: String) throws {
        self.system = system
        self.program = program
        self.folder = folder
        for number in 1...3 {
            members.append(
                Server(
                    name: "\(system)\(number)", clientPort: try Process.freePort(), peerPort: try Process.freePort(),
                    folder: "\(folder)/\(system)\(number)"))
        }
    }

    mutating func startAll() throws { for i in members.indices { try start(i) } }

    mutating func start(_ index: Int) throws {
        members[index].pid = try Process.spawn(
            arguments(members[index]), output: "\(folder)/\(members[index].name).log")
    }

    private func arguments(_ member: Server) -> [String] {
        let cluster = members.map { "\($0.name)=http://127.0.0.1:\($0.peerPort)" }.joined(separator: ",")
        let common = [
            "--name", member.name, "--data-dir", member.folder,
            "--listen-client-urls", "http://127.0.0.1:\(member.clientPort)",
            "--advertise-client-urls", "http://127.0.0.1:\(member.clientPort)",
            "--listen-peer-urls", "http://127.0.0.1:\(member.peerPort)",
            "--initial-advertise-peer-urls", "http://127.0.0.1:\(member.peerPort)",
            "--initial-cluster", cluster, "--initial-cluster-state", "new", "--initial-cluster-token", "bench"
        ]
        switch system {
        case .etcd:
            return [program] + common + [
                "--logger", "zap", "--log-level", "error", "--quota-backend-bytes", "8589934592"
            ]
        case .tern: return [program, "kv"] + common
        }
    }

    mutating func end(_ index: Int, _ signal: Int32) {
        guard members[index].pid != 0 else { return }
        Process.end(members[index].pid, signal)
        members[index].pid = 0
    }

    mutating func endAll() { for i in members.indices { end(i, SIGKILL) } }

    var pids: [pid_t] { members.map(\.pid).filter { $0 != 0 } }
    var cpuSeconds: Double { pids.reduce(0) { $0 + Proc.cpuSeconds($1) } }
    func memory(_ field: String) -> Int { pids.map { Proc.memory($0, field) }.max() ?? 0 }

    /// The last log lines of the members, for the report of a failure.
    var lastWords: String {
        members.map { member in
            let lines = (Proc.text("\(folder)/\(member.name).log") ?? "").split(separator: "\n").suffix(3)
            return "\(member.name): \(lines.joined(separator: " | "))"
        }.joined(separator: "\n")
    }
}
