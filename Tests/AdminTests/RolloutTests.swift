// The rollout against masters that exist only in memory. Commands die at each of their steps, beside rivals and elections.
import API
import Health
import Operations
import Synchronization
import Testing
import Turns

@testable import Admin

/// Three masters and their turn. Each call of a command is a step.
private final class Masters: Sendable {
    struct State {
        var turn: Turn?
        var down: Set<String> = []
        var leader = "m1"
        var changed: [Turn.Purpose: [String]] = [:]
        var mostDown = 0
        var failsLooks = false
    }

    static let names = ["m1", "m2", "m3"]
    let state = Mutex(State())
}

private struct Died: Error {}

private final class Command: TurnCounter, RolloutOperation {
    let masters: Masters
    let purpose: Turn.Purpose
    private let stepsLeft: Mutex<Int>
    private let beforeStep: @Sendable () async -> Void

    /// After `steps`, nothing that it does reaches the masters.
    init(
        _ masters: Masters, _ purpose: Turn.Purpose, steps: Int = .max,
        beforeStep: @escaping @Sendable () async -> Void = {}
    ) {
        (self.masters, self.purpose, self.beforeStep) = (masters, purpose, beforeStep)
        stepsLeft = Mutex(steps)
    }

    /// Returns whether it has ended with success.
    func run(takesOver: Bool = false) async -> Bool {
        let patience = Rollout.Patience(renewal: .seconds(3600), takeover: .zero, spare: .zero)
        let turn = Turn(id: "\(UInt64.random(in: 0 ... .max))", purpose, reason: "a test")
        var operation = self
        do {
            try await Rollout(turn, counter: self, patience: patience) { _ in }
                .hold(takingOver: { stored, _ in takesOver && stored.purpose == purpose }) {
                    try await $0.run(&operation)
                }
        } catch { return false }
        return stepsLeft.withLock { $0 >= 0 }
    }

    private func step<Value: Sendable>(_ body: (inout Masters.State) throws -> Value) async throws -> Value {
        let isAlive = stepsLeft.withLock { left in
            left -= 1
            return left >= 0
        }
        guard isAlive else { throw Died() }
        await beforeStep()
        return try masters.state.withLock { try body(&$0) }
    }

    func ask(_ request: TurnRequest) async throws -> Bool {
        try await step { state in
            let voters = Dictionary(uniqueKeysWithValues: Masters.names.map { ($0, !state.down.contains($0)) })
            let spare = Quorum(voters.map { Quorum.Voter(name: $0, isReady: $1) }).spare(
                without: request.turn.machine ?? "")
            state.turn = try request.granted(after: state.turn, spare: spare, cluster: "", now: 0)
            return false
        }
    }

    func release(_ id: String) async throws { try await step { if $0.turn?.id == id { $0.turn = nil } } }

    func pending() async throws -> [MemberVersion] {
        try await step { state in
            Masters.names.filter { !state.changed[purpose, default: []].contains($0) }.map { name in
                var member = MemberVersion(node: ["metadata": ["name": .string(name)]])
                (member.role, member.isLeader) = (.master, name == state.leader)
                return member
            }.inRestartOrder()
        }
    }

    func prepare(_ member: MemberVersion) async throws { if masters.state.withLock({ $0.failsLooks }) { throw Died() } }

    func act(on member: MemberVersion) async throws {
        try await step { state in
            state.down.insert(member.name)
            state.changed[purpose, default: []].append(member.name)
            state.mostDown = max(state.mostDown, state.down.count)
        }
    }

    func prove(_ member: MemberVersion) async throws { try await step { _ = $0.down.remove(member.name) } }
}

struct RolloutTests {
    /// The steps of a whole run: taking the turn, four for each master, the last look and the release.
    private static let steps = 15

    @Test func `the leader is last, also if it has changed`() async {
        let masters = Masters()
        let command = Command(masters, .upgrade) {
            masters.state.withLock { if $0.down == ["m2"] { $0.leader = "m3" } }
        }
        #expect(await command.run())
        #expect(masters.state.withLock { $0.changed[.upgrade] == ["m2", "m1", "m3"] && $0.turn == nil })
        #expect(await Command(masters, .keys, steps: Self.steps).run())
    }

