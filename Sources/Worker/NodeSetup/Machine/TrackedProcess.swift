// Tracks a process through a pid file, so that a later run of the program can find it again. The file records the
// process's start time too, because pids are reused.
import Glibc
import System

package struct TrackedProcess: Sendable {
    private let pidFile: String

    package init(pidFile: String) { self.pidFile = pidFile }

    /// Writes the pid file: the process ID on the first line, and its start time on the second.
    package func record(_ pid: pid_t) throws {
        try Files.write("\(pid)\n\(Self.startTime(of: pid) ?? "")\n", to: pidFile)
    }

    /// The process ID; nil if the process is not running.
    package var pid: pid_t? {
        let lines = Self.text(pidFile).split(separator: "\n").map(String.init)
        guard lines.count > 1, let pid = pid_t(lines[0]), Self.startTime(of: pid) == lines[1] else { return nil }
        return pid
    }

    /// Whether the process certainly does not run. `pid` is nil too when its files cannot be read.
    package var isGone: Bool {
        do throws(FileError) {
            let lines = try Files.text(pidFile).split(separator: "\n").map(String.init)
            guard lines.count > 1, let pid = pid_t(lines[0]) else { return true }
            return Self.startTime(in: try Files.text("/proc/\(pid)/stat")) != lines[1]
        } catch { return !error.isShortage }
    }

    /// Whether the process is running with exactly these arguments and the current binary. After an upgrade the path
    /// refers to a different file, so the result is false.
    package func runs(_ command: [String]) -> Bool {
        guard let pid, let path = command.first, let expectedBinary = Files.status(path),
            let runningBinary = Files.status("/proc/\(pid)/exe")
        else { return false }
        // Each argument ends with a NUL, so the last element is empty. A worker changes its first argument.
        let arguments = Self.text("/proc/\(pid)/cmdline").split(separator: "\0", omittingEmptySubsequences: false)
        return (runningBinary.device, runningBinary.inode) == (expectedBinary.device, expectedBinary.inode)
            && arguments.dropFirst().dropLast().map(String.init).elementsEqual(command.dropFirst())
    }

    /// The start time of a process, in ticks since boot; nil if it has ended.
    package static func startTime(of pid: pid_t) -> String? { startTime(in: text("/proc/\(pid)/stat")) }

    private static func startTime(in text: String) -> String? {
        guard let nameEnd = text.lastIndex(of: ")") else { return nil }
        // Counted from the `)` that ends the program's name, field 1 is the state (Z: zombie), 18 the number of
        // threads and 20 the start time. A zombie keeps its locks and ports until its last thread has ended.
        let fields = text[nameEnd...].split(separator: " ")
        guard fields.count > 20, fields[1] != "Z" || (Int(fields[18]) ?? 0) > 1 else { return nil }
        return String(fields[20])
    }

    /// The content of a file; empty if it cannot be read.
    private static func text(_ path: String) -> String {
        do throws(FileError) { return try Files.text(path) } catch { return "" }
    }
}
