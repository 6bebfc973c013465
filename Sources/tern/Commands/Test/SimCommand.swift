// `tern sim`: simulates whole clusters under faults, from a seed, in one thread. The simulators are separate programs,
// because they contain deliberate bugs, which must never be linked into the program that runs a cluster.
import API
import ArgumentParser
import Glibc
import Program
import System

struct SimCommand: ServingCommand {
    /// The mixes of faults that the store's simulator knows.
    enum Weather: String, ExpressibleByArgument {
        case mixed, storm, fog, rot, siege, busy, crawl, full
    }

    private static let stepsDefault: Int = 8_000
    static let configuration = CommandConfiguration(
        commandName: "sim", abstract: "Simulate clusters under faults; the same seed gives the same run.")
    @Option(help: "The first seed.")
    var seed: UInt64 = 1
    @Option(help: "How many runs to simulate, each with the next seed.")
    var count: UInt64 = 1
    @Option(help: "Steps of each run.")
    var steps: Int = stepsDefault
    @Option(
        help: """
            Which faults to simulate. mixed: all kinds. storm: faults on each new leader. fog: network delays longer \
            than an election. rot: damaged logs and databases. siege: the leader is cut off while it serves lease \
            reads. busy: no faults, on an overloaded machine. crawl: slow and hung disks, long links. \
            full: large values on small disks.
            """)
    var weather = Weather.mixed
    @Flag(help: "Print every message of a run that violates an invariant.")
    var trace = false
    @Flag(help: "Simulate masters, nodes and users instead of the store. Takes --seed and --count; needs tern-sim.")
    var cluster = false

    func validate() throws {
        guard !cluster || (steps == Self.stepsDefault && weather == .mixed && !trace) else {
            throw ValidationError("--cluster takes only --seed and --count")
        }
    }

    func run() throws {
        if cluster {
            try replaceProcess(
                with: "tern-sim", ["--seed", "\(seed)", "--count", "\(count)"],
                advice: "It is not in the package; in Tern's source tree, run: make sim CLUSTER=1")
        }
        try replaceProcess(
            with: "tern-store-sim", ["\(seed)", "\(count)", "\(steps)", weather.rawValue] + (trace ? ["trace"] : []),
            advice: "Install Tern's package, or in Tern's source tree run: make sim")
    }

    /// Executes a simulator: the one beside this program, as in a build folder, or else the installed one.
    private func replaceProcess(with name: String, _ arguments: [String], advice: String) throws -> Never {
        let folder: String = Files.parent(of: Files.readLink("/proc/self/exe") ?? "")
        let places: [String] = ["\(folder)/\(name)", "\(Files.parent(of: folder))/libexec/tern/\(name)"]
        // In a source tree, `make up` leaves the simulators to their first use.
        let script = "\(folder)/../../../scripts/build.sh"
        if !places.contains(where: Files.exists),
            Files.lastComponent(Files.parent(of: Files.parent(of: folder))) == ".build",
            Files.status(script)?.user == geteuid()
        {
            printError("building \(name), once")
            try Subprocess.run(["sh", script, ProgramBuild.kind.rawValue, "--product", name], timeoutSeconds: 3600)
        }
        let program: String = places.first { Files.exists($0) } ?? places[0]
        execv(program, ([program] + arguments).map { strdup($0) } + [nil])
        printError("\(program) does not start: \(String(cString: strerror(errno))). \(advice)")
        throw CommandEnd(.failure)
    }
}
