// One of the user's programs, in a process group of its own. A wrapper such as `timeout` makes another group, so a fault
// also strikes the processes that have this program's mark in their environment.
import Glibc
import LocalHosts
import NodeSetup
import System

struct UserProcess: Sendable {
    private static let tailBytesMax: Int = 64 << 10
    private static let variable: String = "TERN_TEST_PROCESS"
    /// Names the pid file and the log.
    let name: String
    private let directory: TestDirectory
    var environment: [String: String]

    init(_ name: String, in directory: TestDirectory, kubeconfig: String, environment inherited: [String: String]) {
        (self.name, self.directory, environment) = (name, directory, inherited)
        environment["KUBECONFIG"] = kubeconfig
        environment["KUBECACHEDIR"] = "\(directory.path)/cache"
        environment[TestDirectory.variable] = directory.path
        environment["PATH"] = "\(directory.programs):\(inherited["PATH"] ?? "/usr/bin:/bin")"
        // In a CI job that is a pod, these would lead a client to the cluster of that pod.
        for name in ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"] { environment[name] = nil }
        // Only Go's clients pass by a proxy for loopback unasked. A client reads either spelling.
        for (name, other) in [("NO_PROXY", "no_proxy"), ("no_proxy", "NO_PROXY")] {
            let list = [inherited[name], inherited[other]].compactMap(\.self).first { !$0.isEmpty }
            environment[name] = list == "*" ? list : (list.map { $0 + "," } ?? "") + "127.0.0.1"
        }
        environment[Self.variable] = pidFile
        unlink(log)
    }

    private var pidFile: String { "\(directory.pidFiles)/\(name).pid" }
    private var log: String { "\(directory.path)/\(name).log" }

    /// Returns the exit status, or nil if the time was up. No process of the group outlives the call.
    func run(script: String, milliseconds: Int) async throws -> Int32? {
        let pid = try Subprocess.launch(["sh", "-c", script], environment: environment, log: log)
        return try await wait(for: pid, milliseconds: milliseconds) {}
    }

    /// As `run(script:)`, with the streams that `CommandStreams` describes.
    func run(command: [String], input: RecordedInput, isAlone: Bool, milliseconds: Int) async throws -> Int32? {
        var streams = try CommandStreams(input, log: log, isAlone: isAlone)
        let pid = try Subprocess.launch(
            ["sh", "-c", #"exec "$@" <&3 >&4 2>&5 3<&- 4>&- 5>&-"#, "tern test"] + command, environment: environment,
            log: log, keeping: streams.descriptors)
        let status = try await wait(for: pid, milliseconds: milliseconds) { try streams.pump() }
        try streams.pump()
        return status
    }

    private func wait(for pid: pid_t, milliseconds: Int, meanwhile: () throws -> Void) async throws -> Int32? {
        func end() async -> Int32 {
            Glibc.kill(-pid, SIGKILL)
            return await onThread { Subprocess.wait(for: pid) }
        }
        do {
            try TrackedProcess(pidFile: pidFile).record(pid)
            let hasEnded = try await poll(milliseconds: milliseconds) {
                try meanwhile()
                return Self.hasEnded(pid)
            }
            let status = await end()
            return hasEnded ? status : nil
        } catch {
            _ = await end()
            throw error
        }
    }

    /// Does not reap the process, so that the number of its group stays reserved.
    private static func hasEnded(_ pid: pid_t) -> Bool {
        var details = siginfo_t()
        return waitid(P_PID, id_t(pid), &details, WEXITED | WNOHANG | WNOWAIT) != 0 || details.si_signo != 0
    }

    func kill() { send(SIGKILL) }
    func setFrozen(_ isFrozen: Bool) { send(isFrozen ? SIGSTOP : SIGCONT) }
    private func send(_ signal: Int32) {
        if let pid = TrackedProcess(pidFile: pidFile).pid { Glibc.kill(-pid, signal) }
        for pid in TestDirectory.processes(with: "\(Self.variable)=\(pidFile)") { Glibc.kill(pid, signal) }
    }

    var output: [String] { Self.tail(of: log) }

    var outputBytes: Int {
        var details = stat()
        return stat(log, &details) == 0 ? Int(details.st_size) : 0
    }

    func output(from offset: Int) -> [String] { Self.tail(of: log, from: offset) }

    /// The lines of 64 KiB of a log, by default the last; none if it does not exist.
    static func tail(of path: String, from offset: Int? = nil) -> [String] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return [] }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: tailBytesMax)
        let skipped = offset ?? max(0, lseek(file, 0, SEEK_END) - tailBytesMax)
        let count = pread(file, &bytes, tailBytesMax, skipped)
        let lines = bytes.prefix(max(0, count)).split(separator: UInt8(ascii: "\n"))
        return (skipped > 0 && offset == nil ? ["(\(skipped) bytes are left out)"] : [])
            + lines.map { String(decoding: $0, as: UTF8.self) }
    }
}
