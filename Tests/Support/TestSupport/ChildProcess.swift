// Programs as users start them, each in a process of its own beside the tests.
import Glibc

/// A program that a test has started in a folder, which also gets its output. It ends with this object at the latest,
/// also after a failed test.
package final class ChildProcess {
    private let logPath: String
    private let process: String
    private var hasEnded = false

    /// `command`: one command, after its variables. Output is appended to the log.
    package init(_ command: String, in folder: String, log: String = "log") {
        logPath = "\(folder)/\(log)"
        process = Shell.run("cd \(folder); \(command) >> \(log) 2>&1 & echo $!").filter(\.isNumber)
    }

    deinit { end("KILL") }

    package var log: String { Shell.run("tail -n 200 \(logPath)") }

    /// Whether the process has ended, also by itself.
    package var isGone: Bool { process.isEmpty || !Shell.run("\(Shell.isAlive(process)) && echo on").hasPrefix("on") }

    /// For signals after which the process lives on.
    package func signal(_ signal: String) { if !process.isEmpty { _ = Shell.run("kill -\(signal) \(process)") } }

    /// Returns once the process has ended.
    package func end(_ signal: String = "TERM") {
        guard !hasEnded, !process.isEmpty else { return }
        hasEnded = true
        Shell.end(process, signal)
    }
}

/// The program of this build, `tern`.
package enum TernProgram {
    /// The program beside the test bundle; nil if it was not built. Tests that run from a copy of the bundle find it in
    /// the folder that the variable `TERN_TEST_BUILD` names.
    package static let path: String? = {
        if let build = getenv("TERN_TEST_BUILD").map({ String(cString: $0) }), access("\(build)/tern", X_OK) == 0 {
            return "\(build)/tern"
        }
        let arguments = CommandLine.arguments
        let bundle = arguments.firstIndex(of: "--test-bundle-path").flatMap {
            arguments.indices.contains($0 + 1) ? arguments[$0 + 1] : nil
        }
        var buffer = [CChar](repeating: 0, count: 4096)
        let count = readlink("/proc/self/exe", &buffer, buffer.count - 1)
        let own = count > 0 ? String(decoding: buffer[..<count].map { UInt8(bitPattern: $0) }, as: UTF8.self) : nil
        for path in [bundle, own, arguments.first].compactMap(\.self) {
            var folder = path
            while let slash = folder.lastIndex(of: "/") {
                folder = String(folder[..<slash])
                let isBeside = access("\(folder)/ternPackageTests.xctest", F_OK) == 0
                if isBeside, access("\(folder)/tern", X_OK) == 0 { return "\(folder)/tern" }
            }
        }
        return nil
    }()

    /// For commands; without a build the command does not exist.
    package static var command: String { path ?? "tern" }

    /// Whether the program is built from the current sources: an older build fails the check. `words`: a part of its
    /// help for the command.
    package static func knows(_ words: String, of command: String) -> Bool {
        path.map { Shell.run("\($0) \(command) --help").contains(words) } ?? false
    }
}
