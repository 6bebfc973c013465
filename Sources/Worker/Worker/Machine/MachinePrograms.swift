// Runs external programs for the kubelet, on threads that may block.
import NodeHost

extension ProgramRunner {
    package static let ofThisMachine = ProgramRunner { call in
        try await TimedFileOperation.run("run", call.arguments[0], seconds: Int64(call.seconds) + 5) {
            let (status, output, errors) = try Subprocess.converse(
                call.arguments, input: call.input, variables: call.environment, timeoutSeconds: call.seconds)
            return Outcome(status: status, output: output, errors: errors)
        }
    }
}
