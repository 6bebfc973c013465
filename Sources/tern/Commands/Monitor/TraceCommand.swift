// `tern trace pod`: shows the steps of a pod's creation with their times, and why the pod is stuck. A master assembles
// the trace; this command prints it.
import Admin
import ArgumentParser
import Program

struct TraceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "trace", abstract: "Show step by step what the cluster did, and how long it took.",
        subcommands: [Pod.self])

    struct Pod: ReportingCommand {
        static let configuration = CommandConfiguration(
            commandName: "pod",
            abstract: "Show the steps of a pod's creation: client, API server, store, scheduler, kubelet.",
            discussion: """
                AFTER counts from the first step. A time with ~ is known to the second only: it comes from the pod or \
                its events. When the pod is stuck, the last lines name the cause and a command that helps.
                """)
        @Argument(help: "The pod's name.") var name: String
        @Option(name: [.short, .long], help: "Its namespace. [default: the one of the context]")
        var namespace: String?
        @Option(name: .output, help: .form) var form: CommandReport.Form = .text
        @OptionGroup(title: ClusterOptions.title) var cluster: KubeconfigOptions

        func report() async throws -> CommandReport {
            try await cluster.target().trace(pod: name, namespace: namespace)
        }
    }
}
