// One of the user's programs, in a process group of its own.
import Glibc
import LocalHosts
import NodeSetup
import System

struct UserProcess: Sendable {
    enum Purpose: String, Sendable { case command, `operator`, check }

    private static let tailBytesMax: Int = 8192
    private let purpose: Purpose
    private let directory: TestDirectory
    private var environment: [String: String]

    init(_ purpose: Purpose, in directory: TestDirectory, kubeconfig: String, environment inherited: [String: String]) {
        (self.purpose, self.directory, environment) = (purpose, directory, inherited)
        environment["KUBECONFIG"] = kubeconfig
        environment["KUBECACHEDIR"] = "\(directory.path)/cache"
        environment[TestDirectory.variable] = directory.path
        environment["PATH"] = "\(directory.programs):\(inherited["PATH"] ?? "/usr/bin:/bin")"
        // In a CI job that is a pod, these would lead a client to the cluster of that pod.
        for name in ["KUBERNETES_SERVICE_HOST", "KUBERNETES_SERVICE_PORT"] { environment[name] = nil }
        unlink(log)
    }

    private var pidFile: String { "\(directory.pidFiles)/\(purpose.rawValue).pid" }
    private var log: String { "\(directory.path)/\(purpose.rawValue).log" }

    /// Returns the exit status, or nil if the time was up. No process of the group outlives the call.
    func run(_ arguments: [String], milliseconds: Int) async throws -> Int32? {
        let pid = try launch(arguments)
        let process = TrackedProcess(pidFile: pidFile)
        func end() -> Int32 {
            Glibc.kill(-pid, SIGKILL)
            return Subprocess.wait(for: pid)
        }
        do {
            try process.record(pid)
            let hasEnded = try await poll(milliseconds: milliseconds) { Self.hasEnded(pid) }
            let status = end()
            return hasEnded ? status : nil
        } catch {
            _ = end()
            throw error
        }
    }

    /// Does not reap the process, so that the number of its group stays reserved.
    private static func hasEnded(_ pid: pid_t) -> Bool {
        var details = siginfo_t()
        return waitid(P_PID, id_t(pid), &details, WEXITED | WNOHANG | WNOWAIT) != 0 || details.si_signo != 0
    }

    /// The command shares the input and output of this process; the others write to their logs.
    private func launch(_ arguments: [String]) throws -> pid_t {
        guard purpose == .command else { return try Subprocess.launch(arguments, environment: environment, log: log) }
        return try Subprocess.launch(
            ["sh", "-c", #"exec "$@" <&3 >&4 3<&- 4>&-"#, "tern test"] + arguments, environment: environment, log: nil,
            keeping: [STDIN_FILENO, STDOUT_FILENO])
    }

    func kill() { if let pid = TrackedProcess(pidFile: pidFile).pid { Glibc.kill(-pid, SIGKILL) } }

    var lastOutput: [String] { Self.tail(of: log) }

    /// The last 20 lines of a log; none if it does not exist.
    static func tail(of path: String) -> [String] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return [] }
        defer { close(file) }
        var bytes = [UInt8](repeating: 0, count: tailBytesMax)
        let count = pread(file, &bytes, tailBytesMax, max(0, lseek(file, 0, SEEK_END) - tailBytesMax))
        let lines = bytes.prefix(max(0, count)).split(separator: UInt8(ascii: "\n"))
        return lines.suffix(20).map { String(decoding: $0, as: UTF8.self) }
    }
}