    @Test(arguments: 1..<steps, 1...steps)
    func `commands that die at any step take no second master, and leave the turn taken`(first: Int, second: Int) async
    {
        let masters = Masters()
        let disturb: @Sendable () async -> Void = {
            masters.state.withLock { $0.leader = Masters.names[(first + $0.changed[.upgrade, default: []].count) % 3] }
            if masters.state.withLock({ $0.turn != nil }) {
                #expect(await !Command(masters, .flags).run(takesOver: true))
            }
        }
        #expect(await !Command(masters, .upgrade, steps: first, beforeStep: disturb).run())
        #expect(masters.state.withLock { $0.turn != nil })
        _ = await Command(masters, .upgrade, steps: second, beforeStep: disturb).run(takesOver: true)
        let left = masters.state.withLock { $0 }
        #expect(left.mostDown <= 1 && left.changed[.flags] == nil)
        #expect(left.turn != nil || left.changed[.upgrade]?.count == 3)
        masters.state.withLock { $0.down = [] }
        #expect(await Command(masters, .upgrade, beforeStep: disturb).run(takesOver: true))
        #expect(masters.state.withLock { $0.changed[.upgrade]?.sorted() == Masters.names && $0.turn == nil })
    }

    @Test func `a master that dies stops the rollout before the next one`() async {
        let masters = Masters()
        let command = Command(masters, .keys) {
            masters.state.withLock { if $0.down == ["m2"] { $0.down.insert("m1") } }
        }
        #expect(await !command.run())
        #expect(masters.state.withLock { $0.changed[.keys] == ["m2"] && $0.turn?.isOverdue(at: 0) == true })
    }

    @Test func `a command whose first look fails frees the turn`() async {
        let masters = Masters()
        masters.state.withLock { $0.failsLooks = true }
        #expect(await !Command(masters, .flags).run())
        #expect(masters.state.withLock { $0.changed.isEmpty && $0.turn == nil })
    }

    @Test func `a reboot that takes over inherits the absent machine, and neither list nor condition`() {
        var earlier = RebootRecord(waiting: ["w1", "w2"], isOnlyIfRequired: false)
        (earlier.machine, earlier.uncordons) = ("w1", true)
        let wish = RebootRecord(waiting: ["m1"], isOnlyIfRequired: true)
        let record = earlier.takenOver(by: wish)
        #expect(record.waiting == ["m1"] && record.isOnlyIfRequired && record.machine == "w1" && record.uncordons)
        #expect(RebootRecord(wish.wishEntries.merging(earlier.entries) { own, _ in own }) == record)
    }

    @Test func `a worker beside a master of another name reboots once, as that master`() {
        let node: JSON = [
            "metadata": ["name": "host"], "status": ["addresses": [["type": "InternalIP", "address": "10.0.0.1"]]]
        ]
        let members = [
            MemberVersion(.master, "m1", "10.0.0.1", nil), MemberVersion(node: node),
            MemberVersion(.worker, "w1", "10.0.0.2", nil)
        ]
        let machines = WholeMachine.all(members, nodes: [node])
        #expect(machines.map { $0.services.map(\.name) } == [["m1", "host"], ["w1"]])
        #expect(machines[0].isNamed("host") && machines[0].isNamed("M1") && machines[0].member.role == .master)
    }

    @Test func `a command stops when its turn is released`() async {
        let masters = Masters()
        let command = Command(masters, .keys) { masters.state.withLock { if $0.down == ["m2"] { $0.turn = nil } } }
        #expect(await !command.run())
        #expect(masters.state.withLock { $0.changed[.keys] == ["m2"] && $0.turn == nil })
    }

    @Test func `only workloads that were ready on the machine are waited for`() {
        func pod(_ name: String, on node: String, ready: Bool = true) -> JSON {
            let owner: JSON = ["uid": .string(String(name.prefix(1))), "controller": true]
            let condition: JSON = ["type": "Ready", "status": ready ? "True" : "False"]
            return [
                "metadata": ["name": .string(name), "namespace": "n", "ownerReferences": [owner]],
                "spec": ["nodeName": .string(node)], "status": ["conditions": [condition]]
            ]
        }
        let others = [pod("b1", on: "w1", ready: false), pod("a3", on: "w2", ready: false), pod("a2", on: "w2")]
        var record = RebootRecord(waiting: ["w1", "w2"], isOnlyIfRequired: true)
        record.workloads = ReadyWorkloads(on: "w1", pods: others + [pod("a1", on: "w1"), pod("c1", on: "w2")])
        #expect(RebootRecord(record.entries) == record)
        let workloads = record.workloads
        #expect(workloads.awaitedPod(among: others + [pod("a1", on: "w1", ready: false)]) == "n/a1")
        #expect(workloads.awaitedPod(among: others + [pod("a4", on: "w2"), pod("c1", on: "w2", ready: false)]) == nil)
        #expect(workloads.awaitedPod(among: [pod("a2", on: "w2")]) == nil)
    }
}
