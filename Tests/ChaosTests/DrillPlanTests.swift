// The steps that a drill's flags give, the steps that it refuses, and the comparison with the last drill.
import API
import ChaosCore
import Drill
import Testing

@Suite struct DrillPlanTests {
    private let hosts: FaultHosts = FaultHosts(masters: 3, workers: 2)

    private func plan(
        _ faults: String?, at place: FaultPlace = .namespaces, sharing: Set<String> = [],
        _ change: (inout DrillPlan.Wishes) -> Void = { _ in }
    ) throws -> DrillPlan {
        var wishes = DrillPlan.Wishes()
        wishes.faults = faults
        change(&wishes)
        return try DrillPlan(wishes, on: hosts, at: place, sharing: sharing, hasAddress: true)
    }

    @Test(arguments: [FaultPlace.installed, .namespaces])
    func `without a list, the machines make the standard faults`(_ place: FaultPlace) throws {
        let plan = try plan(nil, at: place) { ($0.workers, $0.milliseconds) = (["w2"], 2000) }
        #expect(
            plan.notice == """
                The drill will, one after the other:
                  move leadership
                  restart a master (m1)
                  restart a master (m2)
                  restart a master (m3)
                  kill the leader
                  freeze the leader
                  cut off the leader
                  freeze address holder
                  cut off a worker (w2)
                """)
        #expect(plan.steps.suffix(4).map(\.group.parts[0].milliseconds) == [2000, 2000, 5000, 12_000])
        #expect(plan.steps.allSatisfy { $0.isRequested } && plan.requestedWorkers == ["w2"])
    }

    @Test func `every given worker is cut off once, one after the other`() throws {
        let plan = try plan("leadership") { $0.workers = ["w2", "w1", "w2"] }
        #expect(plan.steps.dropFirst().map(\.line) == ["cut off a worker (w2)", "cut off a worker (w1)"])
        #expect(throws: FaultRefusal.self) { try self.plan(nil) { $0.workers = ["w9", "w1"] } }
    }

    @Test func `only a failed step says what the loss of its machine costs`() {
        var step = DrillStep(Strike(name: "cut off", hosts: ["w2"], began: 0, touchesWorkers: true), pauseMax: 4000)
        step.forecast = ["if w2 dies: the control plane survives", "  all replicas  Deployment shop/orders"]
        (step.strike.gap, step.failedRequests) = (10, 0)
        #expect(step.line(width: 28).hasSuffix("passed") && step.tree["whatIf"]?.array == nil)
        step.strike.gap = 5000
        #expect(step.line(width: 28).hasSuffix("the control plane survives; all replicas Deployment shop/orders"))
        #expect(step.tree["whatIf"]?.elements.count == 2)
    }

    @Test func `each repetition strikes the next worker, long enough to move its pods`() throws {
        let plan = try plan("kill@worker+delay@all,slow-disk") { $0.repeats = 3 }
        #expect(plan.steps.count == 6 && plan.notice.hasSuffix("its fenced pods stop."))
        let kills = plan.steps.filter { $0.title == "kill@worker+delay@all" }
        #expect(kills.map { hosts.place($0.group.choices, turn: $0.turn)[0] } == [["w1"], ["w2"], ["w1"]])
    }

    @Test(arguments: [
        ("slow-disk", "this cluster takes kill, pause, restart, leadership, isolate, partition"),
        ("kill@worker+delay@all", "delay@all needs a development cluster"), ("isolate@leader", "'partition'"),
        ("stale", "'tern test'"), ("pause@worker:2m", "at most 1m"), ("kill@worker:30s", "takes no length"),
        ("restart@masters", "could stop the cluster"), ("pause@workers", "could stop the cluster"),
        ("kill@leader+pause@follower", "could stop the cluster"), ("pause@w1+isolate@w2", "leaves no worker")
    ])
    func `installed machines refuse a fault that needs a privilege, or could stop them`(
        _ list: String, _ reason: String
    ) {
        let refusal = #expect(throws: FaultRefusal.self) { try plan(list, at: .installed) }
        #expect(refusal?.description.contains(reason) == true)
    }

    @Test func `a worker on a master's machine counts as that master`() throws {
        #expect(try plan("kill@leader+isolate@w2", at: .installed, sharing: ["w1"]).requestedWorkers == ["w2"])
        #expect(throws: FaultRefusal.self) { try plan("kill@leader+isolate@worker", at: .installed, sharing: ["w1"]) }
    }

    @Test func `the drill's length goes to the faults that last`() throws {
        let plan = try plan("kill,restart,pause,pause:1s", at: .installed) { $0.milliseconds = 9000 }
        #expect(plan.steps.map(\.title) == ["kill@leader", "restart@leader", "pause@leader:9s", "pause@leader:1s"])
    }

    @Test func `only a fault that leaves no majority excuses a pause, and it is limited`() throws {
        let stops = try plan("kill@m1+kill@w1,kill@m1+pause@m2:7s,power@masters,delay@all").steps.map {
            $0.stopMilliseconds(on: hosts.place($0.group.choices, turn: 0), masters: hosts.masters)
        }
        #expect(stops == [0, 7000, 5000, 0])
        #expect(throws: FaultRefusal.self) { try plan("kill@masters:2m") }
    }
}

