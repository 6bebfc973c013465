// `tern fault`: one fault that ends by itself, at a moment that the caller chooses.
import ArgumentParser
import ChaosCore
import Glibc
import TestCluster

struct TimedFaultCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "fault", abstract: "Strike with a fault and heal it: tern fault kill@leader --for 15s",
        discussion: """
            Inside 'tern test' it acts on that test's cluster, and elsewhere on the development cluster. It prints a \
            line when the fault acts, and returns when it has ended.

            \(list)
            """)

    static var list: String {
        let hosts: [String] = TestFault.hostKinds.map { "  \($0.rawValue): \($0.summary)" }
        let api: [String] = APIFault.allCases.map { "  \($0.rawValue): \($0.summary)" }
        return (["Faults of hosts:"] + hosts + ["", "Faults of the API, only in a test:"] + api).joined(separator: "\n")
    }

    @Argument(help: "The fault. After @: leader, follower, master, masters, worker, workers, all, or a host.")
    var fault: String
    @Option(name: .customLong("for"), help: "How long it lasts. [default: 5s for masters, 25s for workers]")
    var length: DurationArgument?
    @Flag(help: "Inside a test: return as soon as the fault acts.")
    var noWait: Bool = false

    func run() async throws {
        let text = fault + (length.map { ":\($0.milliseconds)ms" } ?? "")
        guard let path = getenv(TestDirectory.variable) else { return try await strikeDevelopmentCluster(text) }
        let directory = try TestDirectory(existing: String(cString: path))
        let cluster = try FaultableCluster(try Layout(baseDirectory: directory.path))
        try await FaultRequest.send(text, to: directory, tls: cluster.administrator) { title in
            printLine(title)
            return !noWait
        }
    }

    private func strikeDevelopmentCluster(_ text: String) async throws {
        guard !noWait else { throw CommandFailure("--no-wait needs 'tern test': here this command ends the fault") }
        let layout = try Layout.current()
        let targets = FaultTargets(
            masters: layout.masters.count, workers: layout.workers.count, .development(hasCables: !layout.isOnLoopback))
        let fault = try targets.fault(text)
        guard case .host(let choice) = fault.kind else { preconditionFailure("\(fault) was accepted outside a test") }
        try layout.enterNetwork()
        let cluster = try FaultableCluster(layout)
        let hosts = try HostFaults(cluster, targets, tls: cluster.administrator)
        do {
            try await Signals.cancelling {
                try await hosts.strike(choice, milliseconds: fault.milliseconds, seed: .random(in: 0 ... .max)) {
                    printLine("\(fault) (\($0.joined(separator: " ")))")
                }
            }
        } catch is CancellationError { throw ExitCode(128 + SIGINT) }
    }
}
