// Runs commands of other programs for tests, and returns their output of both streams.
import Glibc

package enum Shell {
    /// The command's whole output, and its exit code if that is not 0.
    package static func run(_ command: String, environment: [String: String] = [:]) -> String {
        let variables = environment.sorted { $0.key < $1.key }.map { "export \($0.key)='\($0.value)'; " }.joined()
        guard let pipe = popen("exec 2>&1; \(variables)\(command)", "r") else { return "" }
        var output: [UInt8] = []
        while case let byte = fgetc(pipe), byte != EOF { output.append(UInt8(truncatingIfNeeded: byte)) }
        let status = pclose(pipe)
        let code = (status >> 8) & 0xff
        return String(decoding: output, as: UTF8.self) + (code == 0 ? "" : "[exit \(code)]\n")
    }

    /// Signals a process and waits for its end. A zombie, whose starter is gone, counts as ended.
    package static func end(_ process: String, _ signal: String = "TERM") {
        _ = run("kill -\(signal) \(process); while \(isAlive(process)); do sleep 0.02; done")
    }

    /// A command that succeeds while the process runs. A process is a zombie once its first thread has ended, but it
    /// keeps its locks and ports until the last one has.
    package static func isAlive(_ process: String) -> String {
        let running = "^(State:[[:space:]]*[^Z[:space:]]|Threads:[[:space:]]*([2-9]|1[0-9]))"
        return "grep -qE '\(running)' /proc/\(process)/status 2> /dev/null"
    }

    /// Whether the command succeeds within a minute, with repeated attempts. A command that may hang needs a time limit
    /// of its own.
    package static func succeeds(_ command: String, environment: [String: String] = [:]) -> Bool {
        let isLate = "[ $(date +%s) -ge $end ]"
        let tries =
            "end=$(($(date +%s) + 60)); until { \(command); } > /dev/null 2>&1; do \(isLate) && exit 1; sleep 0.1; done"
        return run(tries, environment: environment).isEmpty
    }

    /// A program's file in `PATH`; nil when there is none.
    package static func find(_ program: String) -> String? {
        let folders = getenv("PATH").map { String(cString: $0).split(separator: ":") } ?? []
        return folders.map { "\($0)/\(program)" }.first { access($0, X_OK) == 0 }
    }

    package static func has(_ program: String) -> Bool { find(program) != nil }

    package static func temporaryDirectory() -> String {
        var template = Array("/tmp/tern-etcd-XXXXXX".utf8CString)
        return mkdtemp(&template).map { String(cString: $0) } ?? "/tmp/tern-etcd"
    }

    package static func remove(_ directory: String) { _ = run("rm -rf \(directory)") }
}
