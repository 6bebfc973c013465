// `tern version`. Scripts read the version as the second word of its line, or from `tern --version`.
import API
import ArgumentParser
import Program

struct VersionCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version, the commit, the commit's date and the kind of build.")
    @Flag(help: "Print only the version of this build's package.") var package = false
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text

    func report() -> CommandReport {
        let build = ProgramBuild.current
        let packageVersion = ProgramBuild.version.dropFirst() + (build?.packageSuffix ?? "")
        let line = "tern \(ProgramBuild.version)\(build.map { " (\($0.summary))" } ?? "") [\(ProgramBuild.kind) build]"
        return CommandReport(
            package ? String(packageVersion) : line,
            [
                "version": .string(ProgramBuild.version), "package": .string(String(packageVersion)),
                "commit": JSON(orNull: build?.shortCommit), "build": .string(ProgramBuild.kind.rawValue)
            ])
    }
}
