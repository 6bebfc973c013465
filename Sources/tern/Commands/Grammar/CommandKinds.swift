// The kinds of commands. Every command is of at least one, and Tests/CommandsTests holds each to the rules of its kinds.
import ArgumentParser
import Daemons
import Program

/// A command whose result a script may want to read. It has `-o json`.
protocol ReportingCommand: AsyncParsableCommand {
    var form: CommandReport.Form { get }

    func report() async throws -> CommandReport
}

extension ReportingCommand {
    func run() async throws { try await showReport() }

    /// With `-o json`, the lines of the steps go to standard error, so that standard output has one document.
    func showReport() async throws {
        if form == .json { Terminal.reserveOutput() }
        try await report().show(as: form)
    }
}

/// A command that destroys something, or does what cannot be taken back. It has `--dry-run` and `--yes`.
protocol DestroyingCommand: AsyncParsableCommand {
    var consent: ConsentOptions { get }
}

/// A command that changes something without a loss, and whose exit code is its whole result.
protocol ActingCommand: ParsableCommand {}

/// A command that serves until it is stopped, or runs another program.
protocol ServingCommand: ParsableCommand {}

/// A command that hands the flags after `--` to a service.
protocol PassesFlags: ParsableCommand {
    /// The command that has these flags.
    static var passedFlags: String { get }
}

extension MasterCommand: ServingCommand {}
extension WorkerCommand: ServingCommand {}
extension KVCommand: ServingCommand {}
extension AddressCommand: ServingCommand {}
extension GuardCommand: ServingCommand {}
extension CanaryCommand: ServingCommand {}
extension EnvtestCommand: ServingCommand {}
extension GatewayCommand: ServingCommand {}
extension NodeProxyCommand: ServingCommand {}
extension RebootOrderCommand: ServingCommand {}
