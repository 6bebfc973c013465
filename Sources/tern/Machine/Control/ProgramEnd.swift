// Ends the process of a store within a time limit. The store's log is on disk before any answer, so a store that is not
// closed loses nothing. A process that never ends would hold up a restart, an upgrade or a reboot.
import Glibc
import NIOPosix
import NetPKI
import Program
import System

package enum ProgramEnd {
    /// Longer than all the limits within a store's closing together.
    package static let secondsMax: Int = 20

    /// Runs `close`, and then exits, or starts the program again if `ProgramRestart` asks for that. If that takes too
    /// long, the program does so at once, and its exit status is 1.
    package static func after(seconds: Int = secondsMax, close: () async -> Void) async -> Never {
        // The limit has a thread of its own, because the threads that run tasks may be the ones that stand still.
        let thread: NIOThreadPool = NIOThreadPool(numberOfThreads: 1)
        thread.start()
        thread.submit { _ in
            let end: Int = monotonicMilliseconds() + seconds * 1000
            while monotonicMilliseconds() < end { poll(nil, 0, 100) }
            // The alarm ends the process if the log does not take the line.
            alarm(5)
            printError("closing has taken more than \(seconds) s, so the program ends without it; threads: \(threads)")
            alarm(0)
            restartIfRequested()
            _exit(1)
        }
        await close()
        restartIfRequested()
        withExtendedLifetime(thread) {}
        Glibc.exit(0)
    }

    /// The name of each thread, and what it waits for in the kernel.
    private static var threads: String {
        Files.names(in: "/proc/self/task").map { id in
            ["comm", "wchan"].map { file in
                do { return try String(Files.text("/proc/self/task/\(id)/\(file)").prefix { $0 != "\n" }) } catch {
                    return "unknown"
                }
            }.joined(separator: " in ")
        }.joined(separator: ", ")
    }

    private static func restartIfRequested() {
        do { try ProgramRestart.execIfRequested() } catch {
            printError("\(error)")
            _exit(1)
        }
    }
}
