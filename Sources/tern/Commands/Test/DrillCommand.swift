// `tern drill`: fail-over tests on a running cluster.
import API
import Admin
import ArgumentParser
import ChaosCore
import Drill
import Machine
import NodeSetup
import Program
import System

struct DrillCommand: ReportingCommand, DestroyingCommand {
    static let configuration: CommandConfiguration = CommandConfiguration(
        commandName: "drill", abstract: "Test that this cluster and your application survive faults.",
        discussion: """
            Run it on a master. While test clients work, it moves leadership, restarts each master, and kills, freezes \
            and cuts off the leader. It also freezes the master that holds the virtual IP. Each fault ends by a timer \
            on its machine. Exits with 1 unless all passed.

            With --faults it injects those faults instead. \(FaultGroup.notation)
            """)

    @Option(help: "The faults to inject instead of the standard steps, such as kill@each-worker,pause@leader:10s.")
    var faults: String?
    @Option(
        name: .customLong("repeat"),
        help: "How many times to run all steps. A role such as 'worker' selects the next host each time.")
    var repeats: Int = 1
    @Option(help: "Also take this worker's machine off the network for 12 s; may be repeated.")
    var worker: [String] = []
    @Option(
        help: """
            How long the leader is frozen or cut off. With --faults, the duration of faults that specify none. \
            [default: 5s, or each fault's own default]
            """)
    var faultTime: TimeLength?
    @Option(help: "A step fails if writes pause for longer than this.") var pauseMax: TimeLength = TimeLength(
        seconds: 4)
    @Option(help: "The test pods' image. Every worker must have it, but its contents do not matter.")
    var image: String = PauseImage.reference
    @Option(help: "A URL of your application, which must answer GET with a status below 400; may be repeated.")
    var url: [String] = []
    @Option(help: "A shell command that exits with 0 while your application works; may be repeated.")
    var check: [String] = []
    @Option(help: "An attempt of --url or --check fails after this time, in whole seconds.")
    var checkTimeout: TimeLength = TimeLength(seconds: 2)
    @Option(help: "How long a --url or --check may fail under one fault.")
    var outageMax: TimeLength = TimeLength(seconds: 4)
    @Option(help: "Write the results as JUnit XML to this file.") var junit: String?
    @Option(name: .customLong("report"), help: "Write an HTML report with the timeline to this file.") var page: String?
    @OptionGroup var consent: ConsentOptions
    @Option(name: .output, help: .form) var form: CommandReport.Form = .text
    @OptionGroup(title: ClusterOptions.title) var cluster: ClusterOptions

    func validate() throws {
        let secondsMax: Int = faults == nil ? MachineControl.secondsMax : TimedFault.lengths.upperBound / 1000
        guard (1...secondsMax).contains(faultTime?.seconds ?? 1), pauseMax.milliseconds > 0 else {
            throw ValidationError("--fault-time is from 1s to \(secondsMax)s, and --pause-max above 0")
        }
        guard DrillPlan.Wishes.repeatCounts.contains(repeats) else {
            throw ValidationError("--repeat is from 1 to \(DrillPlan.Wishes.repeatCounts.upperBound)")
        }
        guard (1...ApplicationProbe.timeoutSecondsMax).contains(checkTimeout.seconds), outageMax.milliseconds >= 0
        else {
            throw ValidationError(
                "--check-timeout is from 1s to \(ApplicationProbe.timeoutSecondsMax)s, and --outage-max at least 0")
        }
        do { _ = try probes() } catch { throw ValidationError("\(error)") }
    }

    private func probes() throws -> [ApplicationProbe] {
        try url.map { try ApplicationProbe(url: $0, timeoutSeconds: checkTimeout.seconds) }
            + check.map { try ApplicationProbe(command: $0, timeoutSeconds: checkTimeout.seconds) }
    }

    func report() async throws -> CommandReport {
        let result: DrillReport
        do { result = try await drill() } catch let end as CommandEnd { throw end } catch {
            if form == .json { Terminal.printDocument(DrillReport.tree(refusal: "\(error)").text) }
            if let junit { try Files.writeInPlace(Array(DrillReport.junit(refusal: "\(error)").utf8), to: junit) }
            throw error
        }
        if let page { try Files.writeInPlace(Array(result.html.utf8), to: page) }
        if let junit { try Files.writeInPlace(Array(result.junit.utf8), to: junit) }
        return CommandReport(result.text, result.tree, status: result.hasPassed ? .success : .failure)
    }

    private func drill() async throws -> DrillReport {
        for path in [page, junit].compactMap(\.self) { try requireWritable(path) }
        // If this drill is killed, the result of an earlier one must not pass for its own.
        if let junit, !consent.dryRun { try Files.writeInPlace(Array(DrillReport.unfinished.junit.utf8), to: junit) }
        var drill = ClusterDrill(image: image)
        drill.onBegin = { [page] in
            if let page { try Files.writeInPlace(Array(DrillReport.unfinished.html.utf8), to: page) }
        }
        (drill.wishes.faults, drill.wishes.repeats, drill.wishes.workers) = (faults, repeats, worker)
        drill.wishes.milliseconds = faultTime.map { Int($0.milliseconds) }
        (drill.probes, drill.printsSteps) = (try probes(), form == .text)
        (drill.pauseMillisecondsMax, drill.outageMillisecondsMax) = (
            Int(pauseMax.milliseconds), Int(outageMax.milliseconds)
        )
        return try await drill.run(on: try cluster.target(changes: true), consent: consent.value)
    }
}
