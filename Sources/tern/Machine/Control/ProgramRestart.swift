// Restarts this program with the same arguments after a graceful shutdown. It uses `exec`, so the PID stays the same
// and no supervisor is needed. If the binary was replaced meanwhile, the new version starts.
import Glibc
import Program
import Synchronization
import System

package enum ProgramRestart {
    private static let isRequested = Atomic(false)

    /// Ends the process as SIGTERM does; `execIfRequested` then starts the program again.
    package static func request() {
        isRequested.store(true, ordering: .sequentiallyConsistent)
        kill(getpid(), SIGTERM)
    }

    /// Tells the service manager that the process ends, unless the program starts again.
    package static func notifyStopping() {
        if !isRequested.load(ordering: .sequentiallyConsistent) { SystemdNotifier.stopping() }
    }

    /// Restarts the program without a shutdown, which threads that stand still would never finish.
    package static func execAtOnce() -> Never {
        isRequested.store(true, ordering: .sequentiallyConsistent)
        // The caller may be a thread of the store, whose raised priority the new main thread would keep.
        _ = setpriority(
            __priority_which_t(PRIO_PROCESS.rawValue), 0,
            getpriority(__priority_which_t(PRIO_PROCESS.rawValue), id_t(getpid())))
        do { try execIfRequested() } catch { printError("\(error)") }
        _exit(1)
    }

    /// Restarts the program if that was requested, and otherwise returns.
    package static func execIfRequested() throws {
        guard isRequested.load(ordering: .sequentiallyConsistent) else { return }
        // The new process must not inherit this one's sockets and files.
        for descriptor in Files.names(in: "/proc/self/fd").compactMap({ Int32($0) }) where descriptor > STDERR_FILENO {
            _ = fcntl(descriptor, F_SETFD, FD_CLOEXEC)
        }
        SystemdNotifier.prepareReplacement()
        throw replaceProcess(with: [KubeletName.program] + CommandLine.arguments.dropFirst())
    }
}
