// The error type of commands, and the helpers that commands share: output, paths, exec and the check for root.
import System
import API
import Glibc

/// An error with a message for the user. The command prints it and exits with 1.
struct CommandFailure: Error, CustomStringConvertible {
    var description: String
    init(_ description: String) { self.description = description }
}

func currentDirectory() -> String {
    guard let path = getcwd(nil, 0) else { return "" }
    defer { free(path) }
    return String(cString: path)
}

func processEnvironment() -> [String: String] {
    var variables: [String: String] = [:]
    var next = environ
    while let entry = next.pointee {
        let parts = String(cString: entry).split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
        if parts.count == 2 { variables[String(parts[0])] = String(parts[1]) }
        next += 1
    }
    return variables
}

/// The path of this executable.
func executablePath() -> String {
    var buffer = [CChar](repeating: 0, count: 4096)
    let count = readlink("/proc/self/exe", &buffer, buffer.count - 1)
    return count > 0 ? String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self) : "tern"
}

/// Writes a line to standard error.
func printError(_ text: String) { write(text, to: STDERR_FILENO) }

/// Writes a line to standard output, unbuffered.
func printLine(_ text: String) { write(text, to: STDOUT_FILENO) }

private func escapingCells(_ line: Substring) -> String {
    line.split(byte: "\t", omittingEmptySubsequences: false).map { String($0).escapingControls }.joined(separator: "\t")
}

private func write(_ text: String, to descriptor: Int32) {
    // Names and messages of users must not command the operator's terminal.
    let lines: [Substring] = text.split(byte: "\n", omittingEmptySubsequences: false)
    let shown: String = isatty(descriptor) == 1 ? lines.map(escapingCells).joined(separator: "\n") : text
    let bytes = Array((shown + "\n").utf8)
    var written = 0
    while written < bytes.count {
        let count = bytes[written...].withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
        if count < 0 && errno == EINTR { continue }
        if count <= 0 { return }
        written += count
    }
}

/// Replaces this process with another program, and returns only on failure. It unblocks all signals first: the Swift
/// runtime's threads block them, and the new program would inherit that and ignore SIGTERM and Ctrl-C.
func replaceProcess(with arguments: [String]) -> CommandFailure {
    var emptySet = sigset_t()
    sigemptyset(&emptySet)
    pthread_sigmask(SIG_SETMASK, &emptySet, nil)
    var argv: [UnsafeMutablePointer<CChar>?] = arguments.map { strdup($0) } + [nil]
    execvp(arguments[0], &argv)
    return CommandFailure("\(arguments[0]): \(String(cString: strerror(errno)))")
}

/// Throws unless the process runs as root. `reason` completes the message: "root is needed <reason>".
func requireRoot(_ reason: String) throws {
    guard geteuid() == 0 else { throw CommandFailure("root is needed \(reason): run this with sudo") }
}
