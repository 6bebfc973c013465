// Whether a machine with a secret founds, joins or waits: single cases, and seeded runs in which machines start, crash
// and lose their disks between any two answers. SEED=n repeats one run.
import Foundation
import Operations
import Raft
import Testing

/// Machines that run `tern join --secret-file`. Each event is one step of one machine.
private struct Machines {
    struct Machine {
        let list: [String]
        /// The cluster whose keys are on the disk.
        var cluster: Int?
        var command: Command = .idle
    }

    enum Command {
        case idle
        case asking(EmptyMaster, Founding, answers: [String: FoundingAnswer])
        case founding
        case joining(cluster: Int)
    }

    var machines: [String: Machine]
    var random: SeededGenerator
    var count: Int = 0
    /// The clusters that accept the secret now.
    var accepting: Set<Int> = []
    var foundings: Int = 0
    /// A planted mistake: each round of answers counts twice.
    var asksOnce: Bool = false
    /// The machines that had a cluster while a machine that lists them founded another.
    var overlooked: [String] = []

    init(lists: [String: [String]], seed: UInt64) {
        (machines, random) = (lists.mapValues { Machine(list: $0) }, SeededGenerator(seed: seed))
    }

    mutating func pick() -> String { machines.keys.sorted().randomElement(using: &random) ?? "" }

    mutating func fault() {
        let name: String = pick()
        machines[name]?.command = .idle
        switch Int.random(in: 0..<20, using: &random) {
        case 0: accepting = []
        case 1..<5: break
        default: machines[name]?.cluster = nil
        }
    }

    mutating func step(_ name: String) {
        guard var machine = machines[name] else { return }
        switch machine.command {
        case .idle:
            guard machine.cluster == nil else { return }
            count += 1
            let own = EmptyMaster(entry: name, masters: machine.list, name: name, run: "\(count)")
            machine.command = .asking(own, Founding(masters: machine.list, own: own), answers: [:])
        case .asking(let own, var founding, var answers):
            if let other = founding.asked.filter({ answers[$0] == nil }).randomElement(using: &random) {
                answers[other] = answer(of: other)
                machine.command = .asking(own, founding, answers: answers)
                break
            }
            if asksOnce { _ = founding.step(answers) }
            switch founding.step(answers) {
            case .wait: machine.command = .asking(own, founding, answers: [:])
            case .join(let hash, _): machine.command = .joining(cluster: Int(hash) ?? 0)
            case .found: machine.command = .founding
            }
        case .founding:
            overlooked += machine.list.filter { machines[$0]?.cluster != nil }
            foundings += 1
            accepting.insert(foundings)
            (machine.cluster, machine.command) = (foundings, .idle)
        case .joining(let cluster):
            if machine.list.contains(where: { answer(of: $0) == .cluster(caHash: "\(cluster)") }) {
                machine.cluster = cluster
            }
            machine.command = .idle
        }
        machines[name] = machine
    }

    private func answer(of name: String) -> FoundingAnswer {
        if let cluster = machines[name]?.cluster {
            return accepting.contains(cluster) ? .cluster(caHash: "\(cluster)") : .stranger
        }
        guard case .asking(let own, _, _)? = machines[name]?.command else { return .silent(reason: "refused") }
        return .empty(own)
    }

    /// A machine takes several steps in a row, so that others can be slow between two of theirs.
    mutating func run(turns: Int, hasFaults: Bool) {
        for _ in 0..<turns {
            if hasFaults && Int.random(in: 0..<5, using: &random) == 0 { fault() }
            let name: String = pick()
            for _ in 0..<Int.random(in: 1...5, using: &random) { step(name) }
        }
    }
}

@Suite struct FoundingTests {
    private static let all: [String] = ["a", "b", "c"]
    private static let seeds: [UInt64] =
        ProcessInfo.processInfo.environment["SEED"].flatMap { UInt64($0) }.map { [$0] } ?? Array(1...40)

    private func waiting(_ entry: String, list: [String] = all, name: String? = nil, run: String = "1") -> EmptyMaster {
        EmptyMaster(entry: entry, masters: list, name: name ?? entry, run: run)
    }

