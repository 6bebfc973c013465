// The built `tern test` with a real master. `make test-example` runs the example operator, which takes longer.
import System
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil && Shell.has("kubectl"), "needs the program and kubectl"))
struct WrapperTests {
    private let folder: String = Shell.temporaryDirectory()

    private func test(_ arguments: String...) throws -> SubprocessResult {
        try Subprocess.attempt(
            ["env", "TMPDIR=\(folder)", TernProgram.command, "test", "--masters", "1"] + arguments, timeoutSeconds: 300)
    }

    @Test func `a command that a lost reply breaks fails with the command that repeats it`() throws {
        let result = try test("--faults", "lost-reply", "--seed", "7", "--", "kubectl", "create", "namespace", "a")
        #expect(result.status == 1, "\(result.output)")
        #expect(result.output.contains("no faults: passed"))
        #expect(
            result.output.contains("tern test --seed=7 --faults=lost-reply@1 --masters 1 -- kubectl create namespace a")
        )
        #expect(Files.names(in: folder) == [])
    }

    @Test func `an operator that keeps ending fails`() throws {
        let result = try test("--faults", "none", "--settle", "15s", "--run", "kubectl get --raw /api", "--", "true")
        #expect(result.status == 1 && result.output.contains("it keeps ending"), "\(result.output)")
    }

    /// The output ends only with the last process that shares it, such as the `sleep` in a session of its own.
    @Test func `a killed test leaves no process and no file`() throws {
        let result = try test(
            "--", "sh", "-c", "setsid sleep 600 & tern fault pause --for 1h --no-wait && kill -9 $PPID; wait")
        #expect(result.status == 137, "\(result.output)")
        #expect(Files.names(in: folder) == [])
        let commands = Files.names(in: "/proc").compactMap { try? Files.text("/proc/\($0)/cmdline") }
        #expect(!commands.contains { $0.contains(folder + "/") })
    }
}
