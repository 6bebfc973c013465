// `chaos`: faults on the running development cluster while clients work, and a verdict on what the clients saw. Run it
// in the clone in which `make up` was run; it acts through the `tern` binary beside it.
import ArgumentParser
import ChaosCore
import Foundation
import System

@main
struct Chaos: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "chaos", abstract: "Fault the running cluster under load, and check what clients saw.",
        discussion: """
            \(FaultGroup.notation) A fault without a length lasts for --calm, or until it has had its effect.
            """)

    @Option(help: "How many faults, unless --minutes or --hours is given.")
    var count = 10
    @Option(help: "Inject faults for so many minutes.")
    var minutes: Double?
    @Option(help: "Inject faults for so many hours.")
    var hours: Double?
    @Option(parsing: .upToNextOption, help: "Faults, in turn; 'all' for every kind on every role in random order.")
    var faults = ["kill"]
    @Option(help: "Decides the order of random faults, and what they choose.")
    var seed: UInt64?
    @Option(help: "Writers at the same time.")
    var writers = 4
    @Option(help: "Milliseconds of load before each fault and after it.")
    var calm = 1500
    @Flag(inversion: .prefixedNo, help: "Run a service with traffic and a deployment that is scaled after each fault.")
    var workload = true
    @Option(
        parsing: .upToNextOption,
        help: "What clients do: registers counters deployments requests jobs leases kubectl rules health, or all.")
    var workloads: [String] = []
    @Option(help: "Seconds within which a scaled deployment must be ready.")
    var scaleSeconds = 30
    @Option(help: "Seconds within which the cluster must be whole after a fault.")
    var healSeconds = 90
    @Option(help: "Write a report to this file, as one HTML page.")
    var report: String?

    func validate() throws {
        let (masters, workers) = try DevelopmentCluster.hosts()
        let plan: FaultPlan
        do {
            plan = try FaultPlan(
                faults.joined(separator: ","), hosts: FaultHosts(masters: masters, workers: workers), seed: 0)
        } catch { throw ValidationError("\(error)") }
        let length = (minutes ?? 0) * 60 + (hours ?? 0) * 3600
        guard count > 0, (1...100).contains(writers), (0...600_000).contains(calm), (0...1e7).contains(length),
            (1...3600).contains(scaleSeconds), (1...3600).contains(healSeconds)
        else { throw ValidationError("a number is out of range") }
        let needsWorkers = try kinds().contains(where: \.needsWorkers) || plan.touchesWorkers
        guard !workers.isEmpty || !needsWorkers else {
            throw ValidationError("this cluster has no workers: name faults of masters, and workloads without pods")
        }
    }

    private func kinds() throws -> [WorkloadKind] {
        if workloads == ["all"] { return WorkloadKind.allCases }
        if workloads.isEmpty { return workload ? [.registers, .deployments, .requests] : [.registers] }
        return try workloads.map { name in
            guard let kind = WorkloadKind(rawValue: name) else { throw ValidationError("no such workload: \(name)") }
            return kind
        }
    }

    func run() async throws {
        StopRequest.listen()
        let seed = seed ?? UInt64.random(in: 1...999_999)
        let cluster = try DevelopmentCluster()
        let settings = RunSettings(
            seed: seed, faults: faults.joined(separator: ","), count: minutes == nil && hours == nil ? count : nil,
            milliseconds: Int(((minutes ?? 0) * 60 + (hours ?? 0) * 3600) * 1000), calm: calm, writers: writers,
            scaleSeconds: scaleSeconds, healSeconds: healSeconds, workloads: try kinds(), command: command(seed))
        let record = try await ChaosRun(cluster, settings).run()
        for check in record.checks { show(check, record.strikes) }
        for effect in record.effects where record.strikes.count > 1 {
            say("\(effect.fault): ms without a write: \(effect.gaps.text("without any write"))")
            if effect.scaled.count > 0 {
                say("\(effect.fault): ms until a scaled deployment was ready: \(effect.scaled.text("not in time"))")
            }
        }
        if let report {
            let path = report.hasPrefix("/") ? report : "\(cluster.folder)/\(report)"
            try Files.write(ReportPage(record).html, to: path)
            say("report: \(path)")
        }
        say("\(record.passed) passed, \(record.failed) failed")
        if record.failed > 0 { throw ExitCode(1) }
    }

    /// The command that repeats this run.
    private func command(_ seed: UInt64) -> String {
        let given = CommandLine.arguments.dropFirst().joined(separator: " ")
        return "chaos \(given)" + (self.seed == nil ? " --seed \(seed)" : "")
    }

    private func show(_ check: Check, _ strikes: [Strike]) {
        say("\(check.hasPassed ? "passed" : "FAILED") \(check.name): \(check.summary)")
        for finding in check.findings.kept.prefix(10) {
            say("  \(finding.object): \(finding.text); \(seconds(finding.at)) s, \(strikes.blame(finding.at))")
        }
        if check.findings.count > 10 { say("  and \(check.findings.count - 10) more") }
    }
}

/// Prints a line at once, also into a pipe.
func say(_ text: String) {
    print(text)
    fflush(nil)
}
