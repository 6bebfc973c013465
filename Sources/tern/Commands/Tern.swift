// The tree of all commands, and the run of one command line: aliases, parsing, the command, and its exit code.
import API
import ArgumentParser
import Daemons
import Glibc
import NetConnections
import NetPKI
import Program
import System

package struct Tern: AsyncParsableCommand {
    package static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "tern", abstract: "A Kubernetes-compatible cluster whose control plane is replicated by Raft.",
        version: ProgramBuild.version,
        subcommands: [
            VersionCommand.self, AddressCommand.self, GuardCommand.self, CanaryCommand.self, EnvtestCommand.self,
            GatewayCommand.self, NodeProxyCommand.self, RebootOrderCommand.self
        ],
        groupedSubcommands: Overview.uses.map { CommandGroup(name: $0.title, subcommands: $0.rows.flatMap(\.commands)) }
    )

    package init() {}

    package static func execute(_ typed: [String]) async -> Never {
        if [[], ["--help"], ["-h"], ["help"]].contains(typed) {
            printLine(Overview.text)
            Glibc.exit(ExitStatus.success.rawValue)
        }
        let line = CommandWords(typed)
        do {
            try line.requireKnownCommand()
            try line.requireValues()
            if line.words.first == WorkerCommand.configuration.commandName { try KubeletName.take() }
            for flag in line.overriddenOptions {
                printError("warning: \(flag) is given more than once, and only its last value counts")
            }
            var command = try await parse(try ServiceStart.arguments(line.words), line)
            if var asynchronous = command as? any AsyncParsableCommand {
                try await asynchronous.run()
            } else {
                try command.run()
            }
            try Terminal.requireWrittenOutput()
            Glibc.exit(ExitStatus.success.rawValue)
        } catch { end(with: error, line) }
    }

    private static func parse(_ words: [String], _ line: CommandWords) async throws -> any ParsableCommand {
        do { return try await asyncParseAsRoot(words) } catch {
            guard let advice = line.advice(on: message(for: error)) else { exit(withError: error) }
            throw CommandFailure.usage(advice)
        }
    }

    private static func end(with error: any Error, _ line: CommandWords) -> Never {
        if let ending = error as? CommandEnd {
            do { try Terminal.requireWrittenOutput() } catch { end(with: error, line) }
            Glibc.exit(ending.status.rawValue)
        }
        // ArgumentParser asks for a help text by throwing.
        if exitCode(for: error) == .success { exit(withError: error) }
        let failure = CommandFailure(explaining: error, mayUseSudo: line.command != MasterCommand.self)
        printError("Error: \(failure)")
        if failure.status == .usage { printError("  See '\(line.title) --help' for more information.") }
        Glibc.exit(failure.status.rawValue)
    }
}

extension CommandFailure {
    /// Any error in words, with the next step where its kind tells one. A master has a user of its own, so it may not
    /// use sudo.
    init(explaining error: any Error, mayUseSudo: Bool) {
        var code = (error as? FileError)?.code
        if case .file(_, let number)? = error as? PKIError { code = number }
        if let words = "\(error)".withTLSInWords {
            self.init(words)
            return
        }
        switch error {
        case let refusal as StatusError where refusal.code == 401:
            self.init(
                "the cluster does not accept your token or certificate, which may have expired. 'tern kubeconfig' on a master prints a new kubeconfig"
            )
        case let failure as CommandFailure: self = failure
        case let invalid as ValidationError: self = .usage(invalid.message)
        case is CancellationError: self.init("the command was interrupted")
        case let refusal as StatusError where [503, 504].contains(refusal.code):
            self.init("\(refusal.message)\n'tern doctor' says what is wrong with the cluster.")
        default:
            let needsRoot = code == EACCES && geteuid() != 0 && mayUseSudo
            self.init(connectionTrouble(error) + (needsRoot ? ": run this with sudo" : ""))
        }
    }
}
