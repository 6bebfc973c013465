// Programs that outlive the one that keeps them running: what the next keeper finds, and what it replaces.
import Glibc
import Logging
import NodeSetup
import System
import TestSupport
import Testing

@Suite struct KeptProcessTests {
    private func inFolder(_ body: (String) async throws -> Void) async throws {
        let folder = "/tmp/tern-kept-\(getpid())"
        try Files.makeDirectory(folder)
        defer { do { try Files.removeTree(folder) } catch { Issue.record("\(error)") } }
        try install(folder)
        try await body(folder)
    }

    /// Puts a new file in the program's place, as an upgrade does.
    private func install(_ folder: String) throws {
        let source = try #require(Subprocess.find("sleep"))
        try Subprocess.run(["cp", source, "\(folder)/new"])
        try Files.rename("\(folder)/new", to: "\(folder)/program")
    }

    /// Keeps the program running until it has this flag; then the keeper is gone and the program goes on.
    private func keep(_ folder: String, _ flag: String) async throws -> pid_t {
        let kept = SupervisedProcess(
            "program", ["\(folder)/program", flag], pidFile: "\(folder)/pid", logger: Logger(label: "test"))
        let keeping = Task { await kept.keepRunning() }
        let process = TrackedProcess(pidFile: "\(folder)/pid")
        // The kernel shows the new program and its arguments a moment after the process has started.
        try await eventually("the program runs") { process.runs(["\(folder)/program", flag]) }
        keeping.cancel()
        await keeping.value
        return try #require(process.pid)
    }

    @Test(.timeLimit(.minutes(3)))
    func `the next keeper takes over the program, unless it has other flags or is another program`() async throws {
        try await inFolder { folder in
            let first = try await keep(folder, "1000")
            let same = try await keep(folder, "1000")
            #expect(same == first)
            let second = try await keep(folder, "1001")
            #expect(second != first)
            #expect(try Files.text("/proc/\(second)/cmdline").contains("1001"))
            try install(folder)
            let third = try await keep(folder, "1001")
            #expect(third != second)
            #expect(!TrackedProcess(pidFile: "\(folder)/pid").runs(["\(folder)/program"]))
            kill(third, SIGKILL)
            #expect(Subprocess.wait(for: third) == 128 + SIGKILL)
        }
    }

    @Test(.timeLimit(.minutes(3))) func `a program runs until its last thread has ended`() async throws {
        let program = """
            import ctypes, threading, time
            threading.Thread(target=time.sleep, args=[1000]).start()
            ctypes.CDLL(None).pthread_exit(None)
            """
        let pid = try Subprocess.launch(["python3", "-c", program], log: "/dev/null")
        try await eventually("the first thread ends") { try Files.text("/proc/\(pid)/status").contains("zombie") }
        #expect(TrackedProcess.startTime(of: pid) != nil)
        kill(pid, SIGKILL)
        try await eventually("the program ends") { TrackedProcess.startTime(of: pid) == nil }
        #expect(Subprocess.wait(for: pid) == 128 + SIGKILL)
    }
}
