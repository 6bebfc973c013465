// Who gets the cluster's turn, and what the verdict says about it.
import API
import Health
import Testing
import Turns

struct TurnTests {
    private func turn(_ id: String, _ purpose: Turn.Purpose = .work, at machine: String = "m2") -> Turn {
        var turn = Turn(id: id, purpose, reason: "a reason")
        turn.machine = machine
        return turn
    }

    private func grant(
        _ turn: Turn, _ claim: TurnRequest.Claim = .take(over: nil), after stored: Turn? = nil,
        spare: Quorum.Spare = .yes,
        now: Double = 100
    ) throws -> Turn {
        try TurnRequest(turn, claim, seconds: 60).granted(after: stored, spare: spare, cluster: "c", now: now)
    }

    @Test(arguments: [
        ("m1", "+++", Quorum.Spare.yes), ("m1", "+-+", .no(["m2"])), ("M2", "+-+", .yes), ("w1", "+-+", .yes),
        ("m1", "+", .withPause), ("m1", "++", .withPause), ("m1", "+-", .no(["m2"])), ("m1", "+-+++", .yes),
        ("m1", "+--++", .no(["m2", "m3"]))
    ])
    func `a master may go only if the others are a majority`(machine: String, states: String, spare: Quorum.Spare) {
        let voters = Dictionary(uniqueKeysWithValues: states.enumerated().map { ("m\($0 + 1)", $1 == "+") })
        #expect(Quorum(voters.map { Quorum.Voter(name: $0, isReady: $1) }).spare(without: machine) == spare)
    }

    @Test func `a turn never ends by its time, and a restore drops it`() throws {
        let held = try grant(turn("a"))
        #expect(throws: TurnRequest.Refusal.held(held, isOverdue: true)) {
            try grant(turn("b", at: "m3"), after: held, now: 1e6)
        }
        #expect(Turn(stored: held.tree, cluster: "c") == held && Turn(stored: held.tree, cluster: "restored") == nil)
    }

    @Test func `a request may be repeated, and a holder that was replaced has lost`() throws {
        let first = try grant(turn("a", .upgrade))
        #expect(try grant(turn("a", .upgrade), after: first) == first)
        let second = try grant(turn("b", .upgrade), .take(over: "a"), after: first)
        for (claim, stored) in [(TurnRequest.Claim.move, second), (.renew, second), (.move, nil)] {
            #expect(throws: TurnRequest.Refusal.lost) { try grant(turn("a", .upgrade), claim, after: stored) }
        }
        #expect(throws: TurnRequest.Refusal.noSpare(machine: "m2", unready: ["m3"])) {
            try grant(turn("b", .upgrade), .move, after: second, spare: .no(["m3"]))
        }
    }

    @Test(arguments: [
        JSON.null, ["machine": "m1", "reason": "a"], ["machine": "m1", "seconds": 5], ["reason": "a", "seconds": 5],
        ["machine": "m1", "reason": "a", "seconds": -1],
        ["machine": "m1", "reason": .string(String(repeating: "a", count: 513)), "seconds": 1]
    ])
    func `a request without what it needs is refused`(tree: JSON) {
        #expect(throws: StatusError.self) { try TurnRequest(tree, newID: "a") }
    }

    @Test func `planned work is at risk, and explains only its own machine while it is on time`() throws {
        var (observer, scene) = (Observer(), Scene())
        let held = try grant(turn("a"))
        scene.kill("m2")
        observer.watch(scene, seconds: 30)
        let planned = observer.verdict.during(held, now: 120)
        #expect(planned.level == .atRisk && planned.isOnlyPlanned && planned.labels.contains("planned-work m2"))
        let overdue = observer.verdict.during(held, now: 160)
        #expect(!overdue.isOnlyPlanned && overdue.labels.contains("turn-overdue m2"))
        scene.set("Ready", "Unknown", on: "w1")
        observer.watch(scene, seconds: 30)
        #expect(!observer.verdict.during(held, now: 120).isOnlyPlanned)
    }

    @Test func `masters may differ only while a rollout is on time`() throws {
        var (observer, scene) = (Observer(), Scene())
        scene.setVital("setup", ["--event-ttl": "a"], on: "m2")
        observer.watch(scene, seconds: 30)
        for (purpose, now, differs) in [(Turn.Purpose.flags, 120.0, false), (.flags, 160, true), (.work, 120, true)] {
            let verdict = observer.verdict.during(try grant(turn("a", purpose)), now: now)
            #expect(verdict.labels.contains("masters-differ cluster") == differs)
        }
    }

    @Test func `an acceptance ends at its time, also after it was stored`() {
        var accepted = AcceptedFindings()
        accepted.accept(.masterDown, subject: "m2", until: 1_800_000_000)
        let stored = AcceptedFindings(configMap: accepted.configMap)
        #expect(stored.inForce(at: 1_799_999_999) == accepted && stored.inForce(at: 1_800_000_000).all.isEmpty)
    }
}
