// The simulation of a whole cluster, run as its program `tern-sim`: the laws hold, runs repeat exactly, and each planted
// mistake is found by its law.
import Foundation
import TestSupport
import Testing

@Suite struct WholeClusterTests {
    private static func simulate(_ arguments: String) -> String { Shell.run("\(TernProgram.command)-sim \(arguments)") }

    /// Lines of the form `mistake: law`.
    static let mistakes = simulate("--list-mistakes").split(separator: "\n").map(String.init)

    @Test func `every law holds in two hundred seeds`() {
        let output = Self.simulate("--count 200")
        #expect(output.hasPrefix("every law held in 200 runs"), "\(output)")
    }

    @Test func `a seed gives the same trace in every process, and another seed another one`() {
        let runs = [7, 7, 8].map { Self.simulate("--seed \($0)") }
        let traces = runs.map { $0.firstMatch(of: /trace (\w+)/)?.output.1 }
        #expect(traces[0] != nil && traces[0] == traces[1] && traces[0] != traces[2], "\(runs)")
        #expect(Shell.run("\(TernProgram.command) sim --cluster --seed 7") == runs[0])
    }

    @Test func `at least twenty mistakes can be planted`() { #expect(Self.mistakes.count >= 20, "\(Self.mistakes)") }

    @Test(arguments: mistakes) func `a planted mistake is found by its law`(_ line: String) throws {
        let parts = line.components(separatedBy: ": ")
        try #require(parts.count == 2)
        let output = Self.simulate("--mistake \(parts[0]) --count 400 --brief")
        #expect(output.contains("breaks the law '\(parts[1])'"), "\(output)")
    }

    @Test func `a violation is shortened and told, and the printed command replays it`() throws {
        let output = Self.simulate("--mistake schedulerIgnoresTaints --count 50")
        #expect(output.contains("The shortest run found has 1 steps"), "\(output)")
        #expect(output.contains("a user deploys") && output.contains("leader, store at revision"), "\(output)")
        let replay = try #require(output.firstMatch(of: /Broken: (.*)\nReplay: tern-sim (.*)/)).output
        #expect(Self.simulate(String(replay.2)).contains(replay.1))
    }

    @Test(arguments: ["--rounds 0", "--count 0", "--steps 1,x", "--mistake none", "--seed 18446744073709551615"])
    func `a wrong argument is refused`(_ arguments: String) { #expect(Self.simulate(arguments).hasPrefix("Error: ")) }
}
