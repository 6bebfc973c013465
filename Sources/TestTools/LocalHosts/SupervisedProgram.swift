// A program that outlives the command which started it, and that a small shell starts again whenever it ends. The two
// form a process group, so signals stand in for a host's power cut and freeze. It needs no privilege.
import Glibc
import NodeSetup
import Polling
import System

package struct SupervisedProgram: Sendable {
    /// How long `kill` and `setFrozen` wait for the kernel.
    private static let signalMillisecondsMax: Int = 10_000
    private let pidFile: String

    package init(pidFile: String) { self.pidFile = pidFile }

    /// The PID of the shell; nil if it does not run.
    package var pid: pid_t? { TrackedProcess(pidFile: pidFile).pid }

    package var isFrozen: Bool { pid.map { Self.fields(ofProcess: "\($0)").first == "T" } ?? false }

    /// Starts the program unless it runs. Without `environment` it gets that of this process.
    package func start(_ command: [String], environment: [String: String]? = nil, log: String) throws {
        if pid != nil { return }
        let shell = try Subprocess.launch(
            ["sh", "-c", Self.script, pidFile] + command, environment: environment, log: log)
        try TrackedProcess(pidFile: pidFile).record(shell)
    }

    package func setFrozen(_ isWanted: Bool) {
        guard let pid else { return }
        Glibc.kill(-pid, isWanted ? SIGSTOP : SIGCONT)
        Wait(.milliseconds(Self.signalMillisecondsMax), every: .milliseconds(10)).blocking { isFrozen == isWanted }
    }

    /// Asks the program to end, and kills it after `graceSeconds`.
    package func stop(graceSeconds: Int) {
        if let pid { Glibc.kill(pid, SIGTERM) }
        Wait(.milliseconds(graceSeconds * 1000), every: .milliseconds(10)).blocking { pid == nil }
        kill()
    }

    /// Returns when the program's ports and files are free.
    package func kill() {
        if let pid {
            Glibc.kill(-pid, SIGKILL)
            let members = Files.names(in: "/proc").filter {
                pid_t($0) != nil && Self.fields(ofProcess: $0).dropFirst(2).first == "\(pid)"
            }
            Wait(.milliseconds(Self.signalMillisecondsMax), every: .milliseconds(10)).blocking {
                members.allSatisfy(Self.hasEnded)
            }
        }
        unlink(pidFile)
    }

    /// A process is a zombie once its first thread has ended, but only its last thread closes the sockets.
    private static func hasEnded(_ process: String) -> Bool {
        (fields(ofProcess: process).first ?? "Z") == "Z" && Files.names(in: "/proc/\(process)/task").count <= 1
    }

    /// The fields of proc_pid_stat(5) after the name: state, parent, group and so on. None if the process is gone.
    private static func fields(ofProcess process: String) -> [Substring] {
        do throws(FileError) {
            return try Files.text("/proc/\(process)/stat").split(separator: ")").last?.split(separator: " ") ?? []
        } catch { return [] }
    }

    /// `$0` is the pid file, and the rest the command. The shell first waits until the file has its PID, so that an
    /// interrupted start leaves no untracked process. The program is killed if the shell dies.
    private static let script: String = """
        tries=0
        until [ "$(head -n 1 "$0" 2>/dev/null)" = $$ ]; do
          [ $((tries += 1)) -le 500 ] || exit 1
          sleep 0.01
        done
        child=; stopping=
        trap 'stopping=1; [ -n "$child" ] && kill -TERM $child' TERM
        while [ -z "$stopping" ] && [ -e "$0" ]; do
          setpriv --pdeathsig KILL "$@" & child=$!
          while kill -0 $child 2>/dev/null; do wait $child; code=$?; done
          [ -n "$stopping" ] || { echo "the $2 ended with $code; it is started again"; sleep 0.3; }
        done
        """
}
