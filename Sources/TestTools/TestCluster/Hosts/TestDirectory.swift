// The temporary directory of a test or of one of its rounds, through which its processes are found. A shell outside the test's session waits
// for the end of a pipe and then sweeps, so that nothing stays even after SIGKILL.
import Glibc
import LocalHosts
import System

package struct TestDirectory: Sendable {
    /// Names the directory in the environment of the user's programs.
    package static let variable: String = "TERN_TEST_DIR"
    private static let prefix: String = "tern-test-"
    package let path: String
    /// The shell that sweeps, and this process's end of its pipe.
    private var sweeper: (pid: pid_t, pipe: Int32)?

    /// The masters have their pid files here too.
    var pidFiles: String { "\(path)/.tern/run" }
    var controlPortFile: String { "\(path)/control-port" }
    var programs: String { "\(path)/bin" }

    /// Throws unless `path` is the directory of a test.
    package init(existing path: String) throws {
        self.path = path
        guard Files.lastComponent(path).hasPrefix(Self.prefix), Files.readLink("\(programs)/tern") != nil else {
            throw TestObstacle("\(path) is not the directory of a running test")
        }
    }

    /// `program` is this executable, whose `test sweep PATH` calls `remove`.
    package init(in parent: String, program: String) throws {
        var template = Array("\(Files.realPath(parent) ?? parent)/\(Self.prefix)XXXXXX".utf8CString)
        guard mkdtemp(&template) != nil else { throw FileError("create a directory in", parent) }
        path = String(decoding: template.dropLast().map { UInt8(truncatingIfNeeded: $0) }, as: UTF8.self)
        for folder in [programs, pidFiles] { try Files.makeDirectory(folder) }
        try Files.link(program, at: "\(programs)/tern")
        var ends: [Int32] = [0, 0]
        guard pipe(&ends) == 0 else { throw FileError("create", "a pipe") }
        defer { close(ends[0]) }
        let script = #"trap '' HUP INT TERM; read -r _ <&3; [ ! -d "$1" ] || exec "$0" test sweep "$1""#
        let shell = ["sh", "-c", script, program, path]
        sweeper = (try Subprocess.launch(shell, environment: [:], log: nil, keeping: [ends[0]]), ends[1])
    }

    /// A new directory beside this one.
    func sibling() throws -> TestDirectory {
        guard let program = Files.readLink("\(programs)/tern") else { throw FileError("read", "\(programs)/tern") }
        return try TestDirectory(in: Files.parent(of: path), program: program)
    }

    /// Kills the process groups that the test has started, and the processes that left them but kept `variable`.
    private func endProcesses() {
        for name in Files.names(in: pidFiles) {
            let program = SupervisedProgram(pidFile: "\(pidFiles)/\(name)")
            let pid = program.pid
            program.kill()
            if let pid { _ = Subprocess.hasEnded(pid) }
        }
        for _ in 0..<100 {
            let strays = Self.processes(with: "\(Self.variable)=\(path)")
            if strays.isEmpty { return }
            for pid in strays { kill(pid, SIGKILL) }
            usleep(20_000)
        }
    }

    /// `mark` is an entry of the environment. That of another user's process cannot be read.
    static func processes(with mark: String) -> [pid_t] {
        Files.names(in: "/proc").compactMap { pid_t($0) }.filter { isMarked($0, mark) }
    }

    private static func isMarked(_ pid: pid_t, _ mark: String) -> Bool {
        do {
            return try (Files.read("/proc/\(pid)/environ") + [0]).withUnsafeBytes { bytes in
                guard var entry = bytes.baseAddress?.assumingMemoryBound(to: CChar.self) else { return false }
                let end = entry + bytes.count
                while entry < end, strcmp(entry, mark) != 0 { entry += strlen(entry) + 1 }
                return entry < end
            }
        } catch { return false }
    }

    /// Call it once.
    package func remove() throws {
        endProcesses()
        try Files.removeTree(path)
        guard let sweeper else { return }
        close(sweeper.pipe)
        _ = Subprocess.wait(for: sweeper.pid)
    }
}
