// `tern test`: a user's program under faults, on clusters that last only as long as the command.
import ArgumentParser
import ChaosCore
import DevCluster
import Glibc
import LocalHosts
import Program
import System
import TestCluster

struct TestCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "test", abstract: "Test your operator or application under faults, without root.",
        usage: "tern test [<options>] -- <command> ...\ntern test <subcommand>",
        discussion: "'tern test run --help' lists the options and the faults.",
        subcommands: [
            TestRunCommand.self, TestAssetsCommand.self,
            TestSweepCommand.self
        ], defaultSubcommand: TestRunCommand.self)
}

struct TestRunCommand: AsyncParsableCommand, ServingCommand {
    static let configuration = CommandConfiguration(
        commandName: "run", abstract: "Run a command on a new cluster, first without faults and then once for each.",
        discussion: """
            Exits with 1 if your test failed, and with 2 if Tern did. A fault is NAME[@PLACE][:LENGTH], where the place \
            is a role or a host, or for the API the number of a write: kill@leader:15s, crash@3.

            \(TimedFaultCommand.list)
            """)
    private static let nodeCounts: ClosedRange<Int> = 0...100

    @Option(help: "The number of masters, from 1 to 7.")
    var masters: Int = 3
    @Option(help: "The number of simulated nodes, up to 100.")
    var nodes: Int = 0
    @Option(help: "all, none, or faults with commas between them. In a list, 'crash' tries every write in turn.")
    var faults: String = "all"
    @Option(help: "Chooses the writes at which faults begin, and their hosts. [default: random]")
    var seed: UInt64?
    @Option(name: .customLong("run"), help: "A shell command that runs your operator. Only it meets the faults then.")
    var operatorScript: String?
    @Option(help: "A shell command that must succeed at the end of each round; it is repeated until --settle.")
    var check: String?
    @Option(help: "A RESOURCE or RESOURCE:FIELD that the verdicts pass over; repeatable.")
    var ignore: [String] = []
    @Option(help: "How long the operator may take after the command and the fault have ended.")
    var settle: TimeLength = TimeLength(seconds: 90)
    @Option(help: "How long the command may take in one round.")
    var timeout: TimeLength = TimeLength(seconds: 600)
    @Option(help: "Write the rounds to this file as JUnit XML.")
    var junit: String?
    @Option(help: "Write a report to this file as one HTML page.")
    var report: String?
    @Argument(parsing: .postTerminator, help: "After --: the command, which finds the cluster in KUBECONFIG.")
    var command: [String] = []

    private func settings() throws -> TestSettings {
        guard !command.isEmpty else { throw CommandFailure("name a command after --, as in: tern test -- make e2e") }
        guard ClusterShape.masterCounts.contains(masters), Self.nodeCounts.contains(nodes) else {
            throw CommandFailure("--masters is from 1 to 7, and --nodes from 0 to \(Self.nodeCounts.upperBound)")
        }
        guard settle.milliseconds > 0, timeout.milliseconds > 0 else {
            throw CommandFailure("--settle and --timeout must be above 0")
        }
        for path in [junit, report].compactMap(\.self) { try requireWritable(path) }
        let targets = FaultTargets(masters: masters, workers: nodes, .test(hasOperator: operatorScript != nil))
        let plan = try TestPlan(faults, seed: seed ?? .random(in: 1...999_999), targets: targets)
        var settings = TestSettings(plan: plan, command: command, exemptions: try Exemptions(ignore))
        (settings.operatorScript, settings.checkScript) = (operatorScript, check)
        settings.environment = processEnvironment()
        settings.settleMilliseconds = Int(settle.milliseconds)
        settings.commandMilliseconds = Int(timeout.milliseconds)
        return settings
    }

    func run() async throws {
        let settings: TestSettings
        do { settings = try self.settings() } catch { throw ValidationError("\(error)") }
        var ending = TestReport.Ending.ternFailed
        do { ending = try await Signals.cancelling { try await test(settings) } } catch is CancellationError {
            throw CommandEnd(.interrupted)
        } catch { printError("tern test: Tern failed: \(error)") }
        if ending != .passed { throw CommandEnd(ending == .ternFailed ? .ternFailed : .failure) }
    }

    private func test(_ settings: TestSettings) async throws -> TestReport.Ending {
        let parent = getenv("TMPDIR").map { String(cString: $0) } ?? ""
        let directory = try TestDirectory(in: parent.isEmpty ? "/tmp" : parent, program: executablePath())
        defer { do { try directory.remove() } catch { printError("tern test: \(error)") } }
        let cluster = try FaultableCluster(masters: masters, in: directory)
        var run = try TestRun(settings, in: directory, masters: cluster) { printError($0) }
        run.keep = { [junit, report] result in
            if let junit { try Files.writeInPlace(Array(result.junit.utf8), to: junit) }
            if let report { try Files.writeInPlace(Array(result.html.utf8), to: report) }
        }
        let result = try await run.run(arguments: Array(CommandLine.arguments.dropFirst(2)))
        printError(result.headline)
        try run.keep(result)
        return result.ending
    }
}

struct TestSweepCommand: ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "sweep", abstract: "Remove the processes and files of a test that was killed.",
        shouldDisplay: false)
    @Argument(help: "The test's directory.")
    var directory: String

    func run() throws { try TestDirectory(existing: directory).remove() }
}
