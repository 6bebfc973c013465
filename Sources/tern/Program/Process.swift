// The process of a command: its directory, environment, program and user.
import Glibc
import System

package func currentDirectory() -> String {
    guard let path = getcwd(nil, 0) else { return "" }
    defer { free(path) }
    return String(cString: path)
}

package func processEnvironment() -> [String: String] {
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
package func executablePath() -> String { Files.readLink("/proc/self/exe") ?? "tern" }

/// Replaces this process with another program, and returns only on failure. It unblocks all signals first: the Swift
/// runtime's threads block them, and the new program would inherit that and ignore SIGTERM and Ctrl-C.
/// With `name`, the new program gets that as its first argument instead of its path.
package func replaceProcess(with arguments: [String], named name: String? = nil) -> CommandFailure {
    var emptySet = sigset_t()
    sigemptyset(&emptySet)
    pthread_sigmask(SIG_SETMASK, &emptySet, nil)
    var argv: [UnsafeMutablePointer<CChar>?] =
        ([name ?? arguments[0]] + arguments.dropFirst()).map { strdup($0) } + [nil]
    execvp(arguments[0], &argv)
    return CommandFailure("\(arguments[0]): \(String(cString: strerror(errno)))")
}

/// Throws unless the process runs as root. `reason` completes the message: "root is needed <reason>".
package func requireRoot(_ reason: String) throws {
    guard geteuid() == 0 else { throw CommandFailure("root is needed \(reason): run this with sudo") }
}

package func environmentVariable(_ name: String) -> String? { getenv(name).map { String(cString: $0) } }

extension Result {
    /// The value, or nil on any failure. Use it where a failure just means that something is absent.
    package var success: Success? { if case .success(let value) = self { value } else { nil } }
}
