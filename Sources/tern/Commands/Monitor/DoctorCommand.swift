// `tern doctor`: the problems of this machine and its cluster, each with the command that solves it.
import Admin
import ArgumentParser
import Program

struct DoctorCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "doctor",
        abstract: "Say what is wrong with this machine and its cluster, and which command fixes it.",
        discussion: """
            Exits with 1 when something is wrong. On a master it checks the machine and the whole cluster, on a worker \
            the machine, and with a kubeconfig what the API shows. A single master and the lack of offsite backups \
            make the health status 'at risk', but do not change the exit status.
            """)
    @Flag(help: "Show only what is wrong.") var quiet = false
    @Flag(help: "Also predict the impact of losing each machine. No fault is injected.") var whatIf = false
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: "Acceptance") var acceptance: AcceptArguments
    @OptionGroup(title: ClusterOptions.title) var cluster: APIOptions

    func validate() throws {
        guard acceptance.change == nil || !whatIf else {
            throw ValidationError("--what-if needs a run of the checks, without --accept, --unaccept and --accepted")
        }
    }

    func report() async throws -> CommandReport {
        if let change = acceptance.change {
            var report = try await change.run(try cluster.target(changes: !acceptance.accepted))
            if quiet, !acceptance.accepted { report.text = "" }
            return report
        }
        var doctor = try Doctor(cluster.request(changes: false))
        (doctor.isQuiet, doctor.advisesOnLosses, doctor.printsLines) = (quiet, whatIf, form == .text)
        return try await doctor.run()
    }
}
