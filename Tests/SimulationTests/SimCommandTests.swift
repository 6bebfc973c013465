// `tern sim` and the store's simulator, which is a program of its own.
import StoreSimulation
import TestSupport
import Testing

@Suite(.enabled(if: TernProgram.path != nil, "needs the program beside the tests"))
struct SimCommandTests {
    @Test(arguments: Weather.allCases)
    func `tern sim prints the simulator's report for each weather`(_ weather: Weather) {
        let report = Simulation.run(first: 5, count: 2, steps: 300, weather: weather)
        let flags = "--seed 5 --count 2 --steps 300 --weather \(weather) --trace"
        #expect(Shell.run("\(TernProgram.command) sim \(flags)") == "\(report)\n")
    }

    @Test func `tern sim has the simulator's defaults`() {
        #expect(Shell.run("\(TernProgram.command) sim") == "\(Simulation.run(first: 1, count: 1))\n")
    }

    @Test func `the shipped program contains no planted bug`() {
        let search = "grep -c -a \(PlantedBug.acknowledgesBeforeSync) \(TernProgram.command)"
        #expect(Shell.run(search) == "0\n[exit 1]\n")
        #expect(!Shell.run("\(search)-store-sim").contains("exit"))
    }

    @Test func `an installed tern finds its simulator, and a lone copy says how to get one`() {
        let folder = Shell.temporaryDirectory()
        defer { Shell.remove(folder) }
        let sim = "\(folder)/bin/tern sim --steps 100"
        let alone = Shell.run("mkdir \(folder)/bin; cp \(TernProgram.command) \(folder)/bin; \(sim)")
        #expect(alone.contains("tern-store-sim does not start") && alone.hasSuffix("make sim\n[exit 1]\n"), "\(alone)")
        let installed = Shell.run("install -D -t \(folder)/libexec/tern \(TernProgram.command)-store-sim; \(sim)")
        #expect(installed == "\(Simulation.run(first: 1, count: 1, steps: 100))\n")
    }
}
