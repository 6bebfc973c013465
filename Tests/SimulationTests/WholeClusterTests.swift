// The simulation of a whole cluster, run as its program `tern-sim`: the laws hold, runs repeat exactly, and each
// planted mistake is found by its law.
import Foundation
import Synchronization
import TestSupport
import Testing

@Suite struct WholeClusterTests {
    private static func simulate(_ arguments: String) -> String { Shell.run("\(TernProgram.command)-sim \(arguments)") }

    /// The output for each of the argument lists. A run uses one core, so they share the cores.
    private static func simulate(each arguments: [String]) -> [String] {
        let outputs = Mutex(arguments.map { _ in "" })
        DispatchQueue.concurrentPerform(iterations: arguments.count) { index in
            let output = simulate(arguments[index])
            outputs.withLock { $0[index] = output }
        }
        return outputs.withLock { $0 }
    }

    /// Lines of the form `mistake: law`.
    static let mistakes = simulate("--list-mistakes").split(separator: "\n").map(String.init)

    @Test func `every law holds in many seeds`() {
        let count = TestSupport.seeds(ofLongRun: 50)
        for output in Self.simulate(each: [1, 51, 101, 151].map { "--seed \($0) --count \(count)" }) {
            #expect(output.hasPrefix("every invariant held in \(count) runs"), "\(output)")
        }
    }

    @Test func `fenced pods move, outlast the masters, and never run twice`() {
        let count = TestSupport.seeds(ofLongRun: 100)
        let output = Self.simulate("--fencing --count \(count)")
        #expect(output.hasPrefix("every invariant held in \(count) runs"), "\(output)")
    }

    @Test func `generated workloads keep their pods and data through outages of every length`() {
        let count = TestSupport.seeds(ofLongRun: 100)
        for output in Self.simulate(each: [1, 101].map { "--data --seed \($0) --count \(count)" }) {
            #expect(output.hasPrefix("every invariant held in \(count) runs"), "\(output)")
        }
    }

    @Test func `the laws hold through restores, and with Leases in place of heartbeats`() {
        let count = TestSupport.seeds(ofLongRun: 20)
        let setups = ["--restores", "--restores --fencing", "--leases"]
        for output in Self.simulate(each: setups.map { "\($0) --count \(count)" }) {
            #expect(output.hasPrefix("every invariant held in \(count) runs"), "\(output)")
        }
    }

    @Test func `a seed gives the same trace in every process, and another seed another one`() {
        let runs = [7, 7, 8].map { Self.simulate("--seed \($0)") }
        let traces = runs.map { $0.firstMatch(of: /trace (\w+)/)?.output.1 }
        #expect(traces[0] != nil && traces[0] == traces[1] && traces[0] != traces[2], "\(runs)")
        #expect(Shell.run("\(TernProgram.command) sim --cluster --seed 7") == runs[0])
    }

    @Test func `at least twenty mistakes can be planted`() { #expect(Self.mistakes.count >= 20, "\(Self.mistakes)") }

    /// The search for a mistake begins at a seed that is known to find it, or at 1. After a change of the code under
    /// test that seed may miss, and the search goes on.
    static let seeds = [
        "budgetAllowsTooMany": 8, "collectorTrustsCache": 48, "daemonIgnoresOrphanedRevisions": 70,
        "daemonMissesDeletions": 14, "deletionIsForced": 20, "endpointsOutliveService": 11, "finalizersAreStripped": 58,
        "formerLeaderGoesOn": 9, "jobEndsBeforeItsStart": 14, "killOfLostContainerNeverEnds": 38,
        "kubeletIgnoresForeignConditions": 106, "lateBindingLosesRoom": 552, "leaseRetryOverflows": 7,
        "newLeaderTrustsOldCaches": 88, "newNodeGetsNoVolumes": 6, "noExpectations": 3, "orphansAreCollected": 44,
        "portsAreNotReserved": 3, "rolloutIgnoresSurge": 14, "schedulerIgnoresRequests": 2, "silentNodeStaysReady": 35,
        "storeIgnoresGuards": 9, "volumeSeemsShared": 27, "wallClockEndsAttachment": 579, "jobKeepsFinalizers": 15,
        "guardWithoutWatchdog": 6, "startNeedsNoPermit": 6, "fenceIgnoresWitnesses": 21, "workerIgnoresFence": 12,
        "nobodyVouches": 2, "testimonyIsLost": 11, "restoreKeepsRevision": 7, "restoreAwaitsNoReports": 6,
        "returnEndsOriginal": 3, "writersSeemReadOnly": 9, "replacementsPreempt": 10, "evictionErasesVolume": 4
    ]

    private static func search(_ line: String, count: Int) -> String {
        let name = String(line.prefix { $0 != ":" })
        return "--mistake \(name) --seed \(seeds[name] ?? 1) --count \(count) --brief"
    }

    /// A longer search would begin further seeds beside the first.
    static let searches = simulate(each: mistakes.map { search($0, count: 1) })

    @Test(arguments: mistakes)
    func `a planted mistake is found by its law`(_ line: String) throws {
        let parts = line.components(separatedBy: ": ")
        try #require(parts.count == 2)
        var output = Self.searches[try #require(Self.mistakes.firstIndex(of: line))]
        if !output.contains(parts[1]) { output = Self.simulate(Self.search(line, count: 400)) }
        #expect(output.contains("breaks the invariant '\(parts[1])'"), "\(output)")
    }

    @Test func `a violation is shortened and told, and the printed command replays it`() throws {
        let output = Self.simulate("--mistake schedulerIgnoresTaints --count 50")
        #expect(output.contains("The shortest run found has 1 step:"), "\(output)")
        #expect(output.contains("a user deploys") && output.contains("leader, store at revision"), "\(output)")
        let replay = try #require(output.firstMatch(of: /Broken: (.*)\nReplay: tern-sim (.*)/)).output
        #expect(Self.simulate(String(replay.2)).contains(replay.1))
    }

    @Test(arguments: ["--rounds 0", "--count 0", "--steps 1,x", "--mistake none", "--seed 18446744073709551615"])
    func `a wrong argument is refused`(_ arguments: String) { #expect(Self.simulate(arguments).hasPrefix("Error: ")) }
}