    @Test func `only the first master founds, after two equal rounds`() {
        var first = Founding(masters: Self.all, own: waiting("a"))
        let c: FoundingAnswer = .empty(waiting("c"))
        #expect(first.step(["b": .empty(waiting("b")), "c": c]) == .wait([:]))
        #expect(first.step(["b": .empty(waiting("b", run: "2")), "c": c]) == .wait([:]))
        #expect(first.step(["b": .empty(waiting("b", run: "2")), "c": c]) == .found)
        var second = Founding(masters: Self.all, own: waiting("b"))
        for _ in 0..<3 { #expect(second.step(["a": .empty(waiting("a")), "c": c]) == .wait(["a": .yetToFound])) }
    }

    @Test func `any answer but that of an empty master with the same list keeps the first one waiting`() {
        let cases: [(FoundingAnswer, Founding.Obstacle)] = [
            (.silent(reason: "refused"), .silent(reason: "refused")), (.stranger, .stranger), (.notReady, .notReady),
            (.otherSecret, .otherSecret), (.empty(waiting("c", list: ["a", "c"])), .otherList(["a", "c"])),
            (.empty(waiting("b", name: "x")), .otherEntry("b")), (.empty(waiting("c", name: "a")), .sameName("a"))
        ]
        for (answer, obstacle) in cases {
            var first = Founding(masters: Self.all, own: waiting("a"))
            for _ in 0..<3 { #expect(first.step(["b": .empty(waiting("b")), "c": answer]) == .wait(["c": obstacle])) }
        }
    }

    @Test func `a machine joins the one cluster that answers, and none of two`() {
        var first = Founding(masters: Self.all, own: waiting("a"))
        #expect(
            first.step(["b": .empty(waiting("b")), "c": .cluster(caHash: "1")]) == .join(caHash: "1", masters: ["c"]))
        #expect(
            first.step(["b": .cluster(caHash: "2"), "c": .cluster(caHash: "1")])
                == .wait(["b": .severalClusters, "c": .severalClusters]))
    }

    @Test func `a machine with a cluster's keys never founds`() {
        var machine = Founding(masters: ["a"], own: nil)
        for _ in 0..<3 { #expect(machine.step(["a": .empty(waiting("a", list: ["a"]))]) != .found) }
    }

    @Test(arguments: seeds)
    func `no machine founds while a listed master has a cluster, and all end in one`(_ seed: UInt64) {
        var world = Machines(lists: ["a": Self.all, "b": Self.all, "c": Self.all], seed: seed)
        world.run(turns: 3000, hasFaults: true)
        #expect(world.overlooked == [] && world.foundings > 1, "SEED=\(seed)")
        world.accepting.insert(world.foundings)
        world.run(turns: 300, hasFaults: false)
        #expect(world.machines.values.allSatisfy { $0.cluster == world.foundings }, "SEED=\(seed)")
    }

    /// Random runs hardly ever meet this order. The seed decides which master the first one asks first.
    @Test(arguments: [false, true])
    func `one round of answers overlooks a cluster that moves between two masters`(_ asksOnce: Bool) {
        let isOverlooked: Bool = (1...20).contains { (seed: UInt64) in
            var world = Machines(lists: ["a": Self.all, "b": Self.all, "c": Self.all], seed: seed)
            (world.asksOnce, world.foundings, world.accepting) = (asksOnce, 1, [1])
            world.machines["c"]?.cluster = 1
            for name in ["b", "a", "a", "b", "b", "b", "b"] { world.step(name) }
            world.machines["c"]?.cluster = nil
            for name in ["c", "a", "a", "a", "a", "a", "a"] { world.step(name) }
            return !world.overlooked.isEmpty
        }
        #expect(isOverlooked == asksOnce)
    }

    @Test(arguments: seeds)
    func `machines with different lists found nothing beside a listed cluster`(_ seed: UInt64) {
        var random = SeededGenerator(seed: seed)
        let names: [String] = Self.all + ["d"]
        var lists: [String: [String]] = [:]
        for name in names { lists[name] = names.filter { $0 == name || Int.random(in: 0..<4, using: &random) > 0 } }
        var world = Machines(lists: lists, seed: seed)
        world.run(turns: 500, hasFaults: true)
        let hasAgreement: Bool = lists.values.contains { list in list.allSatisfy { lists[$0] == list } }
        #expect(world.overlooked == [] && (world.foundings > 0) == hasAgreement, "SEED=\(seed)")
    }
}
