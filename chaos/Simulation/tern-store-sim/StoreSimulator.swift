// The program `tern-store-sim`, which `tern sim` starts: simulates clusters of the replicated store from seeds.
// `tern sim` reads the user's flags and passes every value in a fixed order. So this program needs neither an argument
// parser nor Foundation, which would make it ten times as large.
import Glibc
import StoreSimulation

@main struct StoreSimulator {
    let seed: UInt64
    let count: UInt64
    let steps: Int
    let weather: Weather
    let printsTrace: Bool

    /// Reads `SEED COUNT STEPS WEATHER [trace]`; nil for anything else.
    init?(_ words: [String]) {
        guard words.count == 4 || (words.count == 5 && words[4] == "trace"),
            let seed = UInt64(words[0]), let count = UInt64(words[1]), let steps = Int(words[2]),
            let weather = Weather(rawValue: words[3])
        else { return nil }
        (self.seed, self.count, self.steps, self.weather) = (seed, count, steps, weather)
        printsTrace = words.count == 5
    }

    static func main() {
        guard let simulation = StoreSimulator(Array(CommandLine.arguments.dropFirst())) else {
            fail("usage: tern-store-sim SEED COUNT STEPS WEATHER [trace]. For flags and help, run: tern sim --help")
        }
        simulation.run()
    }

    private func run() {
        let report: Report = Simulation.run(first: seed, count: Int(clamping: count), steps: steps, weather: weather)
        print(report)
        if report.violation != nil {
            if printsTrace { printTrace(of: report.failingSeed ?? seed) }
            exit(EXIT_FAILURE)
        }
        // The kinds of faults and outcomes that occurred too seldom for the run to have tested them.
        let rareEvents: [String] = report.quiet(below: Report.rareMin)
        guard isFullRun, !rareEvents.isEmpty else { return }
        let eventList: String = rareEvents.joined(separator: ", ")
        Self.fail("the run fails: these occurred fewer than \(Report.rareMin) times: \(eventList)")
    }

    /// Whether the run is large enough that each kind of fault and outcome must occur.
    private var isFullRun: Bool {
        count >= UInt64(Simulation.seedsDefault) && steps == Simulation.stepsDefault && weather == .mixed
    }

    private func printTrace(of seed: UInt64) {
        for line in Simulation.run(seed: seed, steps: steps, weather: weather, trace: true).trace { print(line) }
    }

    private static func fail(_ message: String) -> Never {
        fflush(nil)
        let line: [UInt8] = Array("\(message)\n".utf8)
        _ = write(STDERR_FILENO, line, line.count)
        exit(EXIT_FAILURE)
    }
}
