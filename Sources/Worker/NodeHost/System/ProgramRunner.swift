// The interface through which the kubelet runs external programs, such as mount helpers and credential plugins. This
// module starts no process itself; the worker supplies the implementation.
import Pods

package struct ProgramRunner: Sendable {
    package struct Call: Sendable, Equatable {
        /// The program, followed by its arguments.
        package var arguments: [String]
        /// The program's standard input.
        package var input: [UInt8]
        /// Variables in addition to the worker's own.
        package var environment: [String: String]
        /// The timeout.
        package var seconds: Int

        package init(
            _ arguments: [String], input: [UInt8] = [], environment: [String: String] = [:], seconds: Int = 60
        ) {
            self.arguments = arguments
            self.input = input
            self.environment = environment
            self.seconds = seconds
        }
    }

    package struct Outcome: Sendable, Equatable {
        /// The exit status. `output` and `errors` are the standard output and the standard error.
        package var status: Int32
        package var output: [UInt8]
        package var errors: String
        package init(status: Int32, output: [UInt8] = [], errors: String = "") {
            (self.status, self.output, self.errors) = (status, output, errors)
        }
    }

    /// Runs a program to completion, on a thread that may block.
    package var run: @Sendable (Call) async throws -> Outcome

    package init(run: @escaping @Sendable (Call) async throws -> Outcome) { self.run = run }

    /// The default runner, with which every call fails.
    package static let none = ProgramRunner { call in
        throw ConfigurationError("this kubelet cannot run external programs: \(call.arguments.first ?? "")")
    }
}
