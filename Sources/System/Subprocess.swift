// Runs other programs (ip, ctr, containerd) with posix_spawn. Their output is limited in size, and a program that
// exceeds its timeout is killed. No shell is involved, so arguments are passed unchanged.
import CLinux
import Glibc

/// The reason why a subprocess failed.
package enum SubprocessError: Error, Sendable, Hashable, CustomStringConvertible {
    case notStarted(program: String, errno: Int32)
    case failed(command: String, status: Int32, output: String)
    case timedOut(command: String, seconds: Int)

    package var description: String {
        switch self {
        case .notStarted(let program, let code): "\(program): \(String(cString: strerror(code)))"
        case .failed(let command, let status, let output): "\(command): exit status \(status): \(output)"
        case .timedOut(let command, let seconds): "\(command): killed after \(seconds) s"
        }
    }
}

/// The result of a finished program: its exit status (128 + signal when it was killed) and its output, both streams
/// together.
package struct SubprocessResult: Sendable, Hashable {
    package var status: Int32
    package var output: String
}

package enum Subprocess {
    /// Bytes of output that are kept; the rest is read and dropped.
    static let outputBytesMax = 4 << 20

    /// Runs a program to its end and returns its output. Throws if its exit status is not 0.
    @discardableResult
    package static func run(
        _ arguments: [String], environment: [String: String]? = nil, timeoutSeconds: Int = 120
    ) throws(SubprocessError) -> String {
        let result = try attempt(arguments, environment: environment, timeoutSeconds: timeoutSeconds)
        guard result.status == 0 else {
            throw .failed(command: arguments.joined(separator: " "), status: result.status, output: result.output)
        }
        return result.output
    }

    /// Runs a program to completion and returns its status and output. A non-zero status is not an error.
    package static func attempt(
        _ arguments: [String], environment: [String: String]? = nil, timeoutSeconds: Int = 120
    ) throws(SubprocessError) -> SubprocessResult {
        var pipeEnds: [Int32] = [0, 0]
        guard pipe(&pipeEnds) == 0 else { throw .notStarted(program: arguments[0], errno: errno) }
        for end in pipeEnds { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        defer { close(pipeEnds[0]) }
        let child: pid_t
        do {
            child = try spawn(arguments, environment: environment, output: pipeEnds[1], newSession: false)
        } catch {
            close(pipeEnds[1])
            throw error
        }
        close(pipeEnds[1])
        let deadline = monotonicMilliseconds() + timeoutSeconds * 1000
        guard let output = readAll(pipeEnds[0], until: deadline) else {
            kill(child, SIGKILL)
            _ = wait(for: child)
            throw .timedOut(command: arguments.joined(separator: " "), seconds: timeoutSeconds)
        }
        return SubprocessResult(status: wait(for: child), output: output)
    }

    /// Runs a program with `input` on stdin, and returns its stdout and stderr separately. The program inherits this
    /// process's environment plus `variables`. With `isDetached` it has no terminal, and a timeout also kills the
    /// programs that it has started.
    package static func runWithInput(
        _ arguments: [String], input: [UInt8], variables: [String: String], timeoutSeconds: Int,
        isDetached: Bool = false
    ) throws -> (status: Int32, output: [UInt8], errors: String) {
        let (inputFile, errorFile) = (try memoryFile(input), try memoryFile([]))
        defer {
            close(inputFile)
            close(errorFile)
        }
        var pipeEnds: [Int32] = [0, 0]
        guard pipe(&pipeEnds) == 0 else { throw SubprocessError.notStarted(program: arguments[0], errno: errno) }
        for end in pipeEnds { _ = fcntl(end, F_SETFD, FD_CLOEXEC) }
        defer { close(pipeEnds[0]) }
        let environment = ownEnvironment().merging(variables) { $1 }
        let started = Result {
            try spawn(
                arguments, environment: environment, input: inputFile, output: pipeEnds[1], errors: errorFile,
                newSession: isDetached)
        }
        close(pipeEnds[1])
        let child = try started.get()
        let deadline = monotonicMilliseconds() + timeoutSeconds * 1000
        guard let output = readBytes(pipeEnds[0], until: deadline) else {
            kill(isDetached ? -child : child, SIGKILL)
            _ = wait(for: child)
            throw SubprocessError.timedOut(command: arguments.joined(separator: " "), seconds: timeoutSeconds)
        }
        let status = wait(for: child)
        return (status, output, String(decoding: try Files.read("/proc/self/fd/\(errorFile)"), as: UTF8.self))
    }

    /// Returns the descriptor of an anonymous in-memory file that holds `bytes`, positioned at its start.
    private static func memoryFile(_ bytes: [UInt8]) throws(SubprocessError) -> Int32 {
        let file = tern_memory_file()
        guard file >= 0, bytes.isEmpty || write(file, bytes, bytes.count) == bytes.count, lseek(file, 0, SEEK_SET) == 0
        else { throw .notStarted(program: "a file in memory", errno: errno) }
        return file
    }

    private static func ownEnvironment() -> [String: String] {
        var variables: [String: String] = [:]
        var next = environ
        while let entry = next.pointee {
            let text = String(cString: entry)
            let name = text.prefix { $0 != "=" }
            variables[String(name)] = String(text.dropFirst(name.count + 1))
            next += 1
        }
        return variables
    }

    /// Starts a program in its own session, so that it outlives this process. Its output is appended to `log`, or goes
    /// to this process's stderr. It inherits the descriptors `kept`, renumbered upwards from
    /// `firstInheritedDescriptor`.
    package static func launch(
        _ arguments: [String], environment: [String: String]? = nil, log: String?, keeping kept: [Int32] = []
    ) throws(SubprocessError) -> pid_t {
        guard let log else {
            return try spawn(arguments, environment: environment, output: STDERR_FILENO, kept: kept, newSession: true)
        }
        let output = open(log, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard output >= 0 else { throw .notStarted(program: arguments[0], errno: errno) }
        defer { close(output) }
        return try spawn(arguments, environment: environment, output: output, kept: kept, newSession: true)
    }

    /// The first descriptor number after stdin, stdout and stderr.
    package static let firstInheritedDescriptor: Int32 = 3

    /// Waits for a child to exit. Returns its exit status, or 128 plus the signal that killed it.
    package static func wait(for child: pid_t) -> Int32 {
        var status: Int32 = 0
        while waitpid(child, &status, 0) < 0 && errno == EINTR {}
        // These are C's WTERMSIG and WEXITSTATUS, which Swift does not import.
        let signalNumber = status & 0x7f
        let exitCode = (status >> 8) & 0xff
        return signalNumber == 0 ? exitCode : 128 + signalNumber
    }

    /// Whether a child has ended; does not wait. An ended child is reaped.
    package static func hasEnded(_ child: pid_t) -> Bool {
        var status: Int32 = 0
        let result = waitpid(child, &status, WNOHANG)
        return result == child || (result < 0 && errno == ECHILD)
    }

    /// Returns the program's path, searching PATH and then the standard bin and sbin directories.
    package static func find(_ program: String) -> String? {
        let path = getenv("PATH").map { String(cString: $0) } ?? ""
        let folders =
            path.split(separator: ":").map(String.init)
            + ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/sbin", "/usr/bin", "/bin"]
        return folders.map { "\($0)/\(program)" }.first { access($0, X_OK) == 0 }
    }

    /// Starts a program with default signal handling. Without `input` it reads /dev/null, without `errors` its stderr
    /// goes to `output`, and without `environment` it inherits this process's.
    private static func spawn(
        _ arguments: [String], environment: [String: String]?, input: Int32? = nil, output: Int32,
        errors: Int32? = nil, kept: [Int32] = [], newSession: Bool
    ) throws(SubprocessError) -> pid_t {
        let firstUnusedDescriptor = firstInheritedDescriptor + Int32(kept.count)
        // First duplicate the descriptors above their target numbers, so that no `dup2` overwrites one that is still
        // needed.
        let copies = kept.map { fcntl($0, F_DUPFD_CLOEXEC, firstUnusedDescriptor) }
        defer { for copy in copies where copy >= 0 { close(copy) } }
        var actions = posix_spawn_file_actions_t()
        posix_spawn_file_actions_init(&actions)
        defer { posix_spawn_file_actions_destroy(&actions) }
        if let input {
            posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO)
        } else {
            posix_spawn_file_actions_addopen(&actions, STDIN_FILENO, "/dev/null", O_RDONLY, 0)
        }
        posix_spawn_file_actions_adddup2(&actions, output, STDOUT_FILENO)
        posix_spawn_file_actions_adddup2(&actions, errors ?? output, STDERR_FILENO)
        for (copy, number) in zip(copies, firstInheritedDescriptor...) {
            posix_spawn_file_actions_adddup2(&actions, copy, number)
        }
        // Close all other descriptors in the child. An inherited socket would keep the next worker from listening on
        // its port.
        guard !copies.contains(-1), tern_spawn_close_from(&actions, firstUnusedDescriptor) == 0 else {
            throw .notStarted(program: arguments[0], errno: errno)
        }
        var attributes = posix_spawnattr_t()
        posix_spawnattr_init(&attributes)
        defer { posix_spawnattr_destroy(&attributes) }
        var flags = Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF)
        if newSession { flags |= 0x80 }  // POSIX_SPAWN_SETSID
        posix_spawnattr_setflags(&attributes, flags)
        var noSignals = sigset_t()
        sigemptyset(&noSignals)
        posix_spawnattr_setsigmask(&attributes, &noSignals)
        var allSignals = sigset_t()
        sigfillset(&allSignals)
        posix_spawnattr_setsigdefault(&attributes, &allSignals)

        let program = arguments[0].contains("/") ? arguments[0] : (find(arguments[0]) ?? arguments[0])
        var argv: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) } + [nil]
        defer { argv.forEach { free($0) } }
        var child: pid_t = 0
        let code: Int32
        if let environment {
            var variables: [UnsafeMutablePointer<CChar>?] =
                environment.sorted { $0.key < $1.key }.map { strdup("\($0.key)=\($0.value)") } + [nil]
            defer { variables.forEach { free($0) } }
            code = posix_spawn(&child, program, &actions, &attributes, &argv, &variables)
        } else {
            code = posix_spawn(&child, program, &actions, &attributes, &argv, environ)
        }
        guard code == 0 else { throw .notStarted(program: arguments[0], errno: code) }
        return child
    }

    /// Like `readBytes`, but decodes the result as UTF-8.
    private static func readAll(_ descriptor: Int32, until deadline: Int) -> String? {
        readBytes(descriptor, until: deadline).map { String(decoding: $0, as: UTF8.self) }
    }

    /// Reads until end of file. Returns nil if the deadline, in monotonic milliseconds, passes first.
    private static func readBytes(_ descriptor: Int32, until deadline: Int) -> [UInt8]? {
        var bytes: [UInt8] = []
        var chunk = [UInt8](repeating: 0, count: 65536)
        while true {
            var poller = pollfd(fd: descriptor, events: Int16(POLLIN), revents: 0)
            let remaining = deadline - monotonicMilliseconds()
            guard remaining > 0 else { return nil }
            let readyCount = poll(&poller, 1, Int32(clamping: remaining))
            if readyCount < 0 && errno == EINTR { continue }
            guard readyCount > 0 else { return nil }
            let count = read(descriptor, &chunk, chunk.count)
            if count < 0 && errno == EINTR { continue }
            if count <= 0 { return bytes }
            if bytes.count < outputBytesMax { bytes += chunk[0..<count] }
        }
    }
}

/// Milliseconds of the monotonic clock.
package func monotonicMilliseconds() -> Int { Int(Clock.steady() / 1_000_000) }
