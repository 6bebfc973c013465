// A pid file. It records the process's start time too, because pids are reused.
import Glibc

package struct OwnedProcess: Sendable {
    private let pidFile: String

    package init(pidFile: String) { self.pidFile = pidFile }

    package func record(_ pid: pid_t) throws {
        try Files.write("\(pid)\n\(Self.startTime(of: pid) ?? "")\n", to: pidFile)
    }

    /// The process ID; nil if the process is not running.
    package var pid: pid_t? {
        let lines = Self.text(pidFile).split(separator: "\n").map(String.init)
        guard lines.count > 1, let pid = pid_t(lines[0]), Self.startTime(of: pid) == lines[1] else { return nil }
        return pid
    }

    /// Whether the process is running with exactly this command line and the current binary. After an upgrade the path
    /// refers to a different file, so the result is false.
    package func runs(_ command: [String]) -> Bool {
        guard let pid, let path = command.first, let wanted = Files.status(path),
            let program = Files.status("/proc/\(pid)/exe")
        else { return false }
        let words = Self.text("/proc/\(pid)/cmdline").split(separator: "\0", omittingEmptySubsequences: false)
        return (program.device, program.inode) == (wanted.device, wanted.inode)
            && words.dropLast().map(String.init) == command
    }

    /// The start time of a process, in ticks since boot; nil if it has ended.
    package static func startTime(of pid: pid_t) -> String? {
        let text = text("/proc/\(pid)/stat")
        guard let end = text.lastIndex(of: ")") else { return nil }
        let fields = text[end...].split(separator: " ")
        guard fields.count > 20, fields[1] != "Z" else { return nil }
        return String(fields[20])
    }

    /// The content of a file; empty if it cannot be read.
    private static func text(_ path: String) -> String {
        do throws(FileError) { return try Files.text(path) } catch { return "" }
    }
}
