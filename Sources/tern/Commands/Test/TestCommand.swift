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
        commandName: "run", abstract: "Run a command on a new cluster, first without faults and then under each fault.",
        discussion: """
            Exits with 1 if your test failed, and with 2 if Tern did. A fault is NAME[@PLACE][:LENGTH], where the place \
            is a role or a host, or for the API the number of a write: kill@leader:15s, crash@3.

            \(TimedFaultCommand.list)
            """)
    private static let nodeCounts: ClosedRange<Int> = 0...100
    private static let replicaCounts: ClosedRange<Int> = 1...5
    private static let jobCounts: ClosedRange<Int> = 1...64
    private static let budgetDefault: TimeLength = TimeLength(seconds: 180)

    @Option(help: "The number of masters, from 1 to 7. [default: 3, and 1 under a fault of the API]")
    var masters: Int?
    @Option(help: "The number of simulated nodes, up to 100.")
    var nodes: Int = 0
    @Option(help: "The faults to inject: all, none, or a comma-separated list; repeatable. [default: all]")
    var faults: [String] = []
    @Option(
        help: """
            How long to keep starting test rounds, which inject each fault at each write in turn. [default: 3m with \
            --faults all]
            """)
    var budget: TimeLength?
    @Option(help: "How many rounds run at a time, up to 64. [default: 12 for each core with a budget, and otherwise 1]")
    var jobs: Int?
    @Option(help: "The seed that selects when and on which hosts faults are injected. [default: random]")
    var seed: UInt64?
    @Option(
        name: .customLong("run"),
        help: """
            A shell command that runs your operator. The faults then affect only the operator, not the test command.
            """)
    var operatorScripts: [String] = []
    @Option(help: "How many processes of --run to start, up to 5.")
    var replicas: Int = 1
    @Option(help: "NAMESPACE/NAME of the ServiceAccount whose rights the operator has. [default: an administrator's]")
    var serviceAccount: String?
    @Option(help: "A shell command that runs before the operator starts, to create CRDs and roles; repeatable.")
    var setup: [String] = []
    @Option(help: "A shell command that must succeed within --settle at the end of each round; repeatable.")
    var check: [String] = []
    @Option(
        help: """
            A RESOURCE, RESOURCE:FIELD or @INVARIANT to leave unchecked; repeatable. Failure reports name the value to \
            use.
            """)
    var ignore: [String] = []
    @Option(help: "How long the operator may take to converge after the command and the fault have ended.")
    var settle: TimeLength = TimeLength(seconds: 90)
    @Option(help: "How long the command may take in one round.")
    var timeout: TimeLength = TimeLength(seconds: 600)
    @Option(help: "Write the rounds to this file as JUnit XML.")
    var junit: String?
    @Option(help: "Write a report to this file as one HTML page.")
    var report: String?
    @Flag(help: "End the search at the first failed round, and keep its cluster and operator running until Ctrl-C.")
    var keep: Bool = false
    @Argument(parsing: .postTerminator, help: "After --: the command, which finds the cluster in KUBECONFIG.")
    var command: [String] = []

    private var masterCount: Int { masters ?? 3 }

    private func checkFlags() throws {
        guard !command.isEmpty else { throw CommandFailure("name a command after --, as in: tern test -- make e2e") }
        guard ClusterShape.masterCounts.contains(masterCount), Self.nodeCounts.contains(nodes) else {
            throw CommandFailure("--masters is from 1 to 7, and --nodes from 0 to \(Self.nodeCounts.upperBound)")
        }
        guard Self.replicaCounts.contains(replicas), Self.jobCounts.contains(jobs ?? 1) else {
            throw CommandFailure(
                "--replicas is from 1 to \(Self.replicaCounts.upperBound), and --jobs from 1 to \(Self.jobCounts.upperBound)"
            )
        }
        guard [settle, timeout, budget ?? Self.budgetDefault].allSatisfy({ $0.milliseconds > 0 }) else {
            throw CommandFailure("--settle, --timeout and --budget must be above 0")
        }
        guard operatorScripts.count <= 1 else {
            throw CommandFailure("--run can be given once; start several programs as in --run 'one & other'")
        }
        guard replicas == 1 || !operatorScripts.isEmpty else { throw CommandFailure("--replicas needs --run") }
        for path in [junit, report].compactMap(\.self) { try requireWritable(path) }
    }

    private func settings() throws -> TestSettings {
        try checkFlags()
        let targets = FaultTargets(masters: masterCount, workers: nodes, hasOperator: !operatorScripts.isEmpty)
        let list = faults.isEmpty ? "all" : faults.joined(separator: ",")
        let plan = try TestPlan(list, seed: seed ?? .random(in: 1...999_999), targets: targets)
        var settings = TestSettings(plan: plan, command: command, exemptions: try Exemptions(ignore))
        (settings.operatorScript, settings.replicas) = (operatorScripts.first, replicas)
        (settings.setupScripts, settings.checkScripts) = (setup, check)
        settings.account = try serviceAccount.map { try TestAccount($0) }
        settings.environment = processEnvironment()
        settings.settleMilliseconds = Int(settle.milliseconds)
        settings.commandMilliseconds = Int(timeout.milliseconds)
        settings.budgetMilliseconds = (budget ?? (plan.isDefault ? Self.budgetDefault : nil)).map {
            Int($0.milliseconds)
        }
        (settings.jobs, settings.alwaysHasAllMasters, settings.keepsFailedCluster) = (jobs, masters != nil, keep)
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
        let run = try TestRun(
            settings, arguments: Array(CommandLine.arguments.dropFirst(2)), in: directory,
            masters: try FaultableCluster(masters: masterCount, in: directory), tell: { printError($0) },
            save: { [junit, report] result in
                if let junit { try Files.writeInPlace(Array(result.junit.utf8), to: junit) }
                if let report { try Files.writeInPlace(Array(result.html.utf8), to: report) }
            })
        return try await run.run()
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
