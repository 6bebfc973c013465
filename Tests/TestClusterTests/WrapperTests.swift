// The built `tern test` with a real master. `make test-system NAME=example` runs the example operator, which takes
// longer.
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

    @Test func `faults cannot test an operator that never writes`() throws {
        let result = try test("--faults", "crash", "--run", "kubectl get configmaps -w", "--", "true")
        #expect(result.status == 1 && result.output.contains("it has changed no object"), "\(result.output)")
    }

    @Test func `each round gets the input, passes by a proxy, and a fault that misses is no pass`() throws {
        let arguments = ["--faults", "outage@9", "--junit", "\(folder)/junit.xml", "--", "sh"]
        let result = try Subprocess.runWithInput(
            [TernProgram.command, "test", "--masters", "1"] + arguments, input: Array("echo $no_proxy\n".utf8),
            variables: ["TMPDIR": folder, "NO_PROXY": "example.com", "no_proxy": ""], timeoutSeconds: 300)
        #expect(String(decoding: result.output, as: UTF8.self) == "example.com,127.0.0.1\nexample.com,127.0.0.1\n")
        #expect(result.status == 1 && result.errors.contains("nothing was tested by outage@9"), "\(result.errors)")
        #expect(try Files.text("\(folder)/junit.xml").contains("<skipped"))
    }

    @Test func `a crash kills an operator that a wrapper has put into another process group`() throws {
        let script = "kubectl create configmap a; exec flock -n \(folder)/lock kubectl get configmaps -w"
        try Files.write(script, to: "\(folder)/operator")
        let result = try test(
            "--faults", "crash@1", "--settle", "60s", "--run", "timeout 200 sh \(folder)/operator; exit", "--", "true")
        #expect(result.status == 0 && result.output.contains("restarts 1"), "\(result.output)")
    }

    @Test func `an operator that makes a new password at each start fails its restart`() throws {
        let script = """
            kubectl patch configmap a --patch "data: {password: '$$'}" ||
              kubectl create configmap a --from-literal password=$$
            exec kubectl get configmaps -w
            """
        let wait = "until kubectl get configmap a; do sleep 0.2; done"
        let result = try test("--faults", "restart-operator", "--run", script, "--", "sh", "-c", wait)
        #expect(result.status == 1 && result.output.contains("a write changed data.password"), "\(result.output)")
    }

    @Test func `every check runs`() throws {
        let result = try test("--faults", "none", "--settle", "1s", "--check", "false", "--check", "true", "--", "true")
        #expect(
            result.status == 1 && result.output.contains("--check false: it ended with status 1"), "\(result.output)")
    }

    @Test func `a ServiceAccount has only the rights that the setup gives it, and JUnit has the output`() throws {
        let result = try test(
            "--faults", "none", "--service-account", "reader", "--junit", "\(folder)/junit.xml", "--setup",
            "kubectl create clusterrolebinding reader --clusterrole view --serviceaccount default:reader", "--", "sh",
            "-c", "until kubectl get configmaps; do sleep 1; done; kubectl get secrets")
        #expect(result.status == 1, "\(result.output)")
        #expect(
            try Files.text("\(folder)/junit.xml").contains(
                "system:serviceaccount:default:reader&quot; cannot list resource &quot;secrets"))
    }

    @Test func `a kept cluster answers until the test is interrupted`() throws {
        let script = """
            "$0" test --masters 1 --faults none --keep -- sh -c 'kubectl create configmap kept; false' 2>"$1/out" &
            until grep -q 'the logs are in' "$1/out" || ! kill -0 $!; do sleep 0.2; done
            eval "$(grep 'export KUBECONFIG' "$1/out")"
            [ -z "$(grep 'export KUBECONFIG' "$1/out")" ] || kubectl get configmap kept --output name
            kill $!; wait $!
            """
        let result = try Subprocess.attempt(
            ["env", "TMPDIR=\(folder)", "sh", "-c", script, TernProgram.command, folder], timeoutSeconds: 300)
        #expect(result.status == 1 && result.output.contains("\nconfigmap/kept\n"), "\(result.output)")
        #expect(Files.names(in: folder) == ["out"])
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