@Suite struct DrillComparisonTests {
    private func report(_ steps: [(fault: String, gap: Int?, outage: Int)], probe: String = "<shop>") -> DrillReport {
        let steps: [DrillStep] = steps.map { fault, gap, milliseconds in
            var step = DrillStep(
                Strike(name: fault, hosts: ["w1"], began: 0, touchesWorkers: true), pauseMax: 4000, outageMax: 4000)
            var outage = Outage(probe: probe)
            outage.milliseconds = milliseconds
            (step.strike.gap, step.failedRequests, step.outages) = (gap, 0, [outage])
            return step
        }
        var record = RunRecord(command: "", date: "today", length: 1000, requests: Series(), strikes: [], checks: [])
        record.probes = [ProbeTrace(name: probe)]
        record.probes[0].add(began: 100, ended: 600, hasPassed: false)
        return DrillReport(.init(masters: [], authority: "ab", versions: [], sharedAddress: nil), record, steps)
    }

    @Test func `each fault of both drills shows its worst steps`() throws {
        let last = report([("kill", 10, 0), ("pause", nil, 0), ("loss", 1, 1)])
        var now = report([("kill", 30, 9000), ("pause", 5, 0), ("far", 1, 1), ("kill", 40, 200)])
        now.comparison = DrillComparison(last: try JSON.parse(last.tree.text), now: now.tree)
        #expect(
            now.text.contains(
                """
                FAULT  WRITES PAUSED     YOUR OUTAGE      FAILED STEPS
                kill   10 ms -> 40 ms    0 ms -> 9000 ms  0 of 1 -> 1 of 2
                pause  no write -> 5 ms  0 ms -> 0 ms     1 of 1 -> 0 of 1

                """))
        #expect(now.tree["comparison", "faults"]?[0]?["now", "outageMilliseconds"] == 9000)
        #expect(now.html.contains("<td>0 ms -&gt; 9000 ms</td>"))
    }

    @Test func `another cluster, another application and a strange file are not compared`() {
        var now = report([("kill", 30, 0)])
        var other = now.tree
        other["cluster", "caHash"] = "cd"
        for last in [other, [], "text", ["steps": 5]] as [JSON] {
            #expect(DrillComparison(last: last, now: now.tree) == nil)
        }
        now.comparison = DrillComparison(last: report([("kill", 10, 0)], probe: "other").tree, now: now.tree)
        #expect(now.text.contains("10 ms -> 30 ms") && !now.text.contains("YOUR OUTAGE"))
    }

    @Test func `the chart draws the outages of the application`() {
        let page = report([]).html
        #expect(page.contains("<code>&lt;shop&gt;</code>") && page.contains("down for 0.5 s"))
        #expect(page.contains(#"<rect class="outage" x="100" y="0" width="500""#))
    }
}
