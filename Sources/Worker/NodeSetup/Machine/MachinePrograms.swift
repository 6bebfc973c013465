// Runs external programs for the kubelet, on threads that may block.
import NodeHost
import System

extension ProgramRunner {
    /// The runner that starts real processes, as opposed to the fakes in tests.
    package static let ofThisMachine = ProgramRunner { call in
        // The thread gets 5 s more than the program, so that the program's own timeout normally fires first.
        // `TimedFileOperation` runs the closure on a new thread; its first two arguments name the operation in errors.
        try await TimedFileOperation.run(
            "run", call.arguments[0], scope: call.arguments.joined(separator: " "), seconds: Int64(call.seconds) + 5
        ) {
            let (status, output, errors) = try Subprocess.runWithInput(
                call.arguments, input: call.input, variables: call.environment, timeoutSeconds: call.seconds,
                isDetached: true)
            return Outcome(status: status, output: output, errors: errors)
        }
    }
}
