// Restarts this program with the same arguments after a graceful shutdown. It uses `exec`, so the PID stays the same
// and no supervisor is needed. If the binary was replaced meanwhile, the new version starts.
import Glibc
import Synchronization
import Worker

enum ProgramRestart {
    private static let isAsked = Atomic(false)

    /// Ends the process as SIGTERM does; `runIfAsked` then starts the program again.
    static func ask() {
        isAsked.store(true, ordering: .sequentiallyConsistent)
        kill(getpid(), SIGTERM)
    }

    /// Tells the service manager that the process ends, unless the program starts again.
    static func notifyStopping() {
        if !isAsked.load(ordering: .sequentiallyConsistent) { ServiceNotice.stopping() }
    }

    /// Restarts the program if that was requested, and otherwise returns.
    static func runIfAsked() throws {
        guard isAsked.load(ordering: .sequentiallyConsistent) else { return }
        // The new process must not inherit this one's sockets and files.
        for descriptor in Files.names(in: "/proc/self/fd").compactMap({ Int32($0) }) where descriptor > 2 {
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        }
        ServiceNotice.prepareReplacement()
        throw replaceProcess(with: CommandLine.arguments)
    }
}
