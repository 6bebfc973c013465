// The program `tern-sim`: plays the scripts of seeds on a simulated cluster, and tells the story of a broken law.
import ArgumentParser
import Glibc

@main
struct SimulationCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "tern-sim", abstract: "Simulate a whole cluster under faults; the same seed gives the same run.")
    @Option(help: "The first seed.")
    var seed: UInt64 = 1
    @Option(help: "The number of seeds.")
    var count: UInt64 = 1
    @Option(help: "Rounds of each run. A round is 45 seconds of actions and faults, then calm until the cluster rests.")
    var rounds = 1
    @Option(help: "Play only these steps of the seed's script, as in 0,4,7.")
    var steps: String?
    @Option(help: "Plant this mistake.")
    var mistake: Mistake?
    @Flag(help: "Let the workers fence, and play long faults against a StatefulSet that opts in.")
    var fencing: Bool = false
    @Flag(help: "Also make backups, and restore any of them while the workers run on.")
    var restores: Bool = false
    @Flag(help: "Let the kubelets renew their Leases instead of sending heartbeats.")
    var leases: Bool = false
    @Flag(
        help: "Play outages of up to 6 minutes against generated workloads, and check the invariants about their data.")
    var data: Bool = false

    @Option(help: "Tell the story of the run even if no invariant is broken, with this many lines of writes.")
    var story: Int?
    @Flag(help: "Name every seed that breaks an invariant, without shortening it.")
    var keepGoing = false
    @Flag(help: "Name the first seed that breaks an invariant, without shortening it.")
    var brief = false
    @Flag(help: "Print each mistake that can be planted, with the invariant that must find it.")
    var listMistakes = false

    func validate() throws {
        guard (1...10_000).contains(rounds) else { throw ValidationError("--rounds must be from 1 to 10000") }
        guard count >= 1, !seed.addingReportingOverflow(count).overflow else {
            throw ValidationError("--count must be at least 1, and the last seed below 2^64")
        }
        guard steps?.split(separator: ",").allSatisfy({ Int($0) != nil }) != false else {
            throw ValidationError("--steps takes numbers with commas between them")
        }
        guard !data || !(fencing || restores) else {
            throw ValidationError("--data goes with neither --fencing nor --restores")
        }
        guard story ?? 0 >= 0 else { throw ValidationError("--story must not be negative") }
    }

    func run() throws {
        if listMistakes {
            return say(Mistake.allCases.map { "\($0.rawValue): \($0.law.rawValue)" }.joined(separator: "\n"))
        }
        try Self.fixHashing()
        Timeline.install()
        let setup = Setup(fences: fencing, restores: restores, renewsLeases: leases, keepsData: data, for: mistake)
        let world = try World(setup)
        world.boot()
        let search = Search(world: world, width: max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN))))
        let kept = steps.map { Set($0.split(separator: ",").compactMap { Int($0) }) }
        let trials = (seed..<seed + count).lazy.map { [rounds, mistake, story] in
            Trial(seed: $0, rounds: rounds, mistake: mistake, setup: setup, kept: kept, storyLines: story)
        }
        var (simulated, broken): (Milliseconds, [(trial: Trial, law: Law)]) = (0, [])
        try search.run(trials) { trial, verdict in
            simulated += verdict.simulated
            if story != nil { say(verdict.story) }
            if count == 1 { say("seed \(trial.seed): trace \(verdict.trace)") }
            guard let law = verdict.law else { return true }
            say("seed \(trial.seed) breaks the invariant '\(law.rawValue)': \(verdict.text)")
            broken.append((trial, law))
            // A planted mistake may break other laws before its own.
            return keepGoing || (mistake != nil && mistake?.law != law)
        }
        guard let (trial, law) = broken.last else {
            return say("every invariant held in \(count) runs, \(simulated / 60_000) simulated minutes")
        }
        if !keepGoing && !brief && story == nil { try explain(try search.shortened(trial, breaking: law), search) }
        throw ExitCode.failure
    }

    private func explain(_ shortest: Trial, _ search: Search) throws {
        var trial = shortest
        trial.storyLines = 40
        let verdict = try trial.start(in: search.world).finish()
        let steps = trial.script.steps.map { String($0.number) }
        // A process that crashes tells no story.
        let story = verdict.story.isEmpty ? trial.script.steps.map(\.line).joined(separator: "\n") : verdict.story
        let length = steps.count == 1 ? "1 step" : "\(steps.count) steps"
        say("\nThe shortest run found has \(length):\n\n\(story)\n\nBroken: \(verdict.text)")
        let planted = mistake.map { " --mistake \($0.rawValue)" } ?? ""
        let flags: [(Bool, String)] = [
            (rounds > 1, "rounds \(rounds)"), (fencing, "fencing"), (restores, "restores"), (leases, "leases"),
            (data, "data")
        ]
        let longer: String = flags.filter(\.0).map { " --\($0.1)" }.joined()
        let kept = steps.isEmpty ? "''" : steps.joined(separator: ",")
        say("Replay: tern-sim --seed \(trial.seed)\(longer)\(planted) --steps \(kept) --story 200")
    }

    /// Swift orders dictionaries differently in each process, unless this variable is set when the process starts.
    private static func fixHashing() throws {
        guard getenv("SWIFT_DETERMINISTIC_HASHING") == nil else { return }
        setenv("SWIFT_DETERMINISTIC_HASHING", "1", 1)
        execv("/proc/self/exe", CommandLine.unsafeArgv)
        throw Trial.Failure("exec")
    }
}

extension Mistake: ExpressibleByArgument {}
