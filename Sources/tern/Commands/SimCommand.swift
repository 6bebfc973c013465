// `tern sim`: simulates whole clusters of the replicated store under faults, from a seed, in one thread.
import ArgumentParser
import Glibc
import Simulation
import System

struct SimCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "sim", abstract: "Simulate clusters under faults; the same seed gives the same run.")
    @Option(help: "The first seed.")
    var seed: UInt64 = 1
    @Option(help: "How many runs to simulate, each with the next seed.")
    var count: UInt64 = 1
    @Option(help: "Steps of each run.")
    var steps = Simulation.stepsDefault
    @Option(
        help: """
            Which faults to simulate. mixed: all kinds. storm: faults on each new leader. fog: network delays longer \
            than an election. rot: damaged logs and databases. siege: the leader is cut off while it serves lease \
            reads. busy: no faults, on an overloaded machine.
            """)
    var weather = Weather.mixed
    @Flag(help: "Print every message of a run that violates an invariant.")
    var trace = false
    @Flag(help: "Simulate masters, nodes and users instead of the store. Takes --seed and --count; needs tern-sim.")
    var cluster = false

    func run() throws {
        if cluster { return try simulateCluster() }
        let report = Simulation.run(first: seed, count: Int(clamping: count), steps: steps, weather: weather)
        printLine("\(report)")
        if report.violation != nil {
            if trace { printTrace(of: report.failingSeed ?? seed) }
            throw ExitCode.failure
        }
        // The kinds of faults and outcomes that occurred too seldom for the run to have tested them.
        let rareEvents = report.quiet(below: Report.rareMin)
        guard isFullRun, !rareEvents.isEmpty else { return }
        let eventList = rareEvents.joined(separator: ", ")
        printError("the run fails: these occurred fewer than \(Report.rareMin) times: \(eventList)")
        throw ExitCode.failure
    }

    /// Runs the cluster simulation. It replaces the clocks and threads of its process, so it is a separate program.
    private func simulateCluster() throws {
        let program = Files.parent(of: Files.readLink("/proc/self/exe") ?? "") + "/tern-sim"
        let arguments = [program, "--seed", "\(seed)", "--count", "\(count)"]
        execv(program, arguments.map { strdup($0) } + [nil])
        printError(
            "\(program) does not start: \(String(cString: strerror(errno))). It is not in the package; in Tern's "
                + "source tree, run: make sim CLUSTER=1")
        throw ExitCode.failure
    }

    /// Whether the run is large enough that each kind of fault and outcome must occur.
    private var isFullRun: Bool {
        count >= UInt64(Simulation.seedsDefault) && steps == Simulation.stepsDefault && weather == .mixed
    }

    private func printTrace(of seed: UInt64) {
        for line in Simulation.run(seed: seed, steps: steps, weather: weather, trace: true).trace { printLine(line) }
    }
}

extension Weather: ExpressibleByArgument {}
