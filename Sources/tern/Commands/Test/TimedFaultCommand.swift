// `tern fault`: faults that end by themselves, at a moment that the caller chooses. `tern faults` lists them.
import API
import ArgumentParser
import ChaosCore
import DevCluster
import LocalHosts
import Operations
import Program
import TestCluster

struct TimedFaultCommand: AsyncParsableCommand, ActingCommand {
    static let configuration = CommandConfiguration(
        commandName: "fault", abstract: "Inject a fault and then end it: tern fault kill@leader --for 15s",
        discussion: """
            Inside 'tern test' it acts on that test's cluster, and elsewhere on the development cluster. It prints a \
            line when the fault is injected, and returns when the fault has ended. The fault also ends if this command \
            is killed.

            \(FaultGroup.notation)
            """)

    /// The faults of `tern test`, for its help.
    static var list: String {
        FaultCatalog.entries.filter { $0.places.contains(.test) }.map { "  \($0.name): \($0.summary)" }
            .joined(separator: "\n")
    }

    @Argument(help: "The faults, such as kill@worker+delay@all.")
    var fault: String
    @Option(name: .customLong("for"), help: "The duration of faults that specify none. [default: see 'tern faults']")
    var length: TimeLength?
    @Flag(help: "Inside a test: return as soon as the fault is injected.")
    var noWait: Bool = false

    func run() async throws {
        let milliseconds: Int? = length.map { Int($0.milliseconds) }
        guard let path = environmentVariable(TestDirectory.variable) else {
            guard !noWait else { throw CommandFailure("--no-wait needs 'tern test': here this command ends the fault") }
            return try await DevelopmentFaults(try Layout.current()).run(fault, milliseconds: milliseconds)
        }
        try await DevelopmentFaults.ask(
            try TestDirectory(existing: path), for: fault, milliseconds: milliseconds, waits: !noWait)
    }
}

struct FaultListCommand: ReportingCommand {
    static let configuration = CommandConfiguration(
        commandName: "faults", abstract: "List the faults of 'tern fault', 'tern test' and 'tern drill'.")
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text

    func report() -> CommandReport {
        let sections = FaultCatalog.sections
        let table = TextTable(FaultCatalog.headings, sections.flatMap(\.entries).map(\.cells)).lines
        var (lines, rows) = ([table[0]], table.dropFirst())
        for section in sections {
            lines += ["", section.title] + rows.prefix(section.entries.count)
            rows = rows.dropFirst(section.entries.count)
        }
        return CommandReport(
            lines: lines + ["", FaultCatalog.legend], ["faults": .array(FaultCatalog.entries.map(Self.tree))])
    }

    private static func tree(of entry: FaultCatalog.Entry) -> JSON {
        [
            "name": .string(entry.name), "aliases": JSON(strings: entry.aliases), "effect": .string(entry.summary),
            "roles": JSON(strings: entry.roles.map(\.rawValue)), "places": JSON(strings: entry.places.map(\.rawValue)),
            "milliseconds": .int(Int64(entry.fault.milliseconds))
        ]
    }
}

struct HoldCommand: AsyncParsableCommand, ServingCommand {
    static let configuration = CommandConfiguration(
        commandName: "hold", abstract: "Hold one fault for the command that has started this process.",
        shouldDisplay: false)
    @Argument(help: "The cluster's directory.") var directory: String
    @Argument(help: "The fault and its host.") var fault: String
    @Flag(help: "Only prepare the masters for the faults.") var prepare: Bool = false
    @Option(help: "Decides what the fault chooses itself.") var seed: UInt64 = 0

    func run() async throws {
        try await FaultKeeper(try Layout(baseDirectory: directory)).run(fault, prepares: prepare, seed: seed)
    }
}

struct WireCommand: ServingCommand {
    static let configuration = CommandConfiguration(
        commandName: "wire", abstract: "Carry frames between two network devices, with loss and delay.",
        shouldDisplay: false)
    @Argument(help: "A device.") var one: String
    @Argument(help: "The other device.") var other: String
    @Option(help: "Milliseconds that each frame takes.") var delay: Int = 0
    @Option(help: "Milliseconds by which the delay differs at most.") var jitter: Int = 0
    @Option(help: "Percent of the frames that are lost.") var loss: Int = 0

    func validate() throws {
        guard (0...10_000).contains(delay), (0...delay).contains(jitter), (0...100).contains(loss) else {
            throw ValidationError("delay up to 10000 ms, jitter up to the delay, loss up to 100 %")
        }
    }

    func run() throws { try Wire(delay: delay, jitter: jitter, loss: loss).run(between: one, and: other) }
}
