// `tern version`. Scripts read the version as the second word of its line, or from `tern --version`.
import API
import ArgumentParser

struct VersionCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "version", abstract: "Print the version, the commit, the commit's date and the kind of build.")
    @Flag(help: "Print only the version of this build's package.") var package = false

    func run() {
        let build = ProgramBuild.current
        guard !package else { return printLine(ProgramBuild.version.dropFirst() + (build?.packageSuffix ?? "")) }
        let commit = build.map { " (\($0.summary))" } ?? ""
        printLine("tern \(ProgramBuild.version)\(commit) [\(ProgramBuild.kind) build]")
    }
}
